//! An operator gives applications their credentials and ACLs with `seam`, and takes them away.

use crate::rig::{Background, Cluster, SMALL, array, assert_contains, until};
use std::fs;
use std::io::Read;
use std::process::Stdio;

const SHOP: &str = "--config shop/client.toml";

#[test]
fn an_issued_client_does_what_it_was_given_and_a_refusal_names_the_rest() {
    let cluster = Cluster::up(SMALL);
    assert_eq!(cluster.json("access status")["mode"], "enforce");
    cluster.seam("topic create orders");
    cluster.seam("topic create wages");
    cluster.seam("access issue shop --produce orders");
    cluster.seam("access issue billing --consume orders --group billing");
    cluster.feed(&format!("{SHOP} produce orders"), "one\n");
    let as_member = "--config billing/client.toml consume orders --group billing";
    assert_eq!(cluster.seam(as_member), "one\n");
    assert_eq!(
        cluster
            .json("acl list --topic wages --principal User:CN=shop")
            .to_string(),
        "[]"
    );
    let listed = cluster.seam(&format!("{SHOP} topic list"));
    assert!(
        listed.contains("orders") && !listed.contains("wages"),
        "{listed}"
    );
    assert_contains(&cluster.seam(&format!("{SHOP} status")), &["User:CN=shop"]);

    let consume = format!("{SHOP} consume orders");
    let acl = "--principal User:CN=shop --operation read --topic orders";
    let (add, remove) = (format!("acl add {acl}"), format!("acl remove {acl}"));
    cluster.refuses(&consume, &[&format!("seam {add}")]);
    cluster.refuses(&format!("{SHOP} {add}"), &["User:CN=shop"]);
    cluster.seam(&add);
    let reads = || cluster.run(&consume, "").stdout == b"one\n";
    until("the new ACL", reads);
    cluster.seam("access issue shop");
    assert!(reads(), "a renewal keeps the ACLs");
    cluster.seam(&remove);
    until("the revocation", || !reads());
    cluster.refuses(&remove, &["there is no ACL"]);

    cluster.seam("access warn --yes");
    until("the mode warn", reads);
    assert_contains(&cluster.seam("status"), &["access enforce"]);
    until("the router's report", || {
        cluster.seam("access status").contains("User:CN=shop")
    });
    cluster.refuses("access enforce", &["User:CN=shop", "--yes"]);
    cluster.seam("access enforce --yes");
    until("the mode enforce", || !reads());
}

#[test]
fn a_revocation_is_audited_and_its_error_names_the_remedy() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create orders");
    cluster.seam("access issue shop --consume orders");
    cluster.feed("produce orders", "one\n");
    let consume = format!("{SHOP} consume orders --from earliest --follow");
    let mut reader = Background::start(cluster.command(&consume).stdout(Stdio::piped()));
    let output = reader.0.stdout.as_mut().expect("piped");
    output.read_exact(&mut [0; 4]).expect("the record");

    cluster.seam("cluster revoke shop --dir cluster/pki");
    until("the audit's line", || {
        let is_it = |line: &str| line.contains("stay logged in") && line.contains("User:CN=shop");
        cluster.seam("dev logs all -n 1000").lines().any(is_it)
    });
    cluster.refuses(&consume, &["is revoked", "ask an admin"]);
}

#[test]
fn an_issue_warns_of_a_missing_topic() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create orders");
    let issue = "access issue shop --produce orders --produce odrers --consume sales-*";
    let output = cluster.run(issue, "");
    assert!(output.status.success());
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_contains(&errors, &["no topic odrers"]);
    assert_eq!(errors.matches("no topic").count(), 1, "{errors}");
}

#[test]
fn a_refused_issue_changes_nothing() {
    let cluster = Cluster::up(SMALL);
    until("a broker", || !array(&cluster.json("routers")).is_empty());
    cluster.seam("access issue reports --password --consume orders");
    let path = cluster.scratch().join("reports/java.properties");
    let state = || {
        let file = fs::read_to_string(&path).expect("readable");
        (cluster.seam("acl list"), cluster.seam("user list"), file)
    };
    let before = state();
    for (flags, why) in [
        ("client", "is an admin"),
        ("segd-9", "uses the name"),
        ("reports --password", "exists"),
        ("other --out reports", "not empty"),
        ("other --password --out reports", "not empty"),
        ("other --password --consume seam.group.x", "no ACL matches"),
    ] {
        cluster.refuses(&format!("access issue {flags} --produce wages"), &[why]);
    }
    assert_eq!(state(), before);
    assert!(!cluster.scratch().join("other").exists());
}
