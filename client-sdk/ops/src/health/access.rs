//! Warns if a cluster does not enforce its rules, or if metad's members disagree about the admins.

use seam_wire::codec::OLDEST_LEVEL;
use seam_wire::policy::Mode;
use seamlog::Status;
use std::collections::BTreeSet;

/// Returns a sentence for each finding.
pub fn warnings<'a>(members: impl Iterator<Item = &'a Status>) -> Vec<String> {
    let (mut modes, mut lists) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        if let Ok(mode) = member.access_mode.parse::<Mode>() {
            // A member below this level has not applied the start of the log yet.
            modes.extend((member.format_level >= OLDEST_LEVEL).then_some(mode));
            lists.insert(&member.admins);
        }
    }
    let mut found = Vec::new();
    if modes.contains(&Mode::Warn) {
        let text = "the rules refuse nobody: see `seam access status`, and then run \
                    `seam access enforce`";
        found.push(text.to_owned());
    } else if modes == BTreeSet::from([Mode::Off]) {
        // The leader has failed between the two commits of that command.
        let text = "the cluster has no rules yet: run `seam cluster finish-upgrade` again";
        found.push(text.to_owned());
    }
    if lists.len() > 1 {
        found.push(format!(
            "metad's members name different admins, {lists:?}: give all the same access.admins"
        ));
    } else if lists.iter().any(|admins| admins.is_empty()) {
        found.push("the cluster has no admin: set access.admins in metad's settings".to_owned());
    }
    found
}

#[cfg(test)]
#[test]
fn a_lax_mode_and_missing_or_different_admins_get_a_warning() {
    let said = |format_level: u32, members: [(&str, &str); 2]| {
        let members = members.map(|(mode, admins)| Status {
            access_mode: mode.to_owned(),
            admins: admins.split_whitespace().map(String::from).collect(),
            format_level,
            ..Status::default()
        });
        warnings(members.iter()).concat()
    };
    assert_eq!(said(3, [("enforce", "a"); 2]), "");
    assert_eq!(said(2, [("off", "a"); 2]), "");
    assert!(said(3, [("warn", "a"); 2]).contains("refuse nobody"));
    assert!(said(2, [("off", ""); 2]).contains("no admin"));
    assert!(said(3, [("enforce", "a"), ("enforce", "a b")]).contains("different admins"));
    assert!(said(3, [("off", "a"); 2]).contains("finish-upgrade"));
}
