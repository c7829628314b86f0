//! Tests a new journal that gets entries faster than it creates files.

use super::engine::open;
use crate::pool::SpareFileLoop;
use crate::queue::Queue;
use crate::sim::SimDisk;
use crate::write_loop::WriteLoop;
use crate::{CompleteWhen, JournalConfig};
use seamlog_work::{Next, Work};
use std::sync::Arc;

/// Regression: the writer ran out of files, and completed nothing for a second while it made one.
/// metad took that for a hung disk.
#[test]
fn a_fast_writer_keeps_step_with_the_zeroes_of_its_next_file() {
    let config = JournalConfig {
        file_bytes: 4 << 20,
        max_entry_bytes: 1 << 20,
        max_group_bytes: 512 << 10,
        ..JournalConfig::new("unused")
    };
    let (engine, report, _) = open(&SimDisk::new(1), &config).unwrap();
    let pool = engine.writer.ledger.pool.clone();
    let queue = Arc::new(Queue::new(config, report.next_lsn, pool.supplied.clone()));
    let entries = Vec::from_iter((0..100).map(|_| vec![7; 100_000].into()));
    queue
        .push_all(entries, CompleteWhen::Synced, Box::new(drop))
        .unwrap();
    let mut writes = WriteLoop::new(queue.clone(), engine.writer);
    let mut spares = SpareFileLoop::new(pool.clone());
    while queue.bytes() > 0 {
        let queued = queue.bytes();
        let made = pool.counters.lock().stats.files_made;
        spares.turn();
        if pool.counters.lock().stats.files_made > made {
            spares.turn(); // The loop begins the next file at once.
        }
        while !matches!(writes.turn(), Next::Wait(_)) {}
        assert!(
            queue.bytes() < queued,
            "each step of zeroes lets the writer go on"
        );
    }
    assert_eq!(pool.counters.lock().stats.journal_file_waits, 0);
}
