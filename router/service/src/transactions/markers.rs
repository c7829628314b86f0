//! Sends a transaction's commit or abort markers to ranges and to the logs of groups.
//!
//! The router drops a marker only if metad confirms that the topic is gone, because its own
//! metadata may lag. If a topic of the same name was created since, the marker goes there, because
//! the producer also addresses topics by name.

use crate::session::handle::Session;
use crate::state_log::{STEP_LIMIT, append_once, batch_of};
use futures::StreamExt;
use router_core::forwarder::ProducerSeq;
use router_core::txn::Decided;
use seamlog_group::entry::GroupEntry;
use seamlog_group::log::SNAPSHOT_RECORDS;
use seamlog_wire::admin::request::DescribeHeads;
use seamlog_wire::txn::Marker;
use seamlog_wire::{ErrorCode, RangeId, TopicId, WireError, backoff, batch};
use std::time::Duration;

/// The most markers of one transaction that are on their way at once.
const AT_ONCE: usize = 256;
const RETRY_MIN_US: u64 = 20_000;
const RETRY_MAX_US: u64 = 1_000_000;
/// The router warns of a marker after this many failures.
const WARN_AFTER: u32 = 8;

/// Returns when each participant has committed the marker, or is gone.
pub async fn send_all(own: &Session, decided: &Decided) {
    let mut sends = Vec::new();
    for (id, topic) in &decided.transaction.participants {
        for index in &topic.indices {
            sends.push((*id, topic.name.clone(), *index));
        }
    }
    let marker = decided.marker();
    let send = |(id, name, index)| send_until_acked(own, id, name, index, marker);
    let sends = futures::stream::iter(sends);
    sends.for_each_concurrent(AT_ONCE, send).await;
}

async fn send_until_acked(
    own: &Session,
    mut id: TopicId,
    name: String,
    index: u32,
    marker: Marker,
) {
    for failures in 0.. {
        let found = own.cluster.metadata.read().resolve(&name, Some(id), index);
        let sent = async { send(own, found?, &marker).await };
        let Err(error) = sent.await else {
            return;
        };
        if error.code == ErrorCode::TopicDeleted || error.code.is_unknown_topic_or_range() {
            let question = DescribeHeads { name: name.clone() };
            match own.call_metad(question, STEP_LIMIT).await {
                Ok(topic) if index < topic.config.ranges => id = TopicId(topic.id),
                Ok(_) => return,
                Err(error) if error.code == ErrorCode::UnknownTopic => return,
                Err(_) => {}
            }
        }
        if failures == WARN_AFTER {
            tracing::warn!(topic = name, index, %error, "cannot end a transaction; trying on");
        }
        let pause_us = backoff(RETRY_MIN_US, RETRY_MAX_US, failures);
        tokio::time::sleep(Duration::from_micros(pause_us)).await;
    }
}

/// Makes one attempt to commit `marker` in `range`.
pub async fn send(own: &Session, range: RangeId, marker: &Marker) -> Result<(), WireError> {
    let is_group = own.cluster.is_group_log(range);
    let entry = if is_group {
        batch_of(&[GroupEntry::Marker(*marker).encode()], None)?
    } else {
        batch::marker(marker)?
    };
    let producer = ProducerSeq {
        id: marker.producer,
        epoch: marker.epoch,
        base_sequence: 0,
    };
    let offset = append_once(&own.ranges, range, entry, producer, STEP_LIMIT).await?;
    if is_group && offset.0 % SNAPSHOT_RECORDS == SNAPSHOT_RECORDS - 1 {
        let own = own.clone();
        seamlog_work::spawn(async move {
            if let Err(error) = own.snapshot_group(range).await {
                tracing::warn!(%range, %error, "cannot write the snapshot of a group");
            }
        });
    }
    Ok(())
}
