//! Tests the policy's decisions, and compares its index with a plain scan.

use super::CertificateNames::{CommonName, Subject};
use super::Operation::*;
use super::*;
use crate::access::Principal;
use crate::access::Resource::{self, Cluster, Group, Topic};
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

fn add(text: &str) -> PolicyChange {
    let acl: Acl = text.parse().expect(text);
    assert_eq!(acl.to_string(), text);
    PolicyChange::AddAcl(acl)
}

fn enforcing(acls: &[&str]) -> Policy {
    let mut policy = Policy::default();
    policy.apply(&PolicyChange::SetMode(Mode::Enforce));
    for acl in acls {
        policy.apply(&add(acl));
    }
    policy
}

/// Returns what `User:CN=a` may do to `resource`.
fn allowed(acls: &[&str], resource: Resource<'_>) -> Vec<Operation> {
    let policy = enforcing(acls);
    let client = Principal::client("a");
    let mut all = <Operation as strum::VariantArray>::VARIANTS.to_vec();
    all.retain(|it| policy.decide(&client, *it, resource).allows());
    all
}

#[test]
fn only_a_quota_that_was_set_limits_the_owner_of_all_topics() {
    let mut policy = enforcing(&[
        "allow User:owner all topic:*",
        "allow User:tenant all topic:t*",
        "allow User:tenant create topic:*",
    ]);
    assert_eq!(policy.limits_of("User:owner"), Quota::default());
    assert_eq!(policy.limits_of("User:tenant"), Quota::BUILT_IN);
    let quota = Quota {
        ranges: Some(5),
        ..Quota::default()
    };
    let principal = EVERYBODY.to_owned();
    policy.apply(&PolicyChange::SetQuota { principal, quota });
    assert_eq!(policy.limits_of("User:owner"), quota);
}

#[test]
fn an_allowed_operation_implies_only_describing_and_a_denied_one_nothing() {
    let on_topic = |acls: &[&str]| allowed(acls, Topic("t"));
    let (read, write) = ("allow User:CN=a read topic:t", "allow User:* write topic:*");
    assert!(on_topic(&[]).is_empty());
    assert_eq!(on_topic(&[read, write]), [Read, Write, Describe]);
    assert_eq!(on_topic(&[read, "deny User:* read topic:t*"]), [Describe]);
    assert_eq!(
        on_topic(&["allow User:CN=a alter-configs topic:t"]),
        [DescribeConfigs, AlterConfigs]
    );
    let cluster = "allow User:CN=a all cluster";
    assert_eq!(on_topic(&[cluster]), [Create]);
    assert!(on_topic(&[cluster, read, "deny User:CN=a all topic:t"]).is_empty());
}

#[test]
fn only_a_groups_acls_open_its_log() {
    let log = Topic("seam.group.g");
    let others = ["topic:*", "topic:s*", "cluster"].map(|it| format!("allow User:* all {it}"));
    assert!(allowed(&others.each_ref().map(String::as_str), log).is_empty());
    assert_eq!(
        allowed(&["allow User:* describe group:g"], log),
        [Read, Describe]
    );
    assert_eq!(
        allowed(&["allow User:* all group:*"], log),
        [Read, Write, Delete, Describe]
    );
}

#[test]
fn no_user_passes_for_a_certificate_and_a_nameless_certificate_gets_nothing() {
    let policy = enforcing(&["allow User:CN=a all cluster", "allow User:* all topic:*"]);
    assert!(
        !policy
            .decide(&Principal::user("a"), Alter, Cluster)
            .allows()
    );
    assert!(
        !policy
            .decide(&Principal::client(""), Read, Topic("t"))
            .allows()
    );
    for name in ["CN=a", "*", "ANONYMOUS", ""] {
        assert!(check_user_name(name).is_err(), "{name}");
    }
}

#[test]
fn a_producer_id_needs_write_on_some_topic() {
    let may = |acls: &[&str]| {
        enforcing(acls)
            .decide_any_write(&Principal::user("a"))
            .allows()
    };
    let write = "allow User:a write topic:to*";
    assert!(may(&[write, "deny User:a write topic:to"]));
    assert!(!may(&[write, "deny User:* all topic:t*"]));
    assert!(!may(&[
        "allow User:a read topic:*",
        "allow User:ab all topic:*"
    ]));
}

#[test]
fn a_refusal_names_a_command_that_is_safe_to_paste() {
    let verdict = enforcing(&[]).decide(&Principal::client("a"), Read, Group("$(x)\n"));
    assert_eq!(
        verdict.into_result().expect_err("no ACL").to_string(),
        "User:CN=a may not read the group '$(x)?'; an admin can allow it with `seam acl add \
         --principal User:CN=a --operation read --group '$(x)?'`"
    );
}

