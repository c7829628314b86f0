//! Copies that a node has missed, lost or corrupted come back by themselves. Until then commands,
//! exit statuses and metrics say what is lacking.

use crate::rig::{Cluster, SMALL, TOPIC, array, assert_contains, number, read_all, until};
use seamlog::unstable::TopicConfig;
use serde_json::json;
use std::os::unix::fs::FileExt;
use std::{fs, time::Duration};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_down_gets_what_it_missed_and_serves_it_alone() {
    let cluster = Cluster::up(SMALL);
    let (topic, load) = cluster.load(300, 0.3).await;
    topic.await_rolls(2).await;
    cluster.kill("segd-3");
    topic.await_rolls(topic.rolls().await.len() + 4).await;
    let records = load.finish().await;
    let written = cluster.seam_bytes("consume events");

    cluster
        .await_health("absent copies", |now| now.copies.away >= 6)
        .await;
    let lacking = [
        "remedy: start it",
        " away)",
        "events range 0",
        "segd-3 is dead",
    ];
    cluster.answers("status --check", 11, &lacking).await;
    assert_contains(
        &cluster.seam("topic describe events"),
        &["sealed, under-replicated", "segd-3 (away)"],
    );
    assert!(cluster.metric("metad", "segments_under_replicated", "away") >= 6.0);
    cluster
        .answers("nodes check segd-1 --for stop", 11, &["no: "])
        .await;
    cluster
        .answers("nodes check segd-1 --for wipe", 11, &["too few copies"])
        .await;

    cluster.restart("segd-3").await;
    cluster.seam("roll events");
    cluster.audit().await;
    cluster
        .answers("status --wait 60s", 0, &["healthy: ", "fully replicated"])
        .await;
    assert!(cluster.metric("metad", "repair_copies", "") > 0.0);
    cluster.kill("segd-1");
    cluster.kill("segd-2");
    assert!(
        cluster.seam_bytes(&format!(
            "consume events --follow --from 0 --count {records}"
        )) == written
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_disks_are_replaced_one_by_one() {
    let cluster = Cluster::up("--metad 1 --segd 4 --router 1");
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 6).await;
    for node in 1..=4 {
        cluster.seam(&format!("dev replace-disk segd-{node}"));
        // Either sign must be enough for an operator.
        match node % 2 {
            0 => cluster.await_all_live().await,
            _ => cluster.answers("status --wait 60s", 0, &[]).await,
        }
    }
    assert_eq!(read_all(&topic).await, records);
    cluster.audit().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_and_a_deleted_file_are_repaired_without_a_reader() {
    let eager = "--set segd.limits.scrub_pause_ms=200 --set segd.limits.folder_check_ms=200 \
                 --set segd.limits.scrub_bytes_per_s=2MiB";
    let cluster = Cluster::up(&format!("{SMALL} {eager}"));
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 3).await;
    let first_file = |node| {
        cluster
            .lab
            .segment_files(node)
            .expect("listed")
            .remove(0)
            .path
    };

    // The paused node cannot repair the corruption before the audit has shown that it notices it.
    cluster.pause("segd-1");
    let path = first_file("segd-1");
    let admin = topic.client.operator();
    let bytes = fs::read(&path).expect("readable");
    let file = fs::File::options().write(true).open(&path);
    let middle = bytes.len() / 2;
    let flipped = file.and_then(|file| file.write_all_at(&[bytes[middle] ^ 1], middle as u64));
    flipped.expect("written");
    assert!(cluster.lab.audit(&admin, Duration::ZERO).await.is_err());
    cluster.resume("segd-1");
    fs::remove_file(first_file("segd-2")).expect("removed");

    cluster.audit().await;
    until("two counted repairs", || {
        cluster.metric("metad", "repair_copies", "") >= 2.0
    });
    assert_eq!(read_all(&topic).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_repair_shows_what_is_left_and_continues_at_a_new_pace() {
    // A restart may break off a repair that is not needed again. Its part would stay for an hour.
    let cluster = Cluster::up(&format!(
        "{SMALL} --set segd.limits.repair_bytes_per_s=16KiB --set segd.limits.part_keep_ms=10000 \
         --set segd.limits.folder_check_ms=1000"
    ));
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 12).await;
    cluster.seam("dev replace-disk segd-2");
    cluster
        .await_health("missing copies", |now| now.copies.missing > 0)
        .await;

    let filling = [
        "filling segd-2 at up to 16 KiB/s",
        " missing)",
        " to copy, about ",
    ];
    cluster.answers("status --check", 10, &filling).await;
    let status = cluster.json("status");
    assert!(
        status["healthy"] == false && status["nodes"][1]["state"] == "filling",
        "{status}"
    );
    let [bytes, seconds] = ["bytes_left", "seconds_left"].map(|key| number(&status["copies"][key]));
    assert!(bytes > 0 && seconds >= bytes / (16 << 10), "{status}");
    for name in [
        "repair_bytes_left",
        "repair_seconds_left",
        "segments_under_replicated",
    ] {
        assert!(cluster.metric("metad", name, "") > 0.0, "{name}");
    }
    assert_eq!(cluster.metric("metad", "copies_healthy", ""), 0.0);

    cluster.refuses(
        "dev set segd.limits.pace=1",
        &["old settings apply again", "pace"],
    );
    cluster.seam("dev set segd.limits.repair_bytes_per_s=32MiB");
    cluster.audit().await;
    until("the metric", || {
        cluster.metric("metad", "copies_healthy", "") == 1.0
    });
    assert_eq!(read_all(&topic).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_deletes_the_part_of_a_segment_that_it_no_longer_holds() {
    // The other nodes verify their copies before metad drops segd-2's. The test sets a scrub rate,
    // because they would otherwise read at the low repair rate, for 80 s. It switches rebalancing
    // off, which could start new copies on segd-2 and so leave new `.part` files there.
    let cluster = Cluster::up(&format!(
        "{SMALL} --set segd.limits.repair_bytes_per_s=16KiB --set segd.limits.folder_check_ms=1000 \
         --set segd.limits.scrub_bytes_per_s=32MiB --set metad.repair.away_ms=2s \
         --set metad.repair.rebalance_ms=0"
    ));
    let (topic, _) = cluster.with_sealed(TopicConfig::default(), 20).await;
    let has_part = || {
        let files = cluster.lab.segment_files("segd-2").expect("a node");
        files.iter().any(|file| !file.is_log())
    };
    cluster.seam("dev replace-disk segd-2");
    until("a part", has_part);
    cluster.seam("dev kill segd-2");
    assert!(has_part());
    cluster.seam(&format!("topic alter {TOPIC} --replicas 2 --yes"));
    let is_dropped = |range: &seamlog::unstable::RangeInfo| {
        let sealed = range.chain().filter(|it| it.end.is_some());
        let mut holders = sealed.flat_map(|it| &it.copies.holders);
        holders.all(|it| it.node != 2)
    };
    topic.await_range("other holders", is_dropped).await;
    cluster.seam("dev restart segd-2");
    until("the parts to go", || !has_part());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_copy_is_called_unprotected_and_its_loss_needs_an_operator() {
    let cluster = Cluster::up("--metad 1 --segd 1 --router 1");
    let single = TopicConfig {
        replicas: 1,
        ack_quorum: 1,
        ..TopicConfig::default()
    };
    cluster.with_sealed(single, 2).await;
    cluster
        .answers("status --check", 0, &["unprotected", TOPIC])
        .await;
    assert_eq!(cluster.json("status")["unprotected"], json!([TOPIC]));
    cluster
        .answers("nodes check segd-1 --for stop", 0, &["unavailable", TOPIC])
        .await;
    cluster
        .answers(
            "nodes check segd-1 --for wipe",
            11,
            &["lost with its disk", TOPIC],
        )
        .await;

    cluster.seam("dev replace-disk segd-1");
    cluster
        .await_health("the loss", |now| now.copies.unreadable >= 2)
        .await;
    cluster
        .answers("status --check", 11, &["UNREADABLE", "accept-loss"])
        .await;
    assert!(cluster.metric("metad", "segments_unreadable", "") >= 2.0);
    cluster.kill("metad");
    cluster
        .answers("status --check", 12, &["unknown: metad-1 (no answer)"])
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_wipe_check_finds_corruption_that_no_node_has_noticed() {
    let blind = "--set segd.limits.scrub_period_ms=0 --set segd.limits.folder_check_ms=3600000";
    let cluster = Cluster::up(&format!("{SMALL} {blind}"));
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 3).await;
    let first_file = |node| {
        cluster
            .lab
            .segment_files(node)
            .expect("listed")
            .remove(0)
            .path
    };
    let rotten = fs::File::options().write(true).open(first_file("segd-2"));
    rotten
        .and_then(|file| file.write_all_at(b"rot", 30_000))
        .expect("written");
    fs::remove_file(first_file("segd-3")).expect("removed");

    cluster
        .answers("nodes check segd-1 --for wipe --wait 60s", 0, &["yes: "])
        .await;
    assert_eq!(cluster.metric("segd", "corruption_found", ""), 2.0);
    cluster.seam("dev replace-disk segd-1");
    cluster.audit().await;
    assert_eq!(read_all(&topic).await, records);
}

/// This test ignores the claims about latency, which need a quiet machine.
#[test]
fn loadgen_repair_destroys_a_disk_and_finds_every_record_and_copy_again() {
    let cluster = Cluster::up(SMALL);
    let report = cluster.loadgen(
        "repair --disk-bytes 1MiB --segment-bytes 256KiB --pairs 1 --duration-s 0.5 --rate 50 \
         --readers 2 --no-fail",
    );
    for name in ["verified", "fully_replicated", "old_records_kept"] {
        let mut claims = array(&report["claims"]).iter();
        let holds = claims.any(|claim| claim["name"] == name && claim["holds"] == true);
        assert!(holds, "{name}: {report}");
    }
    let repair = &report["repair"];
    assert!(number(&repair["lost_bytes"]) >= 1 << 20, "{repair}");
    for turn in ["alone", "under_load"] {
        assert!(
            number(&repair["pairs"][0][turn]["filled_bytes"]) > 0,
            "{repair}"
        );
    }
    for block in ["without_repair", "with_repair"] {
        assert!(number(&repair["pairs"][0][block]["count"]) > 0, "{repair}");
    }
    assert!(cluster.metric("metad", "repair_copies", "") > 0.0);
}
