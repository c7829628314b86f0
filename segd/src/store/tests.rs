//! Tests the store's limits on simulated disks: the journal's size, open files and a full disk.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::process::inbox::Inbox;
use seamlog_journal::sim::SimDisk;

use seamlog_wire::batch::{BatchBuilder, Compression, stamped};
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::Decision;
use seamlog_wire::topic::{AckMode, TopicConfig};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

const JOURNAL_FILES: usize = 4;
const OPEN_FILES: usize = 8;

/// The data directory, the journal's directory and that of the segments.
type Disks = [SimDisk; 3];

/// Opens a store that syncs segment files only for the journal's sake.
fn open(disks: &Disks) -> (Arc<Store>, Vec<RestoredReplica>) {
    let limits = SegdLimits {
        journal_file_bytes: 128 << 10,
        journal_files: JOURNAL_FILES,
        open_files: OPEN_FILES,
        sync_age_ms: 3_600_000,
        sync_pause_ms: 5,
        write_step_ms: 1,
        close_delay_ms: 0,
        ..SegdLimits::default()
    };
    let [home, journal, segments] = disks.clone().map(Arc::new);
    let folder = Folder::simulated(&segments);
    let (store, stored) = Store::open_on(home, journal, folder, &limits).unwrap();
    store.begin().unwrap();
    (store, stored.replicas)
}

fn spec(id: u64) -> SegmentSpec {
    let config = TopicConfig {
        ack: AckMode::Replicated,
        ..TopicConfig::default()
    };
    SegmentSpec {
        id: SegmentId(id),
        config,
        ..seamlog_golden::sample()
    }
}

/// Queues a record of `bytes` at `offset`. Offset 0 creates the replica.
fn append(store: &Store, id: u64, offset: u64, bytes: usize) {
    let base = Offset(offset);
    let next = Offset(offset + 1);
    let mut writes = Vec::new();
    if offset == 0 {
        let (start, table) = Default::default();
        writes = vec![
            Write::Header { spec: spec(id) },
            Write::Start { start, table },
        ];
    }
    let mut batch = BatchBuilder::new(Compression::None, None);
    batch
        .push(offset as i64 % 3, None, Some(&vec![7; bytes]), &[])
        .unwrap();
    let payload = stamped(batch.build().unwrap(), base).unwrap();
    writes.push(Write::Records {
        committed: base,
        base,
        next,
        payload,
    });
    let network = mpsc::channel(1).0;
    let internal = mpsc::unbounded_channel().0;
    let done = Arc::new(Completions::new(Inbox { network, internal }));
    store
        .persist(
            Token(1),
            SegmentId(id),
            &writes,
            io::Durability::Synced,
            &done,
        )
        .unwrap();
}

#[track_caller]
fn until(holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed().as_secs() < 60, "timed out");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Returns a store with one record in each of the segments 1 and 2, and no byte free.
fn full_store(disks: &Disks) -> Arc<Store> {
    let (store, _) = open(disks);
    append(&store, 1, 0, 30_000);
    append(&store, 2, 0, 100);
    until(|| store.unwritten_bytes() == 0 && store.journal.stats().files_ready == 2);
    disks.iter().for_each(|disk| disk.leave_free(0));
    store
}

#[test]
fn many_busy_segments_need_few_journal_files_and_few_open_files() {
    let disks = [1, 2, 3].map(SimDisk::new);
    let (store, _) = open(&disks);
    for offset in 0..4 {
        (0..512).for_each(|id| append(&store, id, offset, 500));
        until(|| store.unwritten_bytes() == 0);
        let open = store
            .logs_from(SegmentId(0))
            .filter(|log| log.state.lock().file.is_some());
        assert!(
            open.count() < 4 * OPEN_FILES,
            "the count may meet some files during their sync"
        );
        let mut names = disks[1].list().unwrap();
        names.retain(|name| name != "end.journal");
        assert!(names.len() <= JOURNAL_FILES);
    }
    store.journal.fail("the power fails".to_owned());
    store.shutdown(&BTreeSet::new());
    disks.iter().for_each(SimDisk::power_cut);
    let ends = open(&disks).1.into_iter().map(|it| it.state.durable_end.0);
    assert_eq!(Vec::from_iter(ends), [4; 512]);
}

