//! Checks that a reader who searches for a standard term of the field finds the right page.
#![allow(clippy::unwrap_used)]

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");

/// Each term in lower case, and a page that explains it.
const TERMS: &[(&str, &str)] = &[
    ("acl", "operating/access.md"),
    ("partition", "concepts/how-it-works.md"),
    ("partition", "guides/topics.md"),
    ("rate limit", "operating/quotas.md"),
    ("generation", "guides/consume.md"),
    ("rebalance", "guides/consume.md"),
    ("rebalance", "operating/nodes.md"),
];

fn has_line(page: &str, fits: impl Fn(&str) -> bool) -> bool {
    let text = std::fs::read_to_string(format!("{DOCS}/{page}")).unwrap();
    text.to_lowercase().lines().any(fits)
}

#[test]
fn a_heading_the_index_and_the_glossary_lead_from_each_term_to_its_page() {
    for (term, page) in TERMS {
        let is_heading = |line: &str| line.starts_with('#') && line.contains(term);
        assert!(
            has_line(page, is_heading),
            "no heading of {page} says {term}"
        );
        let leads = |row: &str| {
            let first_cell = row.split('|').nth(1);
            first_cell.is_some_and(|it| it.contains(term)) && row.contains(page)
        };
        for list in ["README.md", "reference/glossary.md"] {
            assert!(
                has_line(list, leads),
                "no row of {list} leads from {term} to {page}"
            );
        }
    }
}
