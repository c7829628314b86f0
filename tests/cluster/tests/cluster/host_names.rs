//! A host's name has many addresses, and all but one are dead. The test gives the name its
//! addresses in a mount namespace, so it needs root.

use crate::rig::{Cluster, SMALL, assert_contains};
use std::{fs, process::Command};

#[test]
fn one_address_of_many_answers() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create events --ranges 4");
    cluster.feed("produce events", &"new\n".repeat(20));
    let hosts = cluster.scratch().join("hosts");
    let config = cluster.lab.client_file();
    let ipv4 = String::from_iter((1..30).rev().map(|host| format!("127.0.0.{host} many\n")));
    fs::write(&hosts, format!("::1 many\n{ipv4}")).expect("written");
    let settings = fs::read_to_string(&config).expect("read");
    assert_contains(&settings, &["127.0.0.1:"]);
    let config = config.with_file_name("many.toml");
    fs::write(&config, settings.replace("127.0.0.1:", "many:")).expect("written");
    let script = r#"mount --bind "$0" /etc/hosts && "$1" topic list && "$1" consume events"#;
    let mut shell = Command::new("unshare");
    shell.args(["-m", "sh", "-c", script]).arg(hosts);
    shell.arg(cluster.command("status").get_program());
    let output = shell.env("SEAM_CONFIG", config).output().expect("started");
    assert!(output.stdout.ends_with(&b"new\n".repeat(20)), "{output:?}");
}
