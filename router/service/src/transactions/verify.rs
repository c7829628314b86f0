//! Checks that a Kafka client writes only where its open transaction has added a range or a group
//! (KIP-890, part 1; ADR 115).
//!
//! The router first checks its own copy of the transaction log, which needs no append. That copy
//! can lag, so before it refuses a write, the router appends a probe and reads the log up to it.

use super::coordinator::TxnCoordinator;
use crate::session::handle::Session;
use router_core::txn::{Answer, IdState, Transactions, index_of};
use seamlog_wire::WireError;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::policy::Operation;
use seamlog_wire::txn::Instance;
use std::sync::Arc;

/// A transactional write: its producer, its topic, and the index of its range.
pub type TxnWrite<'a> = (Instance, &'a str, u32);

/// The state of a transactional id, against which the router checks the writes of one request.
pub struct VerifiedId(Option<IdState>);

impl VerifiedId {
    /// Returns the number of the open transaction that `write` belongs to.
    pub fn transaction_of(&self, (by, topic, index): TxnWrite<'_>) -> Result<u64, Answer> {
        let known = self.0.as_ref().ok_or(Answer::UnknownProducer)?;
        known.transaction_of(by, topic, index)
    }
}

impl TxnCoordinator {
    /// Returns a state of `id` that allows all `writes`, or else the current state.
    pub async fn verify(
        self: &Arc<Self>,
        client: &Session,
        id: &str,
        writes: &[TxnWrite<'_>],
    ) -> Result<VerifiedId, WireError> {
        self.range_of(client, Operation::Write, id).await?;
        let index = index_of(id);
        let id = id.to_owned();
        let find = move |state: &Transactions| VerifiedId(state.ids().get(&id).cloned());
        let found = self.peek(index, find.clone()).await?;
        if writes.iter().all(|it| found.transaction_of(*it).is_ok()) {
            return Ok(found);
        }
        client.pay_for_call().await;
        self.look(index, find).await
    }

    /// Checks that the open transaction has added `group`, and returns its number for the group's
    /// log. Returns `None` below format level 5, because a router of release 0.3.0 does not know
    /// that field.
    pub async fn verify_offsets(
        self: &Arc<Self>,
        client: &Session,
        id: &str,
        by: Instance,
        group: &str,
    ) -> Result<Result<Option<u64>, Answer>, WireError> {
        let log = seamlog_group::log::topic_of(group);
        let write = (by, log.as_str(), 0);
        let number = self
            .verify(client, id, &[write])
            .await?
            .transaction_of(write);
        let is_named = self.own.cluster.identity.level() >= LEVEL_OF_0_4;
        Ok(number.map(|it| is_named.then_some(it)))
    }
}
