//! Aborts strays: writes that have opened a slot which no transaction will close (invariant T4).
//!
//! A batch that its client has given up can land after the abort. So where a slot has been open for
//! some seconds, the router notes its last write, and then reads the coordinator's log. Its abort
//! counts only if that write is still the last one.
//!
//! That reading also starts the task of the log's range, which ends transactions that have lost
//! their router.

use super::coordinator::TxnCoordinator;
use super::markers;
use crate::cluster::offsets;
use futures::StreamExt;
use futures::future::join_all;
use router_core::txn::{IdState, Transactions, index_of_producer};
use seamlog_wire::txn::{Instance, Marker, TransactionInfo};
use seamlog_wire::{Offset, ProducerId, RangeId, WireError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(5);
/// The most ranges that the router checks at once, and the most aborts that it sends at once.
const AT_ONCE: usize = 64;

/// An open slot, which is a stray unless a transaction will close it.
#[derive(Clone)]
pub(super) struct Suspect {
    range: RangeId,
    /// The name of the range's topic, and its index there.
    place: (Arc<str>, u32),
    first: Offset,
    /// Aborts the slot, unless its producer writes there again.
    abort: Marker,
}

impl Suspect {
    /// Returns the id whose transaction will close the slot.
    fn closer<'a>(
        &self,
        busy: &BTreeMap<ProducerId, (&'a str, &'a IdState)>,
    ) -> Option<(&'a str, &'a IdState)> {
        let (id, epoch, (topic, index)) = (self.abort.producer, self.abort.epoch, &self.place);
        let found = busy.get(&id).copied();
        found.filter(|(_, it)| it.closes(Instance { id, epoch }, topic, *index))
    }
}

impl TxnCoordinator {
    /// Checks the noted ranges, until their slots are closed. Never returns.
    pub(crate) async fn abort_strays(self: Arc<Self>) {
        loop {
            let ranges = Vec::from_iter(self.own.cluster.open_ranges.take().await);
            tokio::time::sleep(PATIENCE).await;
            for some in ranges.chunks(AT_ONCE) {
                let found = join_all(some.iter().map(|it| self.old_slots(*it))).await;
                let mut by_index = BTreeMap::<_, Vec<_>>::new();
                for slot in found.into_iter().flatten() {
                    let index = index_of_producer(slot.abort.producer);
                    by_index.entry(index).or_default().push(slot);
                }
                join_all(by_index.into_iter().map(|it| self.abort_strays_among(it))).await;
            }
        }
    }

    /// Returns the slots that have opened at or below `offset`. Notes the range for the next round
    /// unless it has no open slot at all.
    async fn old_slots(&self, (range, offset): (RangeId, Offset)) -> Vec<Suspect> {
        let noted = &self.own.cluster.open_ranges;
        let mut slots = self.open_slots(range).await.unwrap_or_else(|error| {
            self.warn("cannot check the open transactions of a range", &error);
            noted.note(range, offset);
            Vec::new()
        });
        if let Some(newest) = slots.last() {
            noted.note(range, newest.first);
        }
        slots.retain(|it| it.first <= offset);
        slots
    }

    /// Takes slots whose producers belong to the log's range `index`, and reads that range once.
    async fn abort_strays_among(self: &Arc<Self>, (index, mut slots): (u32, Vec<Suspect>)) {
        let find = move |state: &Transactions| {
            let busy = state.busy_by_producer();
            slots.retain(|it| it.closer(&busy).is_none());
            slots
        };
        let strays = match self.look(index, find).await {
            Ok(strays) => strays,
            Err(error) => return self.warn("cannot look for writes of no transaction", &error),
        };
        let abort = |Suspect { range, abort, .. }| async move {
            tracing::info!(%range, producer = %abort.producer, "aborting writes of no transaction");
            self.own.cluster.process.metrics.stray_aborts.inc();
            if let Err(error) = markers::send(&self.own, range, &abort).await {
                self.warn("cannot abort writes of no transaction", &error);
            }
        };
        let strays = futures::stream::iter(strays);
        strays.for_each_concurrent(AT_ONCE, abort).await;
    }

    /// Returns the open slots of `range`, oldest first. A deleted range has none.
    pub(super) async fn open_slots(&self, range: RangeId) -> Result<Vec<Suspect>, WireError> {
        let cluster = &self.own.cluster;
        let place = cluster.metadata.read().topic_of(range).and_then(|topic| {
            let index = topic.ranges.iter().position(|it| *it == range)?;
            Some((Arc::<str>::from(topic.name.as_str()), index as u32))
        });
        let is_deleted = cluster.metadata.read().deleted(range);
        let Some(place) = place.filter(|_| !is_deleted) else {
            return Ok(Vec::new());
        };
        let producers = if cluster.is_group_log(range) {
            self.own.producers_in_group(range).await?
        } else {
            offsets::producers(cluster, range).await?
        };
        let mut slots = Vec::from_iter(producers.iter().filter_map(|it| {
            Some(Suspect {
                range,
                place: place.clone(),
                first: it.open?.first,
                abort: it.stray_marker()?,
            })
        }));
        slots.sort_by_key(|it| it.first);
        Ok(slots)
    }

    /// Describes the transaction that will close `slot`.
    pub(super) async fn closer_of(
        self: &Arc<Self>,
        slot: Suspect,
    ) -> Result<Option<TransactionInfo>, WireError> {
        let index = index_of_producer(slot.abort.producer);
        let find = move |state: &Transactions| {
            let (id, found) = slot.closer(&state.busy_by_producer())?;
            Some(found.describe(id))
        };
        self.look(index, find).await
    }
}
