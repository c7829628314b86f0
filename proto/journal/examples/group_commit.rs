//! Measures the gain of group commit: 1, 4, 16 and 64 threads each append 4 KiB and wait for the
//! sync.
//!
//! `cargo run --release -p seamlog-journal --example group_commit [DIRECTORY] [SECONDS_PER_ROW]`

use std::sync::mpsc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use seamlog_journal::{CompleteWhen, Journal, JournalConfig, JournalError};

const ENTRY_BYTES: usize = 4096;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let argument = |index, default: &str| std::env::args().nth(index).unwrap_or(default.into());
    let dir = argument(1, "group-commit-journal");
    let row = Duration::from_secs_f64(argument(2, "3").parse()?);
    println!("writers  appends/s   p50 us   p99 us  group  sync p50 us  sync p99 us  file waits");
    for writers in [1, 4, 16, 64] {
        let (journal, _) = Journal::open(JournalConfig::new(&dir), |_, _| ())?;
        journal.release(journal.next_lsn());
        while journal.stats().files_ready < 2 {
            std::thread::sleep(Duration::from_millis(10));
        }
        let mut took = run(&journal, writers, row)?;
        took.sort();
        let at = |q: f64| took[((took.len() - 1) as f64 * q) as usize].as_micros();
        let stats = journal.stats();
        println!(
            "{writers:>7}  {:>9.0}  {:>7}  {:>7}  {:>5.1}  {:>11}  {:>11}  {:>10}",
            took.len() as f64 / row.as_secs_f64(),
            at(0.5),
            at(0.99),
            stats.appends as f64 / stats.groups as f64,
            stats.sync_p50.as_micros(),
            stats.sync_p99.as_micros(),
            stats.journal_file_waits,
        );
        journal.shutdown()?;
    }
    Ok(())
}

/// Appends from `writers` threads for the duration `row` and returns the latency of each append.
fn run(journal: &Journal, writers: usize, row: Duration) -> Result<Vec<Duration>, JournalError> {
    let payload = Bytes::from(vec![0x5a; ENTRY_BYTES]);
    let end = Instant::now() + row;
    std::thread::scope(|scope| {
        let writer = || {
            let (sender, done) = mpsc::channel();
            let mut took = Vec::new();
            while Instant::now() < end {
                let started = Instant::now();
                let sender = sender.clone();
                let completion = Box::new(move |outcome| drop(sender.send(outcome)));
                journal.append(payload.clone(), CompleteWhen::Synced, completion)?;
                let lsn = done.recv().expect("every accepted append completes")?;
                took.push(started.elapsed());
                journal.release(lsn);
            }
            Ok(took)
        };
        let threads: Vec<_> = (0..writers).map(|_| scope.spawn(writer)).collect();
        let rows: Result<Vec<_>, JournalError> = threads
            .into_iter()
            .map(|thread| thread.join().expect("a writer does not panic"))
            .collect();
        Ok(rows?.concat())
    })
}