#[test]
fn a_snapshot_replaces_all_earlier_acls() {
    let mut policy = enforcing(&["allow User:a read topic:old"]);
    let new = enforcing(&["allow User:a read topic:new"]);
    let items = new.as_changes().into_iter().map(MetaItem::Policy).collect();
    let version = 7;
    let reset = true;
    assert!(policy.follow(&MetaUpdate {
        version,
        reset,
        items
    }));
    assert_eq!(policy, Policy { version, ..new });
}

#[test]
fn a_decision_among_the_most_acls_takes_microseconds() {
    let mut policy = enforcing(&["allow User:a read topic:f*"]);
    let client = Principal::user("a");
    for number in 1..MAX_ACLS {
        let acl = Acl::allow("User:a", Write, ResourceType::Topic, &format!("f{number}*"));
        policy.apply(&PolicyChange::AddAcl(acl));
    }
    assert!(
        policy
            .check_room(&[add("allow User:b all cluster")])
            .is_err()
    );
    let time = |_| {
        let started = Instant::now();
        assert!(policy.decide(&client, Read, Topic("f98765x")).allows());
        started.elapsed()
    };
    // The quickest of many tries does not depend on the machine's load.
    let quickest = (0..200).map(time).min().expect("there are tries");
    // The benchmark `acl-decision` reads this line. The bound here only ACLs out a scan.
    println!("the decision took {} ns", quickest.as_nanos());
    assert!(quickest < Duration::from_micros(300), "{quickest:?}");
}

const NAMES: &[&str] = &[
    "f", "fo", "foo", "fooa", "foobar", "fooc", "fä", "fö", "g", "*",
];

fn any_acl() -> impl Strategy<Value = Acl> {
    let principal = select(vec!["User:a", "User:ab", EVERYBODY]);
    let effect = select(vec![Effect::Allow, Effect::Allow, Effect::Deny]);
    let pattern = select(vec![Pattern::Literal, Pattern::Prefixed]);
    (principal, effect, pattern, select(NAMES)).prop_map(|(principal, effect, pattern, name)| Acl {
        effect,
        pattern,
        ..Acl::allow(principal, Read, ResourceType::Group, name)
    })
}

proptest! {
    #[test]
    fn the_index_agrees_with_a_scan(acls in prop::collection::vec(any_acl(), 1..12)) {
        let mut policy = enforcing(&[]);
        let mut plain = BTreeSet::new();
        // Each occurrence of an ACL adds or removes it, so two passes leave none.
        for acl in acls.iter().chain(&acls) {
            if plain.remove(acl) {
                assert!(policy.apply(&PolicyChange::RemoveAcl(acl.clone())));
            } else {
                plain.insert(acl.clone());
                assert!(policy.apply(&PolicyChange::AddAcl(acl.clone())));
            }
            assert_eq!(BTreeSet::from_iter(policy.acls()), plain);
            for name in NAMES {
                // The name `*` asks about all groups, so each ACL that denies one counts.
                let own = plain.iter().filter(|it| {
                    let denies_one = *name == "*" && it.effect == Effect::Deny;
                    it.principal != "User:ab" && (it.covers(name) || denies_one)
                });
                let expected = own.map(|it| it.effect).max() == Some(Effect::Allow);
                let verdict = policy.decide(&Principal::user("a"), Read, Group(name));
                assert_eq!(verdict.allows(), expected, "{name}");
            }
        }
        assert_eq!(policy, enforcing(&[]));
    }
}

#[test]
fn a_verifier_keeps_the_other_unless_both_had_one_password() {
    use ScramHash::{Sha256, Sha512};
    let verifier = |iterations| Verifier {
        iterations,
        salt: Vec::new(),
        stored_key: Vec::new(),
        server_key: Vec::new(),
    };
    let mut policy = Policy::default();
    policy.apply(&PolicyChange::SetUser(Box::new(User {
        name: "ann".into(),
        sha256: Some(verifier(1)),
        sha512: Some(verifier(1)),
        is_by_mechanism: false,
    })));
    for (hash, new, expected) in [
        (Sha512, Some(2), Some([None, Some(2)])),
        (Sha256, Some(3), Some([Some(3), Some(2)])),
        (Sha512, None, Some([Some(3), None])),
        (Sha256, None, None),
    ] {
        let name = "ann".into();
        let verifier = new.map(verifier).map(Box::new);
        let change = PolicyChange::SetVerifier {
            name,
            hash,
            verifier,
        };
        assert!(!policy.holds(&change));
        assert!(policy.apply(&change) && policy.holds(&change) && !policy.apply(&change));
        let both = |user: &User| [Sha256, Sha512].map(|it| Some(user.verifier(it)?.iterations));
        assert_eq!(policy.user("ann").map(both), expected);
    }
}

