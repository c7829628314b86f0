//! After a disk error the journal stays failed, fails every waiting append, and loses no entry that
//! it reported as durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc;

use crate::{small, write};
use seamlog_journal::sim::{Fault, SimDisk};
use seamlog_journal::{CompleteWhen, Disk, Journal, JournalError, Lsn};

fn open(disk: &SimDisk) -> Journal {
    crate::open(Arc::new(disk.clone())).0
}

fn is_failed(outcome: &Result<Lsn, JournalError>) -> bool {
    matches!(outcome, Err(JournalError::Failed { .. }))
}

#[test]
fn one_failed_sync_fails_every_append_for_ever() {
    for fault in [Fault::Eio, Fault::NoSpace, Fault::Crash] {
        let disk = SimDisk::new(1);
        let journal = open(&disk);
        let (sender, failures) = mpsc::channel();
        journal.on_failure(move |error| sender.send(error.clone()).unwrap());
        // Block the writer thread and queue more appends behind it.
        let (gate, wait) = mpsc::channel::<()>();
        let (entered, is_held) = mpsc::channel::<()>();
        let hold = Box::new(move |_| {
            entered.send(()).unwrap();
            wait.recv().unwrap();
        });
        journal
            .append(vec![0], CompleteWhen::Written, hold)
            .unwrap();
        is_held.recv().unwrap();
        let (sender, outcomes) = mpsc::channel();
        for n in 2..=20u64 {
            let sender = sender.clone();
            let durability = if n % 2 == 0 {
                CompleteWhen::Written
            } else {
                CompleteWhen::Synced
            };
            let done = Box::new(move |outcome| sender.send((n, outcome)).unwrap());
            assert_eq!(
                journal.append(vec![n as u8; 100], durability, done),
                Ok(Lsn(n))
            );
        }
        drop(sender);
        // Once the spares are ready, the next disk operation is the writer's.
        while journal.stats().files_ready < 2 {
            std::thread::yield_now();
        }
        disk.fault_after(0, fault);
        gate.send(()).unwrap();
        let (order, outcomes): (Vec<_>, Vec<_>) = outcomes.iter().unzip();
        assert_eq!(order, Vec::from_iter(2..=20), "all complete, in order");
        assert!(outcomes.iter().all(is_failed), "{outcomes:?}");
        assert!(is_failed(&Err(failures.recv().unwrap())));
        assert!(failures.recv().is_err(), "the listener is called once");
        // The disk works again, but the journal stays failed.
        let later = journal.append(vec![1], CompleteWhen::Written, Box::new(|_| unreachable!()));
        assert!(is_failed(&later), "{later:?}");
        assert!(journal.failed().is_some() && journal.shutdown().is_err());
    }
}

#[test]
fn a_panicking_completion_fails_the_journal_rather_than_hang_it() {
    let journal = open(&SimDisk::new(1));
    let done = Box::new(|_| panic!("a bug in the owner"));
    journal.append(vec![0], CompleteWhen::Synced, done).unwrap();
    while journal.failed().is_none() {
        std::thread::yield_now();
    }
    assert!(journal.shutdown().is_err());
}

#[test]
fn the_last_handle_may_be_dropped_by_a_completion() {
    let disk = SimDisk::new(1);
    let journal = open(&disk);
    let (sender, done) = mpsc::channel();
    let last = journal.clone();
    let completion = Box::new(move |outcome: Result<Lsn, JournalError>| {
        drop(last);
        sender.send(outcome).unwrap();
    });
    journal
        .append(vec![1], CompleteWhen::Synced, completion)
        .unwrap();
    drop(journal);
    assert_eq!(done.recv().unwrap(), Ok(Lsn(1)));
}

#[test]
fn a_writer_without_a_file_waits_for_room_or_a_release() {
    let disk = SimDisk::new(1);
    disk.set_capacity(2 * (64 << 10) + 1000);
    let mut config = small();
    config.max_files = 3;
    let (journal, _) = Journal::open_on(Arc::new(disk.clone()), config, |_, _| ()).unwrap();
    // A file holds three of these entries.
    let stops_after = |last: u64| {
        while journal.synced_through().0 < last || !journal.usage().waits_for_file {
            assert_eq!(journal.failed(), None);
            if journal.queued_bytes() == 0 {
                journal
                    .append(vec![1; 20_000], CompleteWhen::Written, Box::new(drop))
                    .unwrap();
            }
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        assert_eq!(journal.synced_through(), Lsn(last));
    };
    stops_after(6);
    disk.set_capacity(u64::MAX);
    stops_after(9);
    journal.release(Lsn(4));
    stops_after(12);
    assert_eq!(disk.journal_files().len(), 3);
    assert!(journal.shutdown().is_err(), "one entry has no room");
}

/// Four threads append until a power cut, repeatedly. All completed entries must survive.
#[test]
fn completed_entries_survive_power_cuts_under_load() {
    for seed in 0..60u64 {
        let disk = SimDisk::new(seed);
        let mut released = 1;
        for round in 0..4u64 {
            let mut next = 0;
            let (journal, report) =
                Journal::open_on(Arc::new(disk.clone()), small(), |lsn, bytes| {
                    assert!(next == 0 || lsn.0 == next, "dense");
                    next = lsn.0 + 1;
                    assert!(bytes.iter().all(|byte| *byte == bytes[0]));
                })
                .unwrap();
            assert!(report.first_lsn.0 <= released, "seed {seed} round {round}");
            let durable = Arc::new(AtomicU64::new(report.next_lsn.0 - 1));
            disk.fault_after(20 + (seed * 31 + round * 17) % 200, Fault::Crash);
            std::thread::scope(|scope| {
                for writer in 0..4u8 {
                    let journal = &journal;
                    let durable = durable.clone();
                    scope.spawn(move || {
                        loop {
                            let bytes = vec![writer + 1; 700 * (usize::from(writer) + 1)];
                            match write(journal, bytes, CompleteWhen::Synced) {
                                Ok(lsn) => durable.fetch_max(lsn.0, SeqCst),
                                Err(JournalError::Failed { .. }) => return,
                                Err(other) => panic!("{other}"),
                            };
                            let low = durable.load(SeqCst).saturating_sub(30);
                            journal.release(Lsn(low));
                        }
                    });
                }
            });
            drop(journal);
            released = durable.load(SeqCst).saturating_sub(30).max(released);
            disk.power_cut();
            let (journal, report) = crate::open(Arc::new(disk.clone()));
            assert!(
                report.next_lsn.0 > durable.load(SeqCst),
                "seed {seed} round {round}: {report:?}"
            );
            drop(journal);
            assert!(disk.list().unwrap().len() < 20);
        }
    }
}