#[test]
fn without_a_free_byte_records_stay_readable_through_restarts_and_reach_their_file_later() {
    let disks = [1, 2, 3].map(SimDisk::new);
    let mut store = full_store(&disks);
    for offset in 1..8 {
        append(&store, 2, offset, 100);
        until(|| *store.out_of_space().borrow());
        store.shutdown(&BTreeSet::new());
        disks.iter().for_each(SimDisk::power_cut);
        let replicas;
        (store, replicas) = open(&disks);
        assert!(replicas[1].state.tail_known, "the stop counts as clean");
        assert_eq!(
            store.read(SegmentId(2), Offset(1), 1 << 20).unwrap().1.0,
            offset + 1
        );
    }
    for (id, end) in [(1, 1), (2, 8)] {
        let decision = Decision {
            end: Offset(end),
            next: SegmentId(9),
        };
        store.close(spec(id), Offset(0), decision, None);
    }
    append(&store, 3, 0, 100);
    until(|| store.unwritten_bytes() == 0);
    disks[2].leave_free(1 << 20);
    until(|| !*store.out_of_space().borrow());
    until(|| {
        [1, 2]
            .iter()
            .all(|id| store.summary(SegmentId(*id)).is_some())
    });
    assert_eq!(store.read(SegmentId(2), Offset(0), 1 << 20).unwrap().1.0, 8);
}

#[test]
fn a_deletion_and_a_stop_overtake_a_journal_that_has_no_room_left() {
    for deletes in [true, false] {
        let disks = [1, 2, 3].map(SimDisk::new);
        let store = full_store(&disks);
        (1..9).for_each(|offset| append(&store, 1, offset, 60_000));
        append(&store, 2, 1, 100);
        until(|| store.journal.usage().waits_for_file);
        if deletes {
            store.forget(SegmentId(1), None);
            until(|| store.unwritten_bytes() == 0 && !*store.out_of_space().borrow());
        }
        store.shutdown(&BTreeSet::new());
        assert_eq!(store.journal.failed().is_none(), deletes);
        let ends = Vec::from_iter(open(&disks).1.iter().map(|it| it.state.durable_end.0));
        assert_eq!(ends, if deletes { vec![2] } else { vec![6, 1] });
    }
}

#[test]
fn a_stop_leaves_the_trash_to_the_next_start() {
    let disks = [1, 2, 3].map(SimDisk::new);
    let (store, _) = open(&disks);
    (1..=3).for_each(|id| append(&store, id, 0, 100));
    append(&store, 3, 1, 100);
    let decision = Decision {
        end: Offset(1),
        next: SegmentId(9),
    };
    store.close(spec(1), Offset(0), decision, None);
    until(|| store.summary(SegmentId(1)).is_some());
    let old_file = disks[2].contents("3.log").unwrap();
    store.trash().stop();
    (1..=3).for_each(|id| store.forget(SegmentId(id), None));
    append(&store, 3, 0, 100);
    store.shutdown(&BTreeSet::new());
    disks.iter().for_each(SimDisk::power_cut);
    let in_trash = || {
        let names = disks[2].list().unwrap();
        names.iter().filter(|it| Trash::is_its_name(it)).count()
    };
    assert_eq!(in_trash(), 3);
    assert!(disks[2].contents("3.log").unwrap().len() < old_file.len());

    let (store, replicas) = open(&disks);
    until(|| in_trash() == 0);
    assert!(store.log(SegmentId(1)).is_none() && store.log(SegmentId(2)).is_none());
    let states = replicas.iter().map(|it| &it.state);
    let ends = Vec::from_iter(states.map(|it| (it.durable_end.0, it.tail_known)));
    assert_eq!(ends, [(1, true)], "the stop counts as clean");
}

#[test]
fn the_file_that_fails_the_node_counts_as_corrupt_only_until_the_restart() {
    let disks = [1, 2, 3].map(SimDisk::new);
    let (store, _) = open(&disks);
    (1..=4).for_each(|id| append(&store, id, 0, 100));
    until(|| store.unwritten_bytes() == 0);
    for id in 1..=4 {
        disks[2].fault_after(0, seamlog_journal::sim::Fault::Eio);
        append(&store, id, 1, 10_000);
        until(|| store.log(SegmentId(id)).unwrap().state.lock().corrupt);
    }
    until(|| store.journal.failed().is_some());
    store.shutdown(&BTreeSet::new());
    disks.iter().for_each(SimDisk::power_cut);
    let ends = Vec::from_iter(open(&disks).1.iter().map(|it| it.state.durable_end.0));
    assert_eq!(ends, [2; 4]);
}

