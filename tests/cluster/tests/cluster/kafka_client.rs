//! A Kafka client from another project and `seam` share one topic over rolls. The client is
//! rskafka, because cargo alone can build it. tests/system/kafka has those in other languages.

use crate::rig::{Cluster, SMALL, TOPIC, soon, text};
use rskafka::chrono::DateTime;
use rskafka::client::ClientBuilder;
use rskafka::client::partition::{Compression, OffsetAt, UnknownTopicHandling};
use rskafka::record::Record;

fn record(line: &str) -> Record {
    Record {
        key: None,
        value: Some(line.into()),
        headers: Default::default(),
        timestamp: DateTime::from_timestamp_millis(1_000).expect("a time"),
    }
}

async fn exchange(cluster: &Cluster) -> anyhow::Result<()> {
    let addr = text(&cluster.json("dev status")["kafka"]).to_owned();
    let client = ClientBuilder::new(vec![addr]).build().await?;
    let admin = client.controller_client()?;
    admin.create_topic(TOPIC, 1, 3, 30_000).await?;
    let partition = client.partition_client(TOPIC, 0, UnknownTopicHandling::Error);
    let partition = partition.await?;

    let file = include_str!("kafka_client.rs");
    let lines = Vec::from_iter(file.lines().filter(|line| !line.is_empty()));
    let mut read = Vec::new();
    for part in lines.chunks(lines.len().div_ceil(3)) {
        let (by_kafka, by_seam) = part.split_at(part.len() / 2);
        let start = read.len() as i64;
        let end = read.len() + part.len();
        let records = by_kafka.iter().copied().map(record).collect();
        let offsets = partition.produce(records, Compression::NoCompression);
        assert_eq!(offsets.await?[0], start);
        cluster.seam("roll events");
        cluster.feed("produce events", &(by_seam.join("\n") + "\n"));
        assert_eq!(partition.get_offset(OffsetAt::Latest).await?, end as i64);
        while read.len() < end {
            let fetched = partition.fetch_records(read.len() as i64, 1..100_000, 500);
            let (records, _) = fetched.await?;
            for next in records {
                assert_eq!(next.offset, read.len() as i64);
                read.push(String::from_utf8(next.record.value.expect("a value"))?);
            }
        }
    }
    assert_eq!(read, lines);
    assert_eq!(cluster.seam("consume events"), lines.join("\n") + "\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kafka_client_and_seam_read_each_others_records_over_rolls() -> anyhow::Result<()> {
    soon("the exchange", exchange(&Cluster::up(SMALL))).await
}

/// The records take many windows of credit, and their batches are too large to be copied.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kafka_client_reads_large_batches_from_a_file() -> anyhow::Result<()> {
    let cluster = Cluster::up(SMALL);
    let lines =
        Vec::from_iter((0..600).map(|number| format!("{number:04}").repeat(number * 4 + 1)));
    cluster.seam("topic create events");
    cluster.feed(
        "produce events --max-batch-bytes 20KiB",
        &(lines.join("\n") + "\n"),
    );
    let addr = text(&cluster.json("dev status")["kafka"]).to_owned();
    let client = ClientBuilder::new(vec![addr]).build().await?;
    let partition = client.partition_client(TOPIC, 0, UnknownTopicHandling::Error);
    let partition = partition.await?;
    let mut read = Vec::new();
    while read.len() < lines.len() {
        let fetched = partition.fetch_records(read.len() as i64, 1..100_000, 500);
        for next in soon("a fetch", fetched).await?.0 {
            read.push(String::from_utf8(next.record.value.expect("a value"))?);
        }
    }
    assert!(read == lines);
    Ok(())
}
