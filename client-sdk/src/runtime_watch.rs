//! Notices that a tokio runtime has shut down, and with it the tasks and timers that ran there.

use tokio::task::JoinHandle;

/// Holds a task that only the end of its runtime ends.
pub(crate) struct RuntimeWatch(JoinHandle<()>);

impl RuntimeWatch {
    /// Watches the current runtime.
    pub fn start() -> Self {
        RuntimeWatch(seamlog_work::spawn(std::future::pending()))
    }

    pub fn has_shut_down(&self) -> bool {
        self.0.is_finished()
    }
}

impl Drop for RuntimeWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}
