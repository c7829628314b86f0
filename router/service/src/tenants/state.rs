//! What a router keeps about all principals: their rights, their rates and their memory.

use super::eviction;
use super::issuer::Issuer;
use super::policy_cache::PolicyCache;
use super::pools::Pools;
use crate::process::state::Process;
use futures::future::select;
use seamlog_service::metrics::Registry;
use seamlog_transport::net::IS_SIMULATED;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::oneshot;

pub struct Tenants {
    pub(super) process: Arc<Process>,
    pub(super) pools: Pools,
    pub access: PolicyCache,
    /// `None` if the router takes no tokens.
    pub issuer: Option<Arc<Issuer>>,
}

impl Tenants {
    pub fn new(process: Arc<Process>, issuer: Option<Issuer>, registry: &Registry) -> Self {
        Tenants {
            pools: Pools::new(&process.limits, registry),
            access: PolicyCache::new(&process.limits),
            issuer: issuer.map(Arc::new),
            process,
        }
    }

    /// Disconnects the principals that hold most memory whenever it runs out, until the caller
    /// drops the future. A thread does the work, because a task would wait for its turn behind
    /// thousands of clients' streams.
    pub async fn evict(self: Arc<Self>) {
        let (_running, dropped) = oneshot::channel::<()>();
        if !IS_SIMULATED {
            let runtime = tokio::runtime::Handle::current();
            std::thread::spawn(move || {
                let evictions = eviction::run(&self.process, &self.pools);
                runtime.block_on(select(pin!(evictions), dropped));
            });
        }
        std::future::pending().await
    }
}
