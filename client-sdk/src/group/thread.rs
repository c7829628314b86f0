//! The thread on which all group members of a process talk to their routers.
//!
//! The application's runtime cannot do that: a handler may block it for longer than the session
//! timeout, and it ends with `main`, before a dropped member has left.

use crate::{Client, Error};
use seamlog_transport::net::IS_SIMULATED;
use std::sync::LazyLock;
use tokio::runtime::{Builder, Handle};
use tokio::task::JoinHandle;

/// Starts with the first member, and sleeps while there is none.
static RUNTIME: LazyLock<Handle> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime can start");
    let handle = runtime.handle().clone();
    let thread = std::thread::Builder::new().name("seam-groups".into());
    let started = thread.spawn(move || runtime.block_on(std::future::pending::<()>()));
    started.expect("a thread can start");
    handle
});

/// Runs `task` on the thread. A simulation has only the current one.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    runtime().spawn(task)
}

fn runtime() -> Handle {
    if IS_SIMULATED {
        Handle::current()
    } else {
        RUNTIME.clone()
    }
}

/// Returns a client with the settings of `client`, whose connections live on the thread.
pub fn client_for(client: &Client, default_ping_ms: u64) -> Result<Client, Error> {
    let mut config = client.config().clone();
    let ping_ms = *config.router_ping_ms.get_or_insert(default_ping_ms);
    let mut clients = client.inner.for_members.lock();
    if let Some(made) = clients.get(&ping_ms) {
        return Ok(made.clone());
    }
    let cluster = client.inner.cluster.clone();
    let runtime = runtime();
    let _entered = runtime.enter();
    Ok(clients
        .entry(ping_ms)
        .or_insert(Client::new_in(cluster, config)?)
        .clone())
}
