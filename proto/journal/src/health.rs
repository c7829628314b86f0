//! The journal's permanent failure flag, and the listeners that wait for it.

use std::sync::OnceLock;

use crate::JournalError;
use parking_lot::Mutex;

type Listener = Box<dyn FnOnce(&JournalError) + Send>;

/// Shared by the handle and both threads. A failure is permanent.
#[derive(Default)]
pub(crate) struct FailureFlag {
    /// The first failure; unset while the journal works.
    failure: OnceLock<JournalError>,
    /// The callbacks that wait for the failure. Empty once they were called.
    listeners: Mutex<Vec<Listener>>,
}

impl FailureFlag {
    pub fn failure(&self) -> Option<JournalError> {
        self.failure.get().cloned()
    }

    pub fn is_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Marks the journal as failed and calls each listener once. Returns the first failure's error.
    pub fn fail(&self, reason: String) -> JournalError {
        let error = self.failure.get_or_init(|| {
            tracing::error!(%reason, "journal failed");
            let reason = reason.into();
            JournalError::Failed { reason }
        });
        let listeners = std::mem::take(&mut *self.listeners.lock());
        for listener in listeners {
            listener(error);
        }
        error.clone()
    }

    /// Calls `listener` on failure, or now if that has already happened.
    pub fn on_failure(&self, listener: Listener) {
        let mut listeners = self.listeners.lock();
        match self.failure() {
            Some(error) => {
                drop(listeners);
                listener(&error);
            }
            None => listeners.push(listener),
        }
    }
}
