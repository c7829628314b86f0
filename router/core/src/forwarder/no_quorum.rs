//! Fails batches at once while the range lacks its quorum, so that no primary stores an attempt
//! that it cannot commit, and no connection waits for it.
//!
//! The exception is a client without a producer id, if the router has numbered one of its batches
//! and a primary may have stored it. The client's resend would be a duplicate, so all its batches
//! wait, in order and until their deadlines.

use super::{ClientStream, Context, RangeForwarder};
use seamlog_wire::{ErrorCode, WireError};
use std::collections::BTreeSet;

impl RangeForwarder {
    /// Returns true while the head can neither commit nor be replaced.
    pub fn lacks_quorum(&self) -> bool {
        self.lacks_quorum
    }

    /// Returns true if a batch of `client` would fail now for the lack of a quorum.
    pub(super) fn refuses_for_quorum(&self, client: ClientStream) -> bool {
        self.lacks_quorum && !self.clients_in_doubt().any(|it| it == client)
    }

    fn clients_in_doubt(&self) -> impl Iterator<Item = ClientStream> {
        let numbered = self.numbering.unanswered(&self.inflight);
        let in_doubt = numbered.filter(|it| it.may_exist || it.sent_on.is_some());
        in_doubt.map(|it| it.append.client)
    }

    /// Finds out whether the head lacks its quorum, and then fails the batches that need not wait.
    pub(super) fn review_quorum(&mut self, cx: &mut Context<'_>) {
        let answers = |node| !cx.chains.away.contains(&node);
        self.lacks_quorum = self
            .head
            .is_some_and(|head| cx.chains.lacks_quorum(head, &answers));
        if !self.lacks_quorum {
            return;
        }
        let waiting = BTreeSet::from_iter(self.clients_in_doubt());
        let failing = self.inflight.iter().filter(|(_, batch)| {
            let would_double = batch.sent_on.is_some() && batch.append.producer.is_none();
            !would_double && !waiting.contains(&batch.append.client)
        });
        for id in Vec::from_iter(failing.map(|(id, _)| id)) {
            self.stop_waiting_for(id);
            let error = self.count_no_quorum(cx);
            self.fail_batch(cx, id, error);
        }
    }

    /// Counts a batch that fails for the lack of a quorum, and returns its error.
    pub(super) fn count_no_quorum(&mut self, cx: &Context<'_>) -> WireError {
        self.counters.no_quorum += 1;
        let head = cx
            .chains
            .describe(self.head.expect("only a head lacks a quorum"));
        let detail =
            format!("the range lacks its quorum: {head}; bring a node back, and see `seam status`");
        WireError::retry(ErrorCode::Unavailable, detail)
    }
}
