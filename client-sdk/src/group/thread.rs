//! The thread on which all group members of a process read and write their groups' logs.
//!
//! The application's runtime cannot do that: a handler may block it for longer than the session
//! timeout, and it ends with `main`, before a dropped member has left.

use crate::{Client, Error};
use std::sync::LazyLock;
use tokio::runtime::{Builder, Handle};

/// Starts with the first member, and sleeps while there is none.
pub static RUNTIME: LazyLock<Handle> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime can start");
    let handle = runtime.handle().clone();
    let thread = std::thread::Builder::new().name("seam-groups".into());
    let started = thread.spawn(move || runtime.block_on(std::future::pending::<()>()));
    started.expect("a thread can start");
    handle
});

/// Returns a client with the settings of `client`, whose connections live on [`RUNTIME`].
pub fn client_for(client: &Client, default_ping_ms: u64) -> Result<Client, Error> {
    let mut config = client.config().clone();
    let ping_ms = *config.router_ping_ms.get_or_insert(default_ping_ms);
    let mut clients = client.inner.for_members.lock();
    if let Some(made) = clients.get(&ping_ms) {
        return Ok(made.clone());
    }
    let cluster = client.inner.cluster.clone();
    let _entered = RUNTIME.enter();
    Ok(clients
        .entry(ping_ms)
        .or_insert(Client::new_in(cluster, config)?)
        .clone())
}
