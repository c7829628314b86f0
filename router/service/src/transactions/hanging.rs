//! Aborts hanging transactions: those that are open in a range, and that no coordinator will end
//! (invariant T4).
//!
//! A batch that its client has given up can land after the abort. So where a transaction has been
//! open for some seconds, the router notes its last write, and then reads the coordinator's log. If
//! the coordinator does not know the transaction, the router sends an abort, which applies only if
//! that write is still the last one.
//!
//! Reading the coordinator's log also starts the task of that range of the log, which ends the
//! transactions that have lost their router.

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

/// A transaction that is open in a range. It hangs unless the coordinator knows of it.
#[derive(Clone)]
pub(super) struct Suspect {
    range: RangeId,
    /// The name of the range's topic, and its index there.
    place: (Arc<str>, u32),
    first: Offset,
    /// Aborts the transaction, unless its producer writes there again.
    abort: Marker,
}

impl Suspect {
    /// Returns the transactional id under which the coordinator will end it.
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
    /// Checks the noted ranges, until they have no open transaction. Never returns.
    pub(crate) async fn abort_hanging(self: Arc<Self>) {
        loop {
            let ranges = Vec::from_iter(self.own.cluster.open_ranges.take().await);
            tokio::time::sleep(PATIENCE).await;
            for some in ranges.chunks(AT_ONCE) {
                let found = join_all(some.iter().map(|it| self.old_transactions(*it))).await;
                let mut by_index = BTreeMap::<_, Vec<_>>::new();
                for suspect in found.into_iter().flatten() {
                    let index = index_of_producer(suspect.abort.producer);
                    by_index.entry(index).or_default().push(suspect);
                }
                join_all(by_index.into_iter().map(|it| self.abort_hanging_among(it))).await;
            }
        }
    }

    /// Returns the transactions that have opened at or below `offset`. Notes the range for the next
    /// round unless it has no open transaction at all.
    async fn old_transactions(&self, (range, offset): (RangeId, Offset)) -> Vec<Suspect> {
        let noted = &self.own.cluster.open_ranges;
        let mut suspects = self.open_transactions(range).await.unwrap_or_else(|error| {
            self.warn("cannot check the open transactions of a range", &error);
            noted.note(range, offset);
            Vec::new()
        });
        if let Some(newest) = suspects.last() {
            noted.note(range, newest.first);
        }
        suspects.retain(|it| it.first <= offset);
        suspects
    }

    /// Takes suspects whose producers belong to the log's range `index`, and reads that range once.
    async fn abort_hanging_among(self: &Arc<Self>, (index, mut suspects): (u32, Vec<Suspect>)) {
        let find = move |state: &Transactions| {
            let busy = state.busy_by_producer();
            suspects.retain(|it| it.closer(&busy).is_none());
            suspects
        };
        let hanging = match self.look(index, find).await {
            Ok(hanging) => hanging,
            Err(error) => return self.warn("cannot look for writes of no transaction", &error),
        };
        let abort = |Suspect { range, abort, .. }| async move {
            tracing::info!(%range, producer = %abort.producer, "aborting writes of no transaction");
            self.own
                .cluster
                .process
                .metrics
                .hanging_transaction_aborts
                .inc();
            if let Err(error) = markers::send(&self.own, range, &abort).await {
                self.warn("cannot abort writes of no transaction", &error);
            }
        };
        let hanging = futures::stream::iter(hanging);
        hanging.for_each_concurrent(AT_ONCE, abort).await;
    }

    /// Returns the open transactions of `range`, oldest first. A deleted range has none.
    pub(super) async fn open_transactions(
        &self,
        range: RangeId,
    ) -> Result<Vec<Suspect>, WireError> {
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
        let mut suspects = Vec::from_iter(producers.iter().filter_map(|it| {
            Some(Suspect {
                range,
                place: place.clone(),
                first: it.open?.first,
                abort: it.hanging_abort()?,
            })
        }));
        suspects.sort_by_key(|it| it.first);
        Ok(suspects)
    }

    /// Describes what the coordinator knows of `suspect`.
    pub(super) async fn closer_of(
        self: &Arc<Self>,
        suspect: Suspect,
    ) -> Result<Option<TransactionInfo>, WireError> {
        let index = index_of_producer(suspect.abort.producer);
        let find = move |state: &Transactions| {
            let (id, found) = suspect.closer(&state.busy_by_producer())?;
            Some(found.describe(id))
        };
        self.look(index, find).await
    }
}
