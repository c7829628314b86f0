//! The services tell all mistakes in their settings at once, and a node says when others cannot
//! reach its address.

use crate::rig::{Background, Cluster, SMALL, assert_contains, until};
use std::fs;

/// Writes the settings of the first `program` to `changed.toml`, with the first match of each text
/// replaced, and `more` at the end.
fn change(cluster: &Cluster, program: &str, replaced: &[(&str, &str)], more: &str) {
    let path = cluster.lab.root().join(format!("conf/{program}-1.toml"));
    let text = fs::read_to_string(path).expect("readable");
    let text = replaced
        .iter()
        .fold(text, |text, (old, new)| text.replacen(old, new, 1));
    fs::write(cluster.scratch().join("changed.toml"), text + more).expect("written");
}

/// Asserts that `--check-config` finds exactly the `expected` mistakes in `changed.toml`.
fn assert_mistakes(cluster: &Cluster, program: &str, expected: &[&str]) {
    let mut check = cluster.program(program, "--config changed.toml --check-config");
    let output = check.output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_contains(&said, expected);
    assert_eq!(
        said.matches("\nchanged.toml").count(),
        expected.len(),
        "{said}"
    );
    assert_eq!(output.status.success(), expected.is_empty(), "{said}");
}

#[test]
fn all_mistakes_are_told_at_once_and_so_is_an_address_that_nobody_reaches() {
    let cluster = Cluster::up(SMALL);
    for program in ["metad", "segd", "router"] {
        change(&cluster, program, &[], "");
        assert_mistakes(&cluster, program, &[]);
        // The second match of `id` is in metad's `[[members]]`.
        let derived = [("name = ", "# "), ("id = ", "# "), ("id = ", "# ")];
        change(&cluster, program, &derived, "");
        assert_mistakes(&cluster, program, &[]);
        let replaced = [
            ("", "colour = 1\nsize = 2 MiB\n"),
            ("\nkey", "\nkeys"),
            ("ca.crt", "none.crt"),
            ("addr = ", "addr = 7 #"),
        ];
        change(
            &cluster,
            program,
            &replaced,
            "[grpc]\ndrain_ms = '1s'\nkeep_alive_ms = 0\n",
        );
        let expected = [
            ":1: colour: there is no such setting",
            ":2: ",
            "tls.keys: there is no such setting; write key",
            "tls.key: it is missing; add it",
            "tls.ca: cannot read",
            ".0.addr: invalid type",
            "expected u64; write a whole number",
            "grpc.keep_alive_ms: 0 is too small",
        ];
        assert_mistakes(&cluster, program, &expected);
    }
    change(
        &cluster,
        "metad",
        &[("id = 1", "id = 2")],
        "[etcd]\ncert = 'none'\n",
    );
    let expected = [
        "add this member",
        "etcd.endpoints:",
        "etcd.ca:",
        "etcd.cert:",
        "etcd.key:",
    ];
    assert_mistakes(&cluster, "metad", &expected);
    change(&cluster, "segd", &[("127.0.0.1", "0.0.0.0")], "");
    assert_mistakes(&cluster, "segd", &["set advertise to"]);
    let only_unwise = ("[limits]", "[limits]\nheartbeat_ms = 5000");
    change(&cluster, "segd", &[only_unwise], "");
    assert_mistakes(&cluster, "segd", &["heartbeat_ms: 5000 is too long"]);
    change(
        &cluster,
        "metad",
        &[("", "limits.watch_idle_ms = 800\n")],
        "",
    );
    assert_mistakes(&cluster, "metad", &["watch_idle_ms: 800 is too"]);

    cluster.kill("segd-1");
    let wrong = ("", "advertise = '127.0.0.1:9'\n");
    let impatient = ("[limits]", "[limits]\nreach_wait_ms = 200");
    change(&cluster, "segd", &[wrong, impatient, only_unwise], "");
    let log = cluster.scratch().join("said");
    let mut segd = cluster.program("segd", "--config changed.toml");
    let _segd = Background::start(segd.stderr(fs::File::create(&log).expect("created")));
    let said = || fs::read_to_string(&log).expect("readable");
    until("the node's error", || {
        said().contains("at its advertised address 127.0.0.1:9")
    });
    until("the status", || {
        cluster.json("status")["unreached_nodes"] == serde_json::json!(["segd-1"])
    });
}
