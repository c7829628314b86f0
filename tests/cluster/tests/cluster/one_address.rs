//! A client that knows only one router does all that an application does (ADR 51).

use crate::rig::{Cluster, SMALL, array, assert_contains};
use seamlog::unstable::TopicOptions;
use seamlog::{Client, ErrorCode};
use std::fs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_needs_only_a_router() {
    let cluster = Cluster::up(SMALL);
    let mut settings = cluster.settings();
    settings.metad.clear();
    settings.routers[0].name = "router".into();
    let text = toml::to_string(&settings).expect("TOML");
    fs::write(cluster.lab.client_file(), text).expect("written");

    cluster.seam("topic create events --ranges 1");
    cluster.feed("produce events", "a\nb\n");
    assert_eq!(cluster.seam("consume events --group billing"), "a\nb\n");
    cluster.feed("produce events", "c\n");
    let group = cluster.json("group describe billing");
    assert_eq!(group["topics"][0]["ranges"][0]["lag"], 1);
    let status = cluster.json("status --wait 1m");
    assert_eq!(status["metad"][0]["state"], "leader");
    assert_eq!(array(&status["nodes"]).len(), 3);

    let admin = cluster.client().operator();
    let again = admin.create_topic("events", TopicOptions::default()).await;
    assert_eq!(
        again.expect_err("it exists").code(),
        Some(ErrorCode::AlreadyExists)
    );
    let refused = admin.drain_node(1, true).await.expect_err("it needs metad");
    assert_contains(&refused.to_string(), &["NotAuthorized", "[[metad]]"]);
    let huge = admin.describe_topic(&"x".repeat(1 << 20)).await;
    assert_eq!(
        huge.expect_err("too large").code(),
        Some(ErrorCode::InvalidArgument)
    );

    // Without metad, records still flow, and a change ends with an error that invites a retry.
    cluster.pause("metad");
    cluster.feed("produce events", "d\n");
    assert_eq!(cluster.seam("consume events"), "a\nb\nc\nd\n");
    settings.request_timeout_ms = 2_000;
    let hasty = Client::new(settings).expect("valid settings").operator();
    let error = hasty
        .delete_topic("other")
        .await
        .expect_err("metad is paused");
    assert!(error.is_retryable(), "{error}");
    cluster.resume("metad");
    admin.delete_topic("events").await.expect("metad is back");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_takes_its_router_and_its_key_from_variables() {
    let cluster = Cluster::up(SMALL);
    let files = cluster.client_files();
    let mut seam = cluster.command("topic create events");
    seam.env_remove("SEAM_CONFIG")
        .env("SEAM_ROUTERS", cluster.addr("router-1"));
    for (name, path) in [("CA", files.ca), ("CERT", files.cert), ("KEY", files.key)] {
        seam.env(
            format!("SEAM_TLS_{name}"),
            fs::read_to_string(path).expect("PEM"),
        );
    }
    let admin = cluster.client().admin();
    let file = cluster.lab.client_file();
    let hidden = file.with_extension("hidden");
    fs::rename(&file, &hidden).expect("renamed");
    let output = seam.output().expect("seam runs");
    fs::rename(&hidden, &file).expect("renamed");
    assert!(output.status.success(), "{output:?}");
    admin
        .describe_topic("events")
        .await
        .expect("it was created");
}
