//! Starts tasks through one type. The compiler builds tokio's whole task machinery several times
//! for each type of future that is spawned, which slows the first build (ADR 18).

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::task::{JoinError, JoinHandle};

/// A future whose type is erased.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A blocking call whose type and result are erased.
pub(crate) type Call = Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>;

/// Erases the type of `future`, for a `JoinSet` or a `TaskTracker`.
pub fn task(future: impl Future<Output = ()> + Send + 'static) -> Task {
    Box::pin(future)
}

/// Like `tokio::spawn`, at the cost of one more allocation.
pub fn spawn(future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    #[inline(never)]
    fn spawn_erased(task: Task) -> JoinHandle<()> {
        tokio::spawn(task)
    }
    spawn_erased(task(future))
}

/// Starts `call` on tokio's blocking pool, or in a simulation as a task after a disk's latency.
pub fn blocking<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Blocking<T> {
    Blocking {
        handle: crate::runtime::start_blocking(Box::new(|| Box::new(call()))),
        result: PhantomData,
    }
}

/// The result of [`blocking`]. It is an error if the call panicked or the runtime has stopped. The
/// call continues if this value is dropped.
pub struct Blocking<T> {
    handle: JoinHandle<Box<dyn Any + Send>>,
    result: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for Blocking<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = ready!(Pin::new(&mut self.handle).poll(context))?;
        Poll::Ready(Ok(*result.downcast().expect("the call returns a T")))
    }
}
