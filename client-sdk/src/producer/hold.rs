//! Keeps a range's records in the producer's buffer until a transaction has added that range.

use super::completion::task_is_gone;
use super::{Producer, ProducerShared};
use crate::SendError;
use std::sync::Arc;

/// Whether a range's task may send its records.
pub(super) enum Gate {
    Open,
    Held,
    /// The queued records and all later ones fail with this error.
    Failed(SendError),
}

/// Holds one range back. Dropping it without [`Hold::end`] fails the range.
pub(crate) struct Hold {
    shared: Arc<ProducerShared>,
    range: u32,
    /// What the gate becomes at the drop.
    next: Option<Gate>,
}

impl Producer {
    /// Holds the range with this index back. It still accepts records.
    pub(crate) fn hold(&self, range: u32) -> Hold {
        let gate = &mut self.shared.inboxes[range as usize].queue.lock().gate;
        if matches!(gate, Gate::Open) {
            *gate = Gate::Held;
        }
        Hold {
            shared: Arc::clone(&self.shared),
            range,
            next: None,
        }
    }
}

impl Hold {
    /// Returns the topic, and the index of the range.
    pub fn range(&self) -> (String, u32) {
        (self.shared.settings.topic.clone(), self.range)
    }

    /// Lets the records go, or fails them.
    pub fn end(mut self, result: Result<(), SendError>) {
        self.next = Some(result.map_or_else(Gate::Failed, |()| Gate::Open));
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let inbox = &self.shared.inboxes[self.range as usize];
        let mut queue = inbox.queue.lock();
        if matches!(queue.gate, Gate::Held) {
            queue.gate = self
                .next
                .take()
                .unwrap_or_else(|| Gate::Failed(task_is_gone()));
        }
        inbox.wake.notify_one();
    }
}
