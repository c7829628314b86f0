//! A Kafka topic with one partition, written with `acks=all` and without compression.

use super::{Peer, PeerConsumer, PeerProducer, PeerUrl};
use anyhow::Result;
use bytes::Bytes;
use futures::FutureExt;
use rskafka::chrono::DateTime;
use rskafka::client::ClientBuilder;
use rskafka::client::partition::{Compression, UnknownTopicHandling};
use rskafka::record::{Record, RecordAndOffset};
use seam_transport::clock::unix_ms;
use std::{mem::ManuallyDrop, net::TcpStream, os::fd::FromRawFd, sync::Arc};

const TIMEOUT_MS: i32 = 10_000;

pub async fn open(url: &PeerUrl, name: String) -> Result<Peer> {
    // The consumer gets its own connection, because a waiting fetch would hold up the appends.
    let connect = async || ClientBuilder::new(vec![url.addr.clone()]).build().await;
    let (writing, reading) = (connect().await?, connect().await?);
    let admin = writing.controller_client()?;
    let created = admin.create_topic(&name, 1, url.replicas.into(), TIMEOUT_MS);
    created.await?;
    let writer = writing.partition_client(&name, 0, UnknownTopicHandling::Retry);
    let reader = reading.partition_client(&name, 0, UnknownTopicHandling::Retry);
    let (writer, reader) = (Arc::new(writer.await?), Arc::new(reader.await?));
    disable_nagle()?;

    let producer = PeerProducer::batching(move |values| {
        let record = |value: Bytes| Record {
            key: None,
            value: Some(value.into()),
            headers: Default::default(),
            timestamp: DateTime::from_timestamp_millis(unix_ms() as i64).unwrap_or_default(),
        };
        let (records, writer) = (values.into_iter().map(record).collect(), writer.clone());
        async move {
            let offsets = writer.produce(records, Compression::NoCompression).await?;
            Ok(offsets.into_iter().map(i64::unsigned_abs).collect())
        }
    });
    let consumer = PeerConsumer::fetching(move |next| {
        let reader = reader.clone();
        async move {
            let (records, _) = reader.fetch_records(next as i64, 1..1 << 20, 500).await?;
            let pair = |RecordAndOffset { offset, record }| {
                (offset as u64, record.value.unwrap_or_default().into())
            };
            Ok(records.into_iter().map(pair).collect())
        }
    });
    Ok(Peer {
        name: "Kafka".to_owned(),
        durability: format!(
            "received by all in-sync replicas of {}; on disk only with flush.messages=1",
            url.replicas
        ),
        producer,
        consumer,
        deletion: async move { Ok(admin.delete_topic(name, TIMEOUT_MS).await?) }.boxed(),
    })
}

/// Sets `TCP_NODELAY` on all sockets of this process, because rskafka has no such setting. rskafka
/// sends a large request in two writes, and the second would wait 40 ms for the broker's TCP ack.
#[allow(unsafe_code)] // Safe code cannot borrow a descriptor by its number.
fn disable_nagle() -> std::io::Result<()> {
    for entry in std::fs::read_dir("/dev/fd")? {
        if let Ok(number) = entry?.file_name().to_string_lossy().parse() {
            // SAFETY: the descriptor is neither closed nor used for data.
            let socket = ManuallyDrop::new(unsafe { TcpStream::from_raw_fd(number) });
            let _ = socket.set_nodelay(true); // This fails for all that is not a TCP socket.
        }
    }
    Ok(())
}
