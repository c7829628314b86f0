//! What the operator does in a run with a bucket: switches it on and off, and reads old records.

use super::plan::BucketPlan;
use crate::host;
use crate::world::clients::retry;
use crate::world::coverage::Situation;
use crate::world::oracle::RecordId;
use crate::world::settle::Stage;
use crate::world::trace::trace;
use crate::world::{MS, TOPIC, World, plan, world};
use seamlog::{Client, ConsumeError, ConsumedRecord, ReadFrom};
use seamlog_wire::topic::{AlterTopic, BucketMode, TopicConfig};
use std::time::Duration;

/// The operator reads a range for this long, and then starts again at the next one's log start.
const VISIT: Duration = Duration::from_millis(900);

impl BucketPlan {
    /// Gives a new topic its settings for the bucket.
    pub fn apply_to(&self, config: &mut TopicConfig) {
        if self.starts_on {
            (config.bucket, config.local_age_ms) = (BucketMode::On, self.local_age_ms);
        }
    }
}

/// Starts the operator's tasks, once the topic exists.
pub fn start(client: &Client, bucket: &BucketPlan) {
    world(|world| world.bucket.is_switching = true);
    tokio::spawn(switch(client.clone(), bucket.clone()));
    tokio::spawn(read_old_records(client.clone()));
}

async fn switch(client: Client, bucket: BucketPlan) {
    let mut is_on = bucket.starts_on;
    for at in bucket.switches_us {
        host::sleep_us(at.saturating_sub(host::now_us())).await;
        is_on = !is_on;
        let patch = AlterTopic {
            bucket: Some([BucketMode::Off, BucketMode::On][usize::from(is_on)]),
            local_age_ms: Some(bucket.local_age_ms),
            ..AlterTopic::default()
        };
        while let Err(error) = client.operator().alter_topic(TOPIC, patch).await {
            world(|world| trace!(world, "the bucket's switch fails: {error}"));
            host::sleep_us(200 * MS).await;
        }
    }
    world(|world| world.bucket.is_switching = false);
}

/// The other readers stay near the heads until the faults have ended.
async fn read_old_records(client: Client) {
    let plan = plan();
    host::sleep_us(
        plan.load
            .warm_up
            .map_or(VISIT.as_micros() as u64, |it| it.until_us),
    )
    .await;
    for range in (0..plan.topic.ranges).cycle() {
        if world(|world| world.stage != Stage::Faults) {
            return;
        }
        let visit = async {
            let builder = || client.consumer(TOPIC).range(range).from(ReadFrom::Earliest);
            let mut consumer = retry(|| builder().follow(true).build()).await;
            world(|world| world.oracle.readers.restarts(plan.sizes.consumers));
            loop {
                let item = consumer.next().await.expect("R6: a tail has no end");
                // Some runs delete the topic at their end, while this consumer may still read.
                if matches!(item, Err(ConsumeError::TopicDeleted { .. }))
                    && world(|world| world.meta.topic_named(TOPIC).is_none())
                {
                    return;
                }
                world(|world| world.on_old_record(item));
            }
        };
        let _: Result<(), _> = tokio::time::timeout(VISIT, visit).await;
    }
}

impl World {
    /// Checks that the operator gets the committed records or an error (invariant B5).
    fn on_old_record(&mut self, item: Result<ConsumedRecord, ConsumeError>) {
        let n = self.plan.sizes.consumers;
        let readers = &mut self.oracle.readers;
        match item {
            Ok(record) => {
                let header = record.headers.first().map(|it| &it.1);
                let id = RecordId::of(record.value.as_ref(), header);
                readers.delivered(n, record.range, record.offset, id);
                self.stats.deliveries += 1;
            }
            Err(ConsumeError::Trimmed { range, from, start }) => {
                readers.missed(n, range, from..start);
            }
            Err(ConsumeError::Lost { range, from, next }) => readers.lost(n, range, from..next),
            Err(ConsumeError::NoCopy { .. }) => self.reached(Situation::NoCopyHeard, true),
            Err(error) => panic!("B5: a reader of old records fails: {error}"),
        }
    }
}
