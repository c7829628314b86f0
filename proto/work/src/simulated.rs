//! Runs loops as tasks, for simulations. Each turn and each blocking call first sleeps for a
//! simulated disk latency, so work piles up as it does behind a busy thread.

use crate::{Next, Panicked, Work};
use parking_lot::Mutex;
use std::cell::{Cell, RefCell};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

thread_local! {
    static LATENCY: RefCell<Box<dyn FnMut() -> Duration>> =
        RefCell::new(Box::new(|| Duration::ZERO));
    static IS_CRASHING: Cell<bool> = const { Cell::new(false) };
}

/// Wakes a waiting loop. Clones share the bell.
#[derive(Clone, Default)]
pub struct Bell(Arc<tokio::sync::Notify>);

impl Bell {
    /// Ends the loop's current or next wait. Several rings before a wait count as one.
    pub fn ring(&self) {
        self.0.notify_one();
    }

    async fn wait(&self, until: Option<Instant>) {
        match until {
            None => self.0.notified().await,
            Some(until) => drop(tokio::time::timeout_at(until.into(), self.0.notified()).await),
        }
    }
}

/// Sets the function that draws the latency of each turn and blocking call on this thread. Until
/// then the latency is zero.
pub fn set_latency(draw: impl FnMut() -> Duration + 'static) {
    LATENCY.with_borrow_mut(|latency| *latency = Box::new(draw));
}

/// Runs `crash`, which drops the tasks of a simulated process. Meanwhile [`Worker::join`] does
/// nothing, so the process's loops get no final turns, as after a kill.
pub fn crash<T>(crash: impl FnOnce() -> T) -> T {
    IS_CRASHING.set(true);
    let done = crash();
    IS_CRASHING.set(false);
    done
}

async fn busy() {
    let latency = LATENCY.with_borrow_mut(|draw| draw());
    if !latency.is_zero() {
        tokio::time::sleep(latency).await;
    }
}

/// Holds a loop between its turns; `None` during a turn and after the end.
type Shared = Arc<Mutex<Option<Box<dyn Work>>>>;

/// The handle of a running loop. Dropping the handle does not stop the loop.
pub struct Worker {
    work: Shared,
}

/// One turn; `End` if the loop has ended.
fn turn(work: &Shared) -> Next {
    // Take the loop out, so that a panic drops it.
    let Some(mut taken) = work.lock().take() else {
        return Next::End;
    };
    let next = taken.turn();
    if next != Next::End {
        *work.lock() = Some(taken);
    }
    next
}

impl Worker {
    /// Starts a loop that `bell` wakes; its first turn needs no ring. Ignores the name and never
    /// returns `Err`. Panics outside a tokio runtime.
    pub fn start(_name: &str, bell: Bell, work: impl Work) -> io::Result<Worker> {
        let work: Shared = Arc::new(Mutex::new(Some(Box::new(work))));
        let running = Arc::clone(&work);
        tokio::spawn(async move {
            loop {
                busy().await;
                match turn(&running) {
                    Next::Again => {}
                    Next::Wait(until) => bell.wait(until).await,
                    Next::End => return,
                }
            }
        });
        Ok(Worker { work })
    }

    /// Runs the loop's remaining turns on the caller's stack, without latency. The caller must
    /// first tell the loop to end: this panics if a turn asks to wait. Returns at once inside
    /// [`crash`], or if the loop itself calls this. Never returns `Err`.
    pub fn join(self) -> Result<(), Panicked> {
        if IS_CRASHING.get() {
            return Ok(());
        }
        loop {
            match turn(&self.work) {
                Next::Again => {}
                Next::Wait(_) => panic!("joined a loop that was not told to end"),
                Next::End => return Ok(()),
            }
        }
    }
}

/// Runs `call` as a task, after a simulated disk latency.
pub fn blocking<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(async move {
        busy().await;
        call()
    })
}
