//! Collects the errors that producers and consumers get during a run.

/// The number of messages that an [`ErrorLog`] keeps.
const MESSAGES_MAX: usize = 20;

/// Counts all errors and keeps the messages of the first few.
#[derive(Debug, Default)]
pub struct ErrorLog {
    pub count: u64,
    pub messages: Vec<String>,
}

impl ErrorLog {
    /// Counts an error. If its message is kept, it is also logged as a warning.
    pub fn add(&mut self, message: String) {
        self.count += 1;
        if self.messages.len() < MESSAGES_MAX {
            tracing::warn!("{message}");
            self.messages.push(message);
        }
    }

    /// Adds the count of `other`, and as many of its messages as fit. Logs nothing.
    pub fn merge(&mut self, other: ErrorLog) {
        self.count += other.count;
        self.messages.extend(other.messages);
        self.messages.truncate(MESSAGES_MAX);
    }
}
