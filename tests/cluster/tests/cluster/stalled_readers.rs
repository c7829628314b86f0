//! Kafka consumers that take no answer do not stop the other readers of their principal.

use crate::rig::kafka::{Connection, Fields};
use crate::rig::{Cluster, SMALL, TOPIC, eventually, soon, text};
use rskafka::client::{ClientBuilder, partition::UnknownTopicHandling};
use std::net::SocketAddr;
use std::time::Duration;

const RANGES: i32 = 48;
const RECORDS_PER_RANGE: i64 = 3;
const FETCH: [i16; 2] = [1, 4];

/// Asks for more records of all ranges than a socket holds, and reads none.
/// Larger answers would fill their own pool, and the router would close the socket for that.
fn stalled(router: SocketAddr) -> Connection {
    let fetch = || {
        let limits = Fields::default().int(-1).int(500).int(1).int(4 << 20);
        let topic = limits.raw(&[0]).int(1).text(TOPIC).int(RANGES);
        (0..RANGES).fold(topic, |it, index| it.int(index).long(0).int(2 << 20))
    };
    (0..4).fold(Connection::to(router), |it, _| it.send(FETCH, fetch()))
}

/// Their cursors kept the pool `reads` for 20 s, so new ones every 10 s starved a reader for ever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_ends_although_stalled_ones_keep_coming() -> anyhow::Result<()> {
    let cluster = Cluster::up(&format!("{SMALL} --set router.limits.memory_bytes=256MiB"));
    cluster.seam(&format!("topic create events --ranges {RANGES}"));
    let lines = format!("{}\n", "x".repeat(1_000_000)).repeat(RECORDS_PER_RANGE as usize);
    for range in 0..RANGES {
        cluster.feed(&format!("produce events --range {range}"), &lines);
    }
    let addr = text(&cluster.json("dev status")["kafka"]).to_owned();
    let router = addr.parse()?;
    let mut sockets = Vec::new();
    let flood = async {
        loop {
            sockets.extend([(); 4].map(|()| stalled(router)));
            tokio::time::sleep(Duration::from_secs(10)).await;
        }
    };
    let read = async {
        let is_full = async || cluster.metric("router", "pool_used", "\"reads") >= 128e6;
        eventually("the pool is full", is_full).await;
        let client = ClientBuilder::new(vec![addr.clone()]).build().await?;
        for range in 0..RANGES {
            let partition = client.partition_client(TOPIC, range, UnknownTopicHandling::Error);
            let partition = partition.await?;
            let mut next = 0;
            while next < RECORDS_PER_RANGE {
                // A fetch that waits in vain for records fails, and a consumer then repeats it.
                let fetched = partition.fetch_records(next, 1..1 << 20, 500).await;
                next += fetched.map_or(0, |(records, _)| records.len() as i64);
            }
        }
        anyhow::Ok(())
    };
    tokio::select! {
        () = flood => unreachable!("the flood has no end"),
        done = soon("the read", read) => done,
    }
}
