//! Aborts strays: writes that have opened a slot which no transaction will close (invariant T4).
//!
//! A batch that its client has given up can land after the abort. So where readers have waited for
//! some seconds, the router notes each slot's last write, and then reads the coordinator's log. Its
//! abort counts only if that write is still the last one.
//!
//! That reading also starts the task of the log's range, which ends transactions that have lost
//! their router.

use super::coordinator::TxnCoordinator;
use super::markers;
use crate::cluster::offsets;
use futures::StreamExt;
use router_core::txn::{IdState, index_of_producer};
use seam_wire::txn::{Instance, ProducerState, TransactionInfo};
use seam_wire::{Offset, RangeId, WireError};
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(5);
/// The most ranges that the router checks at once.
const AT_ONCE: usize = 16;

impl TxnCoordinator {
    /// Checks the ranges that readers wait for, until their slots are closed. Never returns.
    pub(crate) async fn abort_strays(self: Arc<Self>) {
        let (coordinator, blocked) = (&self, &self.own.cluster.blocked);
        let check = |(range, offset)| async move {
            let is_blocked = coordinator
                .check(range, offset)
                .await
                .unwrap_or_else(|error| {
                    coordinator.warn("cannot check the open transactions of a range", &error);
                    true
                });
            if is_blocked {
                blocked.note(range, offset);
            }
        };
        loop {
            let ranges = futures::stream::iter(blocked.take().await);
            tokio::time::sleep(PATIENCE).await;
            ranges.for_each_concurrent(AT_ONCE, &check).await;
        }
    }

    /// Aborts the strays that have begun at or below `offset`. Returns whether it has found a slot.
    async fn check(self: &Arc<Self>, range: RangeId, offset: Offset) -> Result<bool, WireError> {
        let mut slots = self.open_slots(range).await?;
        slots.retain(|it| it.open.is_some_and(|open| open.first <= offset));
        for slot in &slots {
            if self.closer_of(range, slot).await?.is_none()
                && let Some(marker) = slot.stray_marker()
            {
                tracing::info!(%range, producer = %slot.id, "aborting writes of no transaction");
                self.own.cluster.process.metrics.stray_aborts.inc();
                markers::send(&self.own, range, &marker).await?;
            }
        }
        Ok(!slots.is_empty())
    }

    /// Returns the producers with an open slot in `range`, oldest first.
    pub(super) async fn open_slots(&self, range: RangeId) -> Result<Vec<ProducerState>, WireError> {
        let cluster = &self.own.cluster;
        let is_deleted = cluster.metadata.read().deleted(range);
        let mut all = if is_deleted {
            Vec::new()
        } else if cluster.is_group_log(range) {
            self.own.producers_in_group(range).await?
        } else {
            offsets::producers(cluster, range).await?
        };
        all.retain(|it| it.open.is_some());
        all.sort_by_key(|it| it.open);
        Ok(all)
    }

    /// Returns the transaction that will close the open slot of `owner`.
    pub(super) async fn closer_of(
        self: &Arc<Self>,
        range: RangeId,
        owner: &ProducerState,
    ) -> Result<Option<TransactionInfo>, WireError> {
        let (name, index) = {
            let chains = self.own.cluster.metadata.read();
            let topic = chains.topic_of(range);
            let place =
                topic.and_then(|it| Some((it, it.ranges.iter().position(|it| *it == range)?)));
            let (topic, index) = place.ok_or_else(|| chains.topic_deleted(range))?;
            (topic.name.clone(), index as u32)
        };
        let (id, epoch) = (owner.id, owner.epoch);
        let closes = move |_: &str, it: &IdState| it.closes(Instance { id, epoch }, &name, index);
        let mut found = self.look(index_of_producer(id), Box::new(closes)).await?;
        Ok(found.pop())
    }
}
