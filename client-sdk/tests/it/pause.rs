//! A consumer pauses, resumes and moves one range while its other ranges continue.

use crate::double::{Cluster, TOPIC, TailFate};
use crate::helpers::*;
use futures::FutureExt;
use seamlog::{Consumer, Offset, ReadFrom, Record};
use std::ops::Range;
use std::time::Duration;

/// Writes `count` records of 1 KiB to `range`.
pub async fn fill(cluster: &Cluster, range: u32, count: u32) {
    let builder = cluster.producer().range(range).max_batch_bytes(16 << 10);
    let producer = start_producer(builder.linger(Duration::from_secs(10))).await;
    for _ in 0..count {
        producer.submit(Record::new(vec![0; 1 << 10]));
    }
    producer.close().await.unwrap();
}

pub async fn expect(consumer: &mut Consumer, range: u32, offsets: Range<u64>) {
    for offset in offsets {
        let record = in_time(consumer.next()).await.unwrap().unwrap();
        assert_eq!((record.range, record.offset.0), (range, offset));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_range_keeps_its_place_and_blocks_no_other() {
    let cluster = Cluster::start(2, 1).await;
    let builder = cluster.client().consumer(TOPIC).max_buffer_bytes(64 << 10);
    let mut consumer = start_consumer(builder).await;
    fill(&cluster, 0, 300).await;
    expect(&mut consumer, 0, 0..3).await;
    consumer.pause(0).unwrap();
    fill(&cluster, 1, 300).await;
    expect(&mut consumer, 1, 0..300).await;
    consumer.pause(1).unwrap();
    consumer.seek(1, ReadFrom::Last(2)).await.unwrap();
    assert!(consumer.next().now_or_never().is_none(), "it has not ended");

    consumer.resume(0).unwrap();
    expect(&mut consumer, 0, 3..20).await;
    consumer.seek(0, ReadFrom::Offset(Offset(1))).await.unwrap();
    expect(&mut consumer, 0, 1..300).await;
    consumer.resume(1).unwrap();
    expect(&mut consumer, 1, 298..300).await;
    consumer.pause(2).unwrap_err();

    consumer.pause(1).unwrap();
    consumer
        .seek(0, ReadFrom::Offset(Offset(301)))
        .await
        .unwrap();
    in_time(consumer.next()).await.unwrap().unwrap_err();
    consumer.resume(1).unwrap_err();
    assert!(in_time(consumer.next()).await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_before_the_first_record_does_not_move_the_start() {
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 5).await;
    cluster.on_tail(|_| TailFate::NoCopy);
    let builder = cluster.client().consumer(TOPIC).from(ReadFrom::Last(1));
    let mut consumer = start_consumer(builder).await;
    assert!(
        in_time(consumer.next())
            .await
            .unwrap()
            .unwrap_err()
            .is_passing()
    );
    consumer.pause(0).unwrap();
    cluster.on_tail(|_| TailFate::Served);
    fill(&cluster, 0, 5).await;
    consumer.resume(0).unwrap();
    expect(&mut consumer, 0, 4..10).await;
}
