//! Tests of the journal with its threads, through its public interface.

#![allow(clippy::unwrap_used)]

mod conformance;
mod failure;
mod trash;

use seamlog_journal::{CompleteWhen, Disk, Journal, JournalConfig, JournalError, Lsn, OpenReport};
use std::sync::{Arc, mpsc};

/// Returns settings with 64 KiB files.
fn small() -> JournalConfig {
    JournalConfig {
        file_bytes: 64 << 10,
        max_entry_bytes: 32 << 10,
        queue_bytes: 1 << 20,
        fill_pause: std::time::Duration::ZERO,
        ..JournalConfig::new("unused")
    }
}

fn open(disk: Arc<dyn Disk>) -> (Journal, OpenReport) {
    Journal::open_on(disk, small(), |_, _| ()).unwrap()
}

/// Appends an entry and waits for its completion.
fn write(journal: &Journal, entry: Vec<u8>, durability: CompleteWhen) -> Result<Lsn, JournalError> {
    let (sender, outcome) = mpsc::channel();
    let done = Box::new(move |outcome| sender.send(outcome).unwrap());
    journal.append(entry, durability, done)?;
    outcome.recv().unwrap()
}

#[track_caller]
fn until(mut holds: impl FnMut() -> bool) {
    let began = std::time::Instant::now();
    while !holds() {
        assert!(began.elapsed().as_secs() < 50, "timed out");
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
}
