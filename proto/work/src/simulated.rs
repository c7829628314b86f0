//! Runs loops as tasks, for simulations. The simulator may delay each turn (iteration) and blocking
//! call, so that work piles up as it does behind a busy thread.

use crate::tasks::Call;
use crate::{Next, Panicked, Work};
use parking_lot::Mutex;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io;
use std::sync::Arc;
use std::time::Instant;
use tokio::task::JoinHandle;

/// The time that a piece of work takes, as a future to await; `None` for no time.
pub type Delay = Option<std::pin::Pin<Box<dyn Future<Output = ()> + Send>>>;

thread_local! {
    static DELAY: RefCell<Box<dyn FnMut(bool) -> Delay>> = RefCell::new(Box::new(|_| None));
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

/// Sets the function that delays each turn and blocking call on this thread. Its argument is true
/// for blocking calls and for turns after [`Next::Sync`].
pub fn set_delay(draw: impl FnMut(bool) -> Delay + 'static) {
    DELAY.set(Box::new(draw));
}

/// Runs `crash`, which drops the tasks of a simulated process. Meanwhile [`Worker::join`] does
/// nothing, so the process's loops get no final turns, as after a kill.
pub fn crash<T>(crash: impl FnOnce() -> T) -> T {
    IS_CRASHING.set(true);
    let done = crash();
    IS_CRASHING.set(false);
    done
}

async fn busy(blocks: bool) {
    if let Some(delay) = DELAY.with_borrow_mut(|draw| draw(blocks)) {
        delay.await;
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
            let mut next = Next::Again;
            loop {
                busy(next == Next::Sync).await;
                next = turn(&running);
                match next {
                    Next::Again | Next::Sync => {}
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
                Next::Again | Next::Sync => {}
                Next::Wait(_) => panic!("joined a loop that was not told to end"),
                Next::End => return Ok(()),
            }
        }
    }
}

/// Runs `call` as a task, after a simulated disk latency.
pub(crate) fn start_blocking(call: Call) -> JoinHandle<Box<dyn Any + Send>> {
    tokio::spawn(async move {
        busy(true).await;
        call()
    })
}
