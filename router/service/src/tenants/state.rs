//! What a router keeps about all principals: their rights, their rates and their memory.

use super::eviction::{self, Evictions};
use super::policy_cache::PolicyCache;
use super::pools::Pools;
use crate::process::state::Process;
use seam_service::metrics::Registry;
use std::sync::Arc;

pub struct Tenants {
    pub(super) process: Arc<Process>,
    pub(super) pools: Pools,
    pub(super) evictions: Evictions,
    pub access: PolicyCache,
}

impl Tenants {
    pub fn new(process: Arc<Process>, registry: &Registry) -> Self {
        Tenants {
            pools: Pools::new(&process.limits, registry),
            evictions: Evictions::default(),
            access: PolicyCache::new(&process.limits),
            process,
        }
    }

    /// Evicts principals whenever memory runs out. Never returns.
    pub async fn evict(self: Arc<Self>) {
        eviction::run(&self.process, &self.pools, &self.evictions).await;
    }
}