#[test]
fn a_failed_write_costs_one_copy_and_the_journal_keeps_its_records_while_it_can() {
    for (later_records, is_kept) in [(1, true), (100, false)] {
        let disks = [1, 2, 3].map(SimDisk::new);
        let (store, _) = open(&disks);
        append(&store, 1, 0, 100);
        until(|| store.unwritten_bytes() == 0);
        disks[2].fault_after(0, seamlog_journal::sim::Fault::Eio);
        append(&store, 1, 1, 10_000);
        until(|| {
            store
                .log(SegmentId(1))
                .unwrap()
                .copy()
                .is_some_and(|copy| copy.corrupt)
        });
        for offset in 0..later_records {
            append(&store, 2, offset, 10_000);
            until(|| store.unwritten_bytes() == 0);
        }
        assert!(store.journal.failed().is_none());
        store
            .read(SegmentId(1), Offset(1), 1)
            .expect("a repair can read it");
        store.shutdown(&BTreeSet::new());
        disks.iter().for_each(|disk| disk.power_cut());

        let (store, replicas) = open(&disks);
        let trusted = replicas.iter().filter(|replica| replica.state.tail_known);
        let ends = Vec::from_iter(trusted.map(|replica| replica.state.durable_end.0));
        assert_eq!(ends, if is_kept { vec![2, 1] } else { vec![100] });
        store.shutdown(&BTreeSet::new());
    }
}

#[test]
fn what_a_start_finds_without_its_journal_survives_a_power_cut() {
    let disks = [1, 2, 3].map(SimDisk::new);
    let (store, _) = open(&disks);
    append(&store, 1, 0, 20_000);
    until(|| store.unwritten_bytes() == 0);
    let crashed = [disks[0].duplicate(), SimDisk::new(4), disks[2].duplicate()];
    let (_restarted, replicas) = open(&crashed);
    assert_eq!(replicas[0].state.durable_end, Offset(1));
    let segments = crashed[2].duplicate();
    segments.power_cut();
    assert!(segments.contents("1.log") == disks[2].contents("1.log"));
}

#[test]
fn a_copy_has_a_time_index_while_open_when_closed_and_with_an_old_footer() {
    let (store, _) = open(&[1, 2, 3].map(SimDisk::new));
    (0..6).for_each(|offset| append(&store, 1, offset, 33_000));
    let log = store.log(SegmentId(1)).unwrap();
    let find = |from, target_ms| {
        let hint = log
            .find_time(&(Offset(from)..Offset(6)), target_ms)
            .unwrap();
        hint.stretch.map(|it| it.start.0..it.end.0)
    };
    let is_exact = || [find(0, 2), find(3, 1), find(0, 3)] == [Some(2..3), Some(4..5), None];
    assert!(find(3, 2).unwrap().contains(&5), "the file may lack it yet");
    until(is_exact);
    let end = Offset(6);
    let next = SegmentId(9);
    store.close(spec(1), Offset(0), Decision { end, next }, None);
    until(|| log.is_closed());
    assert!(is_exact() && !log.lacks_time_index());

    let mut old = log.summary().unwrap().unwrap();
    let file = log.open().unwrap().unwrap().file;
    old.layout.times_at = None;
    let at = file.bytes().unwrap();
    let tag = footer::read_tag(&*file).unwrap();
    let bodies = [
        seamlog_wire::codec::store(&old),
        [at.to_le_bytes(), tag].concat(),
    ];
    contents::write_envelopes(&*file, &bodies.map(|it| entry::footer(log.id, it)), at).unwrap();
    log.set_closed(&old);
    assert!(log.lacks_time_index() && find(0, 3) == Some(0..6));
    let mut check = CopyCheck::new(Arc::clone(&log));
    while !check.is_finished() {
        check.step().unwrap();
    }
    assert!(is_exact() && !log.lacks_time_index());
}
