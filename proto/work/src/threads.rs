//! Runs each loop on its own thread.

use crate::tasks::Call;
use crate::{Next, Panicked, Work};
use parking_lot::{Condvar, Mutex};
use std::any::Any;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Instant;
use tokio::task;

/// Wakes a waiting loop. Clones share the bell. The flag says that it rang since the last wait.
#[derive(Clone, Default)]
pub struct Bell(Arc<(Mutex<bool>, Condvar)>);

impl Bell {
    /// Ends the loop's current or next wait. Several rings before a wait count as one.
    pub fn ring(&self) {
        let (rung, changed) = &*self.0;
        if !std::mem::replace(&mut *rung.lock(), true) {
            changed.notify_one();
        }
    }

    fn wait(&self, until: Option<Instant>) {
        let (rung, changed) = &*self.0;
        let mut rung = rung.lock();
        match until {
            None => changed.wait_while(&mut rung, |rung| !*rung),
            Some(until) => _ = changed.wait_while_until(&mut rung, |rung| !*rung, until),
        }
        *rung = false;
    }
}

/// The handle of a running loop. Dropping the handle does not stop the loop.
pub struct Worker {
    thread: JoinHandle<()>,
}

impl Worker {
    /// Starts a loop that `bell` wakes, on a thread called `name`. Its first turn needs no ring.
    /// Fails if no thread can be spawned.
    pub fn start(name: &str, bell: Bell, mut work: impl Work) -> io::Result<Worker> {
        let run = move || {
            loop {
                match work.turn() {
                    Next::Again | Next::Sync => {}
                    Next::Wait(until) => bell.wait(until),
                    Next::End => return,
                }
            }
        };
        Ok(Worker {
            thread: thread::Builder::new().name(name.to_owned()).spawn(run)?,
        })
    }

    /// Waits for the loop's end. The caller must first tell the loop to end. Returns at once if the
    /// loop itself calls this.
    pub fn join(self) -> Result<(), Panicked> {
        if self.thread.thread().id() == thread::current().id() {
            return Ok(());
        }
        self.thread.join().map_err(|_| Panicked)
    }
}

/// Runs `call` on tokio's blocking pool. The call continues if the handle is dropped.
pub(crate) fn start_blocking(call: Call) -> task::JoinHandle<Box<dyn Any + Send>> {
    task::spawn_blocking(call)
}
