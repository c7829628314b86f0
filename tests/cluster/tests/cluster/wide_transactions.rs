//! A router adds all ranges that one request of the SDK names, so each of them gets its marker.

use crate::rig::{Cluster, SMALL, eventually};
use anyhow::Result;
use seamlog::Record;
use seamlog::unstable::TopicConfig;

const TOPICS: [&str; 2] = ["left", "right"];
const RANGES: u32 = 16;

#[tokio::test]
async fn a_commit_reaches_each_range_of_each_topic() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    for topic in TOPICS {
        let config = TopicConfig {
            ranges: RANGES,
            ..TopicConfig::default()
        };
        cluster.create(topic, config).await;
    }
    let mut producer = cluster.client().transactional("wide").build().await?;
    // The second transaction has its producers, so one request names all its ranges.
    for _ in 0..2 {
        let mut transaction = producer.begin().await?;
        for range in 0..RANGES {
            for topic in TOPICS {
                transaction.send_to(topic, range, Record::new("x")).await?;
            }
        }
        transaction.commit().await?;
    }
    for topic in TOPICS {
        let records = || cluster.seam(&format!("consume {topic}")).lines().count();
        eventually("all records", async || records() == 2 * RANGES as usize).await;
    }
    Ok(())
}
