//! What many ranges cost: memory, CPU time while they are idle, and rolls.

use crate::rig::{Cluster, SMALL, array, eventually, number, short_or_full, soon};
use seamlog::Record;
use seamlog::unstable::TopicConfig;
use std::time::Duration;

const ROLES: [&str; 3] = ["segd", "router", "metad"];
const MB: u64 = 1_000_000;

/// Returns the CPU time that the first service of `role` has used, in hundredths of a second.
fn cpu_ticks(cluster: &Cluster, role: &str) -> u64 {
    let stat = cluster.footprint.proc_file(role, "stat");
    stat.split(' ')
        .skip(13)
        .take(2)
        .flat_map(str::parse::<u64>)
        .sum()
}

/// Writes the same amount to more and more open segments on one node, and prints what each service
/// takes. The producers stay connected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_ranges_give_their_memory_back() {
    let cluster = Cluster::up("--metad 1 --segd 1 --router 1 --set segd.limits.cache_idle_ms=3000");
    let resident = |role| cluster.metric(role, "memory_resident_bytes", "") as u64 / MB;
    let client = cluster.client();
    let mut ranges = Vec::new();
    let total_mb = short_or_full(200, 1000);
    let value = bytes::Bytes::from(vec![7; 50_000]);
    for &count in short_or_full(&[100][..], &[10, 1_000, 10_000]) {
        while ranges.len() < count {
            let name = format!("from-{}", ranges.len());
            let added = (count - ranges.len()).min(250) as u32;
            let config = TopicConfig {
                ranges: added,
                replicas: 1,
                ack_quorum: 1,
                ..TopicConfig::default()
            };
            client
                .operator()
                .create_topic(&name, config)
                .await
                .expect("created");
            let producer = client.producer(&name).build().await.expect("a producer");
            let first = producer.send_to(added - 1, Record::new(value.clone()));
            soon("the topic to open", first.await.expect("queued"))
                .await
                .expect("acked");
            ranges.extend((0..added).map(|range| (producer.clone(), range)));
        }
        let mut turns = ranges.iter().cycle();
        for _ in 0..total_mb / 5 {
            let mut acks = Vec::new();
            for (producer, range) in turns.by_ref().take(100) {
                let sent = producer.send_to(*range, Record::new(value.clone()));
                acks.push(sent.await.expect("queued"));
            }
            for ack in acks {
                soon("an ack", ack).await.expect("acked");
            }
        }
        let busy = ROLES.map(resident);
        assert!(busy.iter().all(|mb| (1..2000).contains(mb)), "{busy:?}");
        let idle_mb = 180 + count as u64 / 25;
        eventually("segd to give memory back", async || {
            resident("segd") < idle_mb
        })
        .await;

        let pause = Duration::from_secs(short_or_full(0, 20));
        tokio::time::sleep(pause).await;
        let before = ROLES.map(|role| cpu_ticks(&cluster, role));
        tokio::time::sleep(pause).await;
        for ((role, busy), before) in ROLES.into_iter().zip(busy).zip(before) {
            let idle = resident(role);
            let cpu_ms = 10 * (cpu_ticks(&cluster, role) - before);
            println!(
                "{count} open segments, {role}: {busy} MB after {total_mb} MB of appends; \
                 idle {idle} MB, and {cpu_ms} ms of CPU time in {pause:?}"
            );
        }
    }
}

/// The benchmark `crowd` has the goals for latency.
#[test]
fn topics_that_roll_together_lose_nothing_and_hold_no_append_back() {
    let (topics, rate, segment_s) = short_or_full((40, 200, 2), (1000, 1000, 20));
    let line = format!("roll --topics {topics} --rate {rate} --segment-s {segment_s} --no-fail");
    let report = Cluster::up(SMALL).loadgen(&line);
    assert!(number(&report["crowd"]["rolls"]) > 0, "{report}");
    let commands = report["crowd"]["cost_per_roll"]["metad_commands"].as_f64();
    assert!(commands.is_some(), "{report}");
    for name in ["verified", "no_append_waited"] {
        let mut claims = array(&report["claims"]).iter();
        assert!(
            claims.any(|claim| claim["name"] == name && claim["holds"] == true),
            "{report}"
        );
    }
}
