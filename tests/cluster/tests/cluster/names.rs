//! A topic's name passes to a new topic, and a host's name has many addresses.

use crate::rig::{Cluster, TOPIC, assert_contains, eventually, soon};
use seamlog::{ConsumeError, ErrorCode, ReadFrom, Record, TopicConfig};
use std::{fs, process::Command};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_lead_to_the_right_topic_and_server() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    clients_outlive_their_topic(&cluster).await;
    one_address_of_many_answers(&cluster);
}

async fn clients_outlive_their_topic(cluster: &Cluster) {
    let mut config = TopicConfig::default();
    let old = cluster.create(TOPIC, config.clone()).await;
    let producer = old.producer().await;
    producer.submit(Record::new("old")).await.expect("written");
    let mut waiting = old.follow(ReadFrom::Earliest).await;
    let mut away = old.follow(ReadFrom::Earliest).await;
    let not_begun = old.follow(ReadFrom::Last(1)).await;
    for consumer in [&mut waiting, &mut away] {
        assert!(matches!(
            soon("a record", consumer.next()).await,
            Some(Ok(_))
        ));
    }
    away.pause(0).expect("paused");

    old.client
        .admin()
        .delete_topic(TOPIC)
        .await
        .expect("deleted");
    config.ranges = 4;
    let new = cluster.create(TOPIC, config).await;
    new.write((0..20).map(|key| Record::new("new").key(key.to_string())))
        .await;

    away.resume(0).expect("resumed");
    for mut consumer in [waiting, away, not_begun] {
        let end = soon("an error", consumer.next()).await;
        assert!(
            matches!(end, Some(Err(ConsumeError::TopicDeleted { .. }))),
            "{end:?}"
        );
        assert!(consumer.next().await.is_none());
    }
    let assert_refused = async || {
        let error = producer
            .submit(Record::new("old"))
            .await
            .expect_err("refused");
        assert_eq!(error.code, ErrorCode::TopicDeleted, "{error}");
        assert_contains(&error.detail, &["created again"]);
    };
    assert_refused().await;
    // The producer now needs a new stream.
    cluster.restart("router-1").await;
    eventually("the router", async || {
        new.client.offsets(TOPIC, 3).await.is_ok()
    })
    .await;
    assert_refused().await;
}

/// Gives the name its addresses in a mount namespace, which needs root.
fn one_address_of_many_answers(cluster: &Cluster) {
    let (hosts, config) = (cluster.scratch().join("hosts"), cluster.lab.client_file());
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
