//! Warns if ACLs have no effect, if metad's members disagree about the admins, or if routers do not
//! reach their identity provider.

use super::Finding;
use seamlog::unstable::{HealthState, RouterLoad, Status};
use seamlog_wire::codec::OLDEST_LEVEL;
use seamlog_wire::finding::FindingCode::{
    AclsNotEnforced, AdminsMisconfigured, IssuerFailing, PrincipalUnmatchable, TokensRefused,
};
use seamlog_wire::policy::Mode;
use std::collections::{BTreeMap, BTreeSet};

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

/// Returns a finding for each identity provider whose keys some routers do not get.
pub fn issuer_findings(routers: &[RouterLoad]) -> Vec<Finding> {
    let mut failing = BTreeMap::<_, Vec<_>>::new();
    for router in routers {
        if let Some(failure) = &router.issuer_failure {
            let key = (&failure.issuer, failure.keys_left_s == 0);
            failing
                .entry(key)
                .or_default()
                .push((&router.name, failure));
        }
    }
    let findings = failing.into_iter().map(|((issuer, has_no_keys), routers)| {
        let names = Vec::from_iter(routers.iter().map(|it| it.0.as_str())).join(", ");
        let left_s = routers.iter().map(|it| it.1.keys_left_s).min();
        let (code, effect) = match (has_no_keys, left_s.unwrap_or_default() / 3_600) {
            (true, _) => (TokensRefused, "no token logs in there".to_owned()),
            (false, hours) => (
                IssuerFailing,
                format!("the old keys serve for {hours} h more"),
            ),
        };
        let error = &routers[0].1.error;
        let summary = format!("{names} cannot get the keys of {issuer} ({error}), and {effect}");
        let remedy = "check the identity provider, the way to it, and [oidc] in router.toml";
        let finding = Finding::new(code, summary, remedy);
        match has_no_keys {
            true => finding.making(HealthState::NeedsOperator, "tokens are refused"),
            false => finding,
        }
    });
    findings.collect()
}

#[cfg(test)]
#[test]
fn a_failing_provider_is_named_once_and_is_critical_without_keys() {
    let router = |name: &str, keys_left_s| RouterLoad {
        name: name.to_owned(),
        issuer_failure: Some(seamlog_wire::routers::IssuerFailure {
            issuer: "https://id".to_owned(),
            error: "down".to_owned(),
            keys_left_s,
        }),
        ..RouterLoad::default()
    };
    let sound = RouterLoad::default();
    let found = issuer_findings(&[
        router("a", 7_200),
        router("b", 9_000),
        router("c", 0),
        sound,
    ]);
    let codes = Vec::from_iter(found.iter().map(|it| it.code));
    assert_eq!(codes, [IssuerFailing, TokensRefused]);
    assert!(
        found[0]
            .summary
            .starts_with("a, b cannot get the keys of https://id")
    );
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
