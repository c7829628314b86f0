//! Tests the `Disk` contract and the journal on both a real and a simulated directory.

use std::io::{ErrorKind, IoSlice};
use std::sync::Arc;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::{open, small, write};
use bytes::Bytes;
use seamlog_journal::sim::SimDisk;
use seamlog_journal::{
    CompleteWhen, Disk, Journal, JournalConfig, JournalError, Lsn, OpenError, RealDisk,
};

fn error_kind<T>(outcome: std::io::Result<T>) -> ErrorKind {
    outcome.err().unwrap().kind()
}

/// Runs `suite` on both disks; `suite` gets a way to open the same directory again.
fn on_both(suite: impl Fn(&dyn Fn() -> Arc<dyn Disk>)) {
    let sim = SimDisk::new(7);
    suite(&|| Arc::new(sim.clone()));
    let dir = tempfile::tempdir().unwrap();
    suite(&|| Arc::new(RealDisk::open(&dir.path().join("journal")).unwrap()));
}

#[test]
fn a_disk_keeps_its_contract() {
    on_both(|disk| {
        let disk = disk();
        assert!(disk.list().unwrap().is_empty());
        let file = disk.create("one").unwrap();
        assert_eq!(error_kind(disk.create("one")), ErrorKind::AlreadyExists);
        assert_eq!(error_kind(disk.open("two")), ErrorKind::NotFound);
        assert_eq!(error_kind(disk.remove("two")), ErrorKind::NotFound);
        assert_eq!(file.bytes().unwrap(), 0);

        let pieces = ["", "ab", "", "cdef", ""].map(str::as_bytes);
        file.write_all_at(&mut pieces.map(IoSlice::new), 1000)
            .unwrap();
        assert_eq!(file.bytes().unwrap(), 1006);
        let mut read = [9; 8];
        // Another handle sees the write before any sync.
        let other = disk.open("one").unwrap();
        other.read_exact_at(&mut read, 998).unwrap();
        assert_eq!(&read, b"\0\0abcdef", "a gap reads as zeroes");
        let past_end = file.read_exact_at(&mut read, 999);
        assert_eq!(error_kind(past_end), ErrorKind::UnexpectedEof);

        // Write more pieces than one system call takes.
        let many: Vec<[u8; 3]> = (0..5000u32).map(|n| [n as u8, (n >> 8) as u8, 7]).collect();
        let mut slices: Vec<IoSlice<'_>> = many.iter().map(|piece| IoSlice::new(piece)).collect();
        file.write_all_at(&mut slices, 0).unwrap();
        let mut read = vec![0; 15_000];
        file.read_exact_at(&mut read, 0).unwrap();
        assert_eq!(read, many.concat());

        // Blocks replace cached bytes for every handle, also where they cannot bypass the cache.
        for offset in [4096, 100] {
            let pieces: [&[u8]; 2] = [&[1; 5], &read[..8187]];
            file.write_blocks_at(&mut pieces.map(IoSlice::new), offset)
                .unwrap();
            let mut blocks = vec![0; 8192];
            other.read_exact_at(&mut blocks, offset).unwrap();
            assert_eq!(blocks, pieces.concat());
        }

        file.sync_data().unwrap();
        disk.sync_dir().unwrap();
        assert_eq!(disk.list().unwrap(), ["one"]);
        disk.remove("one").unwrap();
        assert!(disk.list().unwrap().is_empty());
        file.read_exact_at(&mut read, 0).unwrap();
    });
}

#[test]
fn a_file_knows_its_names_and_handles_and_can_be_truncated() {
    on_both(|disk| {
        let disk = disk();
        let file = disk.create("one").unwrap();
        file.write_all_at(&mut [IoSlice::new(b"abcdef")], 0)
            .unwrap();
        let other = disk.open("one").unwrap();
        assert!(file.is_open_elsewhere().unwrap());
        file.truncate(2).unwrap();
        assert_eq!(other.bytes().unwrap(), 2);
        assert_eq!(disk.stamp("one").unwrap(), file.stamp().unwrap());
        assert_eq!(file.stamp().unwrap().links, 1);
        disk.remove("one").unwrap();
        assert_eq!(file.stamp().unwrap().links, 0);
        assert!(file.is_open_elsewhere().unwrap());
        drop(other);
        crate::until(|| !file.is_open_elsewhere().unwrap());
    });
}

#[test]
fn a_sim_disk_forgets_what_was_not_synced() {
    let mut kept = [0; 2];
    for seed in 0..64 {
        let disk = SimDisk::new(seed);
        let file = disk.create("named").unwrap();
        file.write_all_at(&mut [IoSlice::new(&[1; 1024])], 0)
            .unwrap();
        file.sync_data().unwrap();
        disk.sync_dir().unwrap();
        file.write_all_at(&mut [IoSlice::new(&[2; 1024])], 512)
            .unwrap();
        disk.create("unnamed").unwrap();
        disk.power_cut();
        assert!(file.sync_data().is_err(), "old handles fail");
        let contents = disk.contents("named").unwrap();
        assert_eq!(contents[..512], [1; 512], "a synced sector stays");
        assert!(contents[512..1024] == [1; 512] || contents[512..1024] == [2; 512]);
        kept[0] += usize::from(contents[512] == 2);
        kept[1] += usize::from(disk.contents("unnamed").is_some());
    }
    assert!(
        kept.iter().all(|kept| (1..64).contains(kept)),
        "some seeds keep unsynced changes and some lose them: {kept:?}"
    );
}

