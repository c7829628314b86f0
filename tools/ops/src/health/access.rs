//! Warns if ACLs have no effect, or if metad's members disagree about the admins.

use super::Finding;
use seamlog::unstable::Status;
use seamlog_wire::codec::OLDEST_LEVEL;
use seamlog_wire::finding::FindingCode::{
    AclsNotEnforced, AdminsMisconfigured, PrincipalUnmatchable,
};
use seamlog_wire::policy::Mode;
use std::collections::BTreeSet;

pub fn findings<'a>(members: impl Iterator<Item = &'a Status>) -> Vec<Finding> {
    let (mut modes, mut lists) = (BTreeSet::new(), BTreeSet::new());
    let mut unmatchable = BTreeSet::new();
    for member in members {
        unmatchable.extend(&member.unmatchable_principals);
        if let Ok(mode) = member.access_mode.parse::<Mode>() {
            // A member below this level has not applied the start of the log yet.
            modes.extend((member.format_level >= OLDEST_LEVEL).then_some(mode));
            lists.insert(&member.admins);
        }
    }
    let mut found = Vec::new();
    let mut add =
        |code, summary: &str, remedy| found.push(Finding::new(code, summary.to_owned(), remedy));
    if modes.contains(&Mode::Warn) {
        let remedy = "see `seam access status`, and then run `seam access enforce`";
        add(AclsNotEnforced, "the ACLs refuse nobody", remedy);
    } else if modes == BTreeSet::from([Mode::Off]) {
        // The leader has failed between the two commits of `seam cluster finish-upgrade`.
        let remedy = "run `seam cluster finish-upgrade` again";
        add(AclsNotEnforced, "the cluster has no ACLs yet", remedy);
    }
    if !unmatchable.is_empty() {
        let summary = format!(
            "no client can log in as {unmatchable:?}, so their ACLs and quotas have no effect"
        );
        let remedy = "add them again for User:CN=NAME or User:NAME, and remove the old ones with \
                      `seam acl remove --principal PRINCIPAL --all` and `seam quota remove`";
        add(PrincipalUnmatchable, &summary, remedy);
    }
    if lists.len() > 1 {
        let summary = format!("metad's members name different admins, {lists:?}");
        add(
            AdminsMisconfigured,
            &summary,
            "give all the same access.admins",
        );
    } else if lists.iter().any(|admins| admins.is_empty()) {
        let remedy = "set access.admins in metad's settings";
        add(AdminsMisconfigured, "the cluster has no admin", remedy);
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
        String::from_iter(findings(members.iter()).iter().map(Finding::sentence))
    };
    assert_eq!(said(OLDEST_LEVEL, [("enforce", "a"); 2]), "");
    assert_eq!(said(2, [("off", "a"); 2]), "");
    assert!(said(OLDEST_LEVEL, [("warn", "a"); 2]).contains("refuse nobody"));
    assert!(said(2, [("off", ""); 2]).contains("no admin"));
    assert!(
        said(OLDEST_LEVEL, [("enforce", "a"), ("enforce", "a b")]).contains("different admins")
    );
    assert!(said(OLDEST_LEVEL, [("off", "a"); 2]).contains("finish-upgrade"));
}

#[cfg(test)]
#[test]
fn a_stored_principal_that_never_matches_is_named_once() {
    let member = Status {
        unmatchable_principals: vec!["User:CN=reports,O=Shop".to_owned()],
        ..Status::default()
    };
    let found = findings([&member, &member].into_iter());
    let said = String::from_iter(found.iter().map(Finding::sentence));
    assert_eq!(said.matches("User:CN=reports,O=Shop").count(), 1);
}
