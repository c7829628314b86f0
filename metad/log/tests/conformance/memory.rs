//! Runs the conformance suite against the in-memory log.

use crate::suite::{self, Backend, Recorder};
use metad_log::memory::{MemoryCluster, MemoryLog};
use std::convert::Infallible;
use std::sync::Arc;

suite::conformance_tests!(MemoryCluster::new((0..3).map(suite::name).collect(), 32));

impl Backend for MemoryCluster {
    type Log = MemoryLog;
    type Error = Infallible;

    async fn start(&mut self, at: usize, state: Recorder) -> Result<Arc<MemoryLog>, Infallible> {
        Ok(self.join(at, Box::new(state)))
    }
}
