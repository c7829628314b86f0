//! Runs blocking work beside async tasks: loops that block on a disk or need finer timers than
//! tokio's, and single blocking calls. It also [spawns](spawn) the async tasks.
//!
//! In production each loop has its own thread. With the feature `simulated` each loop is a task on
//! the current runtime, so a whole process runs repeatably on one thread and a simulated clock. The
//! loop's code is the same in both: it does one turn (iteration) and says when it needs the next.

#[cfg(feature = "background")]
mod background;
#[cfg(feature = "simulated")]
pub mod simulated;
mod tasks;
#[cfg(not(feature = "simulated"))]
mod threads;

#[cfg(feature = "simulated")]
use simulated as runtime;
#[cfg(not(feature = "simulated"))]
use threads as runtime;

#[cfg(feature = "background")]
pub use background::{BackgroundRuntime, Runtimes};
pub use runtime::{Bell, Worker};
pub use tasks::{Blocking, Task, blocking, spawn, task};

use std::time::Instant;

/// When a loop needs its next turn (iteration).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// At once: there is more to do.
    Again,
    /// At once, and that turn will wait for a disk sync. A simulation lets time pass first.
    Sync,
    /// When the loop's [`Bell`] rings, or at the deadline if there is one.
    Wait(Option<Instant>),
    /// Never: the loop has finished and is dropped.
    End,
}

/// The body and state of a loop. It is dropped when the loop ends or panics, so its `Drop` can
/// notify waiters.
pub trait Work: Send + 'static {
    /// Does a bounded amount of work. It may block on a disk, but on nothing else.
    fn turn(&mut self) -> Next;
}

/// The error of joining a loop that panicked. The panic hook has already printed the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Panicked;

#[cfg(test)]
mod tests;
