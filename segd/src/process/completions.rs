//! Reports finished journal writes to the core in the order in which the core requested them.
//!
//! A write that needs no sync (`ack = replicated`) may finish before an older one that does. Its
//! report then waits for the older write.

use crate::process::inbox::Inbox;
use parking_lot::Mutex;
use segd_core::io::{Input, Token};
use std::collections::{BTreeSet, VecDeque};
use tokio::time::Instant;

/// Reorders the journal's completions and sends them to the node loop as `Input::Persisted`.
pub struct Completions {
    /// The node loop's queues, which get the reports.
    inbox: Inbox,
    order: Mutex<WriteOrder>,
}

#[derive(Default)]
struct WriteOrder {
    /// The writes that are not yet reported to the core, oldest first.
    issued: VecDeque<Token>,
    /// The writes in `issued` that have finished.
    done: BTreeSet<Token>,
    /// Since when the first of `issued` has been the first. `None` if there is none.
    waiting_since: Option<Instant>,
}

impl Completions {
    pub fn new(inbox: Inbox) -> Self {
        let order = Mutex::default();
        Completions { inbox, order }
    }

    /// Registers a write. Call this before the write goes to the journal.
    pub fn issue(&self, token: Token) {
        let mut order = self.order.lock();
        order.issued.push_back(token);
        order.waiting_since.get_or_insert_with(Instant::now);
    }

    /// Returns since when writes wait and none was reported. `None` if none waits.
    pub fn waiting_since(&self) -> Option<Instant> {
        self.order.lock().waiting_since
    }

    /// Marks a write as finished, and reports it once all older writes have finished too. One
    /// report with the newest token covers several writes.
    pub fn complete(&self, token: Token) {
        let mut order = self.order.lock();
        if let Some(token) = order.complete(token) {
            order.waiting_since = order.issued.front().map(|_| Instant::now());
            // Send under the lock, so that tokens reach the core in order.
            self.inbox.push(Input::Persisted { token });
        }
    }
}

impl WriteOrder {
    /// Marks `token` as finished. Removes the finished prefix of `issued` and returns its last
    /// token, or `None` if the oldest write is still unfinished.
    fn complete(&mut self, token: Token) -> Option<Token> {
        self.done.insert(token);
        let mut through = None;
        while let Some(first) = self.issued.front()
            && self.done.remove(first)
        {
            through = self.issued.pop_front();
        }
        through
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_completion_waits_for_the_older_ones() {
        let mut order = WriteOrder {
            issued: [Token(1), Token(4), Token(5)].into(),
            ..WriteOrder::default()
        };
        assert_eq!(order.complete(Token(4)), None);
        assert_eq!(order.complete(Token(1)), Some(Token(4)));
        assert_eq!(order.complete(Token(5)), Some(Token(5)));
    }
}
