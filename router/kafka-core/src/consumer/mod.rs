//! Translates between the messages of KIP-848 and the members whose ranges routers assign
//! (ADR 120). Kafka calls this the consumer protocol. Its coordinator is `router_core::group`.

mod answer;
mod describe;
mod heartbeat;
#[cfg(test)]
mod tests;

pub use answer::{Failure, answer_heartbeat, failed_heartbeat};
pub use describe::{describe, describe_as_classic, state_of};
pub use heartbeat::{Heartbeat, Sender};

use seamlog_group::membership::RangeKey;
use seamlog_wire::TopicId;
use std::collections::BTreeMap;

/// Sorts `ranges` into the partitions of each topic.
fn by_topic(ranges: impl IntoIterator<Item = RangeKey>) -> BTreeMap<TopicId, Vec<i32>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for key in ranges {
        topics.entry(key.topic).or_default().push(key.range as i32);
    }
    topics
}
