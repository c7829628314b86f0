//! Starting a consumer at a time.

use crate::double::{Cluster, TOPIC};
use crate::helpers::*;
use seamlog::{Offset, ReadFrom, Record};

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_goes_by_arrival_whatever_the_producers_clocks_say() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC)).await;
    for n in 0..30 {
        *cluster.ranges[0].clock_ms.lock() = Some(n / 2 * 10_000 + 999);
        let record = Record::new("x").timestamp_ms([-1, 1 << 50, 0][n as usize % 3]);
        producer.send(record).await.unwrap().await.unwrap();
    }
    for (target_ms, expected) in [
        (0, Some(0)),
        (999, Some(0)),
        (2_100, Some(2)),
        (70_999, Some(14)),
        (140_000, Some(28)),
        (150_000, None),
    ] {
        let builder = client.consumer(TOPIC).range(0).follow(false);
        let mut consumer = start_consumer(builder.from(ReadFrom::ArrivalTime(target_ms))).await;
        let first = consumer.next().await.map(|record| record.unwrap().offset);
        assert_eq!(first, expected.map(Offset), "{target_ms}");
    }
}
