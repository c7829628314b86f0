//! Runs the conformance suite against the in-memory log.

use metad_log::memory::{MemoryCluster, MemoryLog};
use metad_rig::suite::{self, Backend, Recorder};
use std::convert::Infallible;
use std::sync::Arc;

metad_rig::conformance_tests!(InMemory::new());

struct InMemory(MemoryCluster);

impl InMemory {
    fn new() -> Self {
        InMemory(MemoryCluster::new((0..3).map(suite::name).collect(), 32))
    }
}

impl Backend for InMemory {
    type Log = MemoryLog;
    type Error = Infallible;

    async fn start(&mut self, at: usize, state: Recorder) -> Result<Arc<MemoryLog>, Infallible> {
        Ok(self.0.join(at, Box::new(state)))
    }
}