#[test]
fn nothing_is_added_for_a_principal_that_never_matches_and_what_is_stored_can_go() {
    let changes = |principal: &str, adds: bool| {
        let acl = |name| Acl::allow(principal, Operation::Read, ResourceType::Topic, name);
        let principal = principal.to_owned();
        let rate = ByteRate::Producer;
        let to_change = [PolicyChange::RemoveAcl, PolicyChange::AddAcl][usize::from(adds)];
        let per_s = adds.then_some(5);
        let limit = PolicyChange::SetByteRate {
            principal,
            rate,
            per_s,
        };
        [to_change(acl("a")), to_change(acl("b")), limit]
    };
    for sound in [
        "*",
        "ANONYMOUS",
        "not-yet@shop",
        "oidc:auth0|7",
        "oidc:spiffe://shop/till",
        "CN=Shop, Inc.",
        "CN=*.shop.example",
        "CN=c++",
    ] {
        for change in changes(&format!("User:{sound}"), true) {
            assert_eq!(change.check(CommonName), Ok(()), "{sound}");
        }
    }
    for name in [
        "CN=reports,OU=guests,O=Shop",
        "CN=reports, O = Shop",
        "CN=reports+UID=7",
        "CN=reports,1.2.840.113549.1.9.1=#16",
        "CN=Shop\\, Inc.",
        "O=Shop,CN=reports",
        "cn=reports",
        "CN=reports/O=Shop",
        "CN=CN=reports",
        "CN=reports ",
        "CN=*",
        "CN=team-*",
        "team-*",
        "kafka/host@REALM",
    ] {
        let principal = format!("User:{name}");
        let mut policy = Policy::default();
        for change in changes(&principal, true) {
            let refusal = change.check(CommonName).expect_err(name).to_string();
            assert!(refusal.starts_with("no client can log in"), "{name}");
            policy.apply(&change);
        }
        for change in changes(&principal, false).iter().rev() {
            assert_eq!(policy.unmatchable_principals(8), [principal.as_str()]);
            assert!(
                change.check(CommonName).is_ok() && policy.apply(change),
                "{name}"
            );
        }
        assert_eq!(policy, Policy::default());
    }
}

#[test]
fn the_policy_chooses_between_the_two_names_of_a_certificate() {
    let guest = Principal::client("reports").with_subject("User:CN=reports,OU=guests");
    let mut policy = Policy::default();
    for change in [
        PolicyChange::SetMode(Mode::Enforce),
        add("allow User:CN=reports read topic:by-name"),
        add("allow User:CN=reports,OU=guests read topic:by-subject"),
    ] {
        policy.apply(&change);
    }
    for names in [CommonName, Subject, CommonName] {
        policy.apply(&PolicyChange::SetCertificateNames(names));
        let reads = |who: &Principal| {
            ["by-name", "by-subject"]
                .map(|it| policy.decide(who, Operation::Read, Resource::Topic(it)))
                .map(|it| it.allows())
        };
        let expected = [names == CommonName, names == Subject];
        assert_eq!(reads(&guest), expected);
        assert_eq!(reads(&policy.named(guest.clone())), expected);
        assert_eq!(reads(&Principal::client("reports")), [true, false]);
        assert_eq!(
            policy.unmatchable_principals(8).is_empty(),
            names == Subject
        );
    }
}

#[test]
fn a_switch_of_names_must_settle_each_denial_of_a_certificate() {
    for (from, to, holder) in [
        (CommonName, Subject, "User:CN=reports"),
        (Subject, CommonName, "User:CN=reports,OU=guests"),
    ] {
        let denial: Acl = format!("deny {holder} read topic:t")
            .parse()
            .expect("an ACL");
        let mut policy = Policy::default();
        for change in [
            PolicyChange::SetCertificateNames(from),
            PolicyChange::AddAcl(denial.clone()),
            add("deny User:ann read topic:t"),
            add("allow User:CN=other read topic:t"),
        ] {
            policy.apply(&change);
        }
        let switch = PolicyChange::SetCertificateNames(to);
        let lapse = Err(InvalidPolicy::DenyWouldLapse(denial.clone().into()));
        assert_eq!(policy.admit(std::slice::from_ref(&switch)), lapse);
        let removal = PolicyChange::RemoveAcl(denial);
        assert_eq!(policy.admit(&[switch, removal]), Ok(()));
        let repeated = PolicyChange::SetCertificateNames(from);
        assert_eq!(policy.admit(&[repeated]), Ok(()));
    }
}

#[test]
fn under_subjects_an_acl_needs_kafkas_spelling() {
    let check = |principal| add(&format!("deny User:{principal} read topic:t")).check(Subject);
    for sound in ["CN=a", "CN=svc,CN=Users,DC=corp", "O=Shop", "ann", "*"] {
        assert_eq!(check(sound), Ok(()), "{sound}");
    }
    for wrong in ["CN=a, OU=b", "CN=Shop, Inc.", "cn=a", "CN=a,OU=*"] {
        assert!(check(wrong).is_err(), "{wrong}");
    }
}
