//! The last records of a range are records, whatever markers and aborted ones lie between them.

use crate::rig::{Cluster, SMALL, TOPIC, eventually};
use anyhow::Result;
use seamlog::Record;
use seamlog::unstable::TopicConfig;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_records_skip_markers_and_aborted_records() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let mut producer = topic.client.transactional("billing").build().await?;
    for value in ["1", "2", "aborted", "3", "4", "aborted"] {
        let mut transaction = producer.begin().await?;
        transaction.send(TOPIC, Record::new(value)).await?.await?;
        match value {
            "aborted" => transaction.abort().await?,
            _ => transaction.commit().await?,
        }
        topic.roll().await;
    }
    let mut open = producer.begin().await?;
    open.send(TOPIC, Record::new("open")).await?.await?;
    let read = |flags| {
        cluster
            .seam(&format!("consume events {flags}"))
            .replace('\n', " ")
    };
    eventually("all markers", async || {
        read("--from earliest") == "1 2 3 4 "
    })
    .await;

    assert_eq!(read("--from -1"), "4 ");
    assert_eq!(read("--from -3"), "2 3 4 ");
    assert_eq!(read("--from -5"), "1 2 3 4 ");
    assert_eq!(read("--from -3 --uncommitted"), "4 aborted open ");
    assert_eq!(read("--from -2 --group readers"), "3 4 ");
    cluster.seam("group reset readers --topic events --to -3");
    assert_eq!(read("--group readers"), "2 3 4 ");
    Ok(open.abort().await?)
}