#[test]
fn entries_complete_in_order_and_come_back() {
    on_both(|disk| {
        let (journal, report) = Journal::open_on(disk(), small(), |_, _| unreachable!()).unwrap();
        assert_eq!(
            (report.entries, report.first_lsn, report.next_lsn),
            (0, Lsn(1), Lsn(1))
        );
        let (sender, receiver) = mpsc::channel();
        for n in 0..500u64 {
            let pieces = vec![
                Bytes::from(n.to_le_bytes().to_vec()),
                Bytes::from(vec![n as u8; (n as usize * 37) % 3000]),
            ];
            let durability = if n % 3 == 0 {
                CompleteWhen::Written
            } else {
                CompleteWhen::Synced
            };
            loop {
                let sender = sender.clone();
                let done = Box::new(move |outcome| sender.send(outcome).unwrap());
                match journal.append(pieces.clone(), durability, done) {
                    Ok(lsn) => break assert_eq!(lsn, Lsn(n + 1)),
                    Err(JournalError::Overloaded { .. }) => std::thread::yield_now(),
                    Err(other) => panic!("{other}"),
                }
            }
        }
        drop(sender);
        let done: Vec<Lsn> = receiver.iter().map(|outcome| outcome.unwrap()).collect();
        assert_eq!(done.len(), 500);
        for is_written in [true, false] {
            let class: Vec<&Lsn> = done
                .iter()
                .filter(|lsn| (lsn.0 % 3 == 1) == is_written)
                .collect();
            assert!(class.is_sorted(), "each durability completes in order");
        }
        let stats = journal.stats();
        assert_eq!(stats.appends, 500);
        assert!(
            stats.groups < 500 && stats.max_group > 1,
            "grouped: {stats:?}"
        );
        journal.shutdown().unwrap();
        assert_eq!(journal.synced_through(), Lsn(500));
        let late = journal.append(vec![1], CompleteWhen::Synced, Box::new(|_| unreachable!()));
        assert_eq!(late, Err(JournalError::Closed));
        drop(journal);

        let mut entries = Vec::new();
        Journal::open_on(disk(), small(), |lsn, bytes| entries.push((lsn, bytes))).unwrap();
        assert_eq!(entries.len(), 500);
        for (n, (lsn, bytes)) in (0u64..).zip(&entries) {
            assert_eq!((*lsn, &bytes[..8]), (Lsn(n + 1), &n.to_le_bytes()[..]));
            assert_eq!(bytes.len(), 8 + (n as usize * 37) % 3000);
            assert!(bytes[8..].iter().all(|byte| *byte == n as u8));
        }
    });
}

#[test]
fn releasing_recycles_files_and_numbering_continues() {
    on_both(|disk| {
        let disk = disk();
        let (journal, _) = open(disk.clone());
        for n in 1..=200u64 {
            let written = write(&journal, vec![n as u8; 20_000], CompleteWhen::Synced);
            assert_eq!(written, Ok(Lsn(n)));
            journal.release(Lsn(n));
        }
        assert!(journal.stats().pinned_bytes <= 2 * (64 << 10));
        journal.release(Lsn(201));
        // Wait for the spare-file thread.
        let until = Instant::now() + Duration::from_secs(20);
        while disk.list().unwrap().len() > small().keep_files + 3 {
            assert!(Instant::now() < until, "left: {:?}", disk.list());
            std::thread::sleep(Duration::from_millis(1));
        }
        journal.shutdown().unwrap();
        drop(journal);
        let (journal, report) = open(disk);
        assert_eq!(report.next_lsn, Lsn(201));
        journal.release(Lsn(201));
        assert_eq!(journal.stats().pinned_bytes, 0);
        assert_eq!(write(&journal, vec![], CompleteWhen::Written), Ok(Lsn(201)));
    });
}

#[test]
fn limits_are_errors_with_a_remedy() {
    let disk = Arc::new(SimDisk::new(1));
    let config = JournalConfig {
        queue_bytes: 40 << 10,
        ..small()
    };
    let (journal, _) = Journal::open_on(disk, config, |_, _| unreachable!()).unwrap();
    let append = |bytes| journal.append(vec![0; bytes], CompleteWhen::Synced, Box::new(drop));
    let too_large = append((32 << 10) + 1);
    assert!(matches!(too_large, Err(JournalError::TooLarge { .. })));
    // A completion that does not return holds the writer thread, so the queue must fill.
    let (open, gate) = mpsc::channel::<()>();
    let block = Box::new(move |_| gate.recv().unwrap());
    journal
        .append(vec![0], CompleteWhen::Written, block)
        .unwrap();
    let refused = (0..100).find_map(|_| append(1000).err());
    assert!(matches!(refused, Some(JournalError::Overloaded { .. })));
    assert_eq!(journal.stats().overloaded, 1);
    open.send(()).unwrap();
    journal.shutdown().unwrap();

    let bad = JournalConfig {
        max_entry_bytes: 64 << 10,
        ..small()
    };
    let bad = Journal::open_on(Arc::new(SimDisk::new(1)), bad, |_, _| ());
    assert!(matches!(bad, Err(OpenError::Settings { .. })));
}

#[test]
fn an_open_journal_locks_its_directory() {
    let dir = tempfile::tempdir().unwrap();
    let config = JournalConfig {
        dir: dir.path().join("a/b"),
        ..small()
    };
    let (journal, _) = Journal::open(config.clone(), |_, _| ()).unwrap();
    let second = Journal::open(config.clone(), |_, _| ());
    assert!(matches!(second, Err(OpenError::InUse)));
    drop(journal);
    Journal::open(config, |_, _| ()).unwrap();
}
