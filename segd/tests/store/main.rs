//! Tests the store on real files: persisted writes survive restarts, and corruption is detected.

#![allow(clippy::unwrap_used)]

mod cache;
mod copies;
mod testimony;

use bytes::Bytes;
use seamlog_journal::{Journal, JournalConfig};
use seamlog_wire::batch::{BatchBuilder, Compression, stamped};
use seamlog_wire::meta::{BeginRight, SegmentSpec};
use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::topic::{AckMode, TopicConfig};
use seamlog_wire::{Epoch, NodeId, Offset, ProducerId, RangeId, SegmentId, TopicId};
use segd::config::SegdLimits;
use segd::process::completions::Completions;
use segd::process::inbox::{Inbox, NodeEvent};
use segd::store::{Store, StoredReplicas};
use segd_core::io::{Durability, Input, Token, Write};
use segd_core::node::RestoredReplica;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc;

const SEGMENT: SegmentId = SegmentId(7);

/// An open store with the queue on which its completions arrive.
struct Rig {
    store: Arc<Store>,
    /// Passed to each `Store::persist`. It turns finished writes into `Persisted` inputs on
    /// `events`.
    completions: Arc<Completions>,
    /// Stands in for the node loop's queue. [`Rig::persist`] blocks on it until its token arrives.
    events: mpsc::UnboundedReceiver<NodeEvent>,
    /// The number that identified the latest write; 0 before the first.
    token: u64,
}

/// Returns limits under which segment files are synced almost at once.
fn limits() -> SegdLimits {
    SegdLimits {
        journal_file_bytes: 21 << 20,
        sync_bytes: 1,
        sync_age_ms: 1,
        sync_pause_ms: 1,
        close_delay_ms: 0,
        ..SegdLimits::default()
    }
}

/// Like [`open_all`], but panics if a replica is lost.
fn open(dir: &Path) -> (Rig, Vec<RestoredReplica>) {
    let (rig, stored) = open_all(dir);
    assert!(stored.copies.len() <= stored.replicas.len());
    (rig, stored.replicas)
}

/// Opens the store in `dir`, and returns what it found there. Leaves the clean-stop marker in
/// place.
fn open_all(dir: &Path) -> (Rig, StoredReplicas) {
    let (network, _) = mpsc::channel(1);
    let (internal, events) = mpsc::unbounded_channel();
    let completions = Arc::new(Completions::new(Inbox { network, internal }));
    let (store, stored) = Store::open(dir, &limits()).unwrap();
    let rig = Rig {
        store,
        completions,
        events,
        token: 0,
    };
    (rig, stored)
}

fn spec() -> SegmentSpec {
    SegmentSpec {
        id: SEGMENT,
        topic: TopicId(1),
        range: RangeId(1),
        prior: None,
        attempt: 1,
        replicas: vec![NodeId(1), NodeId(2), NodeId(3)],
        ack_quorum: 2,
        begin_right: BeginRight::Root,
        config: TopicConfig::default(),
    }
}

/// Returns a batch of one record, with the offset `base` and the producer sequence `sequence`.
fn batch(base: u64, sequence: i32, value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None, Some((ProducerId(5), 0, sequence)));
    builder.push(1, None, Some(value), &[]).unwrap();
    stamped(builder.build().unwrap(), Offset(base)).unwrap()
}

fn records(base: u64, sequence: i32, value: &[u8]) -> Write {
    let payload = batch(base, sequence, value);
    Write::Records {
        committed: Offset(base),
        base: Offset(base),
        next: Offset(base + 1),
        payload,
    }
}

impl Rig {
    /// Stops the store cleanly and unlocks its directory.
    fn stop(self) {
        self.store.shutdown(&BTreeSet::new());
    }

    /// Persists `writes` to [`SEGMENT`] and waits until they are durable.
    fn persist(&mut self, writes: &[Write]) {
        self.token += 1;
        let token = Token(self.token);
        self.store
            .persist(
                token,
                SEGMENT,
                writes,
                Durability::Synced,
                &self.completions,
            )
            .unwrap();
        loop {
            if let Some(NodeEvent::Input(Input::Persisted { token: done })) =
                self.events.blocking_recv()
                && done == token
            {
                return;
            }
        }
    }

    /// Writes the header, the start at offset 10, two records and a promise.
    fn repair(&mut self) {
        let start = Write::Start {
            start: Offset(10),
            table: TableSnapshot::default(),
        };
        self.persist(&[Write::Header { spec: spec() }, start]);
        self.persist(&[records(10, 0, b"a")]);
        self.persist(&[records(11, 1, b"b"), Write::Promise(Epoch(3))]);
    }
}

#[test]
fn a_restart_finds_what_was_durable() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, restored) = open(dir.path());
    assert!(restored.is_empty());
    rig.repair();
    rig.stop();
    let (rig, restored) = open(dir.path());
    let replica = restored.first().unwrap();
    assert_eq!(replica.spec, spec());
    assert_eq!(replica.committed, Offset(11));
    assert_eq!(
        (replica.state.start, replica.state.durable_end),
        (Some(Offset(10)), Offset(12))
    );
    assert_eq!((replica.state.promised, replica.table.len()), (Epoch(3), 1));
    let (base, next, payload) = rig.store.read(SEGMENT, Offset(11), 1 << 20).unwrap();
    assert_eq!(
        (base, next, payload),
        (Offset(11), Offset(12), batch(11, 1, b"b"))
    );
    let (base, next, payload) = rig.store.read(SEGMENT, Offset(10), 1 << 20).unwrap();
    assert_eq!(
        (base, next, payload.len()),
        (Offset(10), Offset(12), 2 * batch(10, 0, b"a").len())
    );
    assert_eq!(replica.bytes, payload.len() as u64, "the size is restored");
    assert!(
        rig.store.read(SEGMENT, Offset(12), 1).is_err(),
        "nothing above the end"
    );
    rig.stop();
}

#[test]
fn a_restart_without_shutdown_goes_on_from_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.repair();
    // Simulate a crash by copying the directory as it is now.
    copy_dir(dir.path(), copy.path());
    rig.stop();
    // The segment file may also lose its unsynced end.
    let file = copy.path().join("segments/7.log");
    if let Ok(bytes) = std::fs::read(&file) {
        std::fs::write(&file, &bytes[..bytes.len().saturating_sub(5)]).unwrap();
    }
    let (mut rig, restored) = open(copy.path());
    assert_eq!(restored[0].state.durable_end, Offset(12));
    rig.persist(&[records(12, 2, b"c")]);
    // Records in the file and records only in memory may need separate reads.
    let mut at = Offset(10);
    let mut bytes = 0;
    while at < Offset(13) {
        let (base, next, payload) = rig.store.read(SEGMENT, at, 1 << 20).unwrap();
        assert!(base == at && next > at, "{base} to {next}");
        (at, bytes) = (next, bytes + payload.len());
    }
    assert_eq!(bytes, 3 * batch(10, 0, b"a").len());
    rig.stop();
}

#[test]
fn seal_and_decision_come_back_and_a_reclaimed_segment_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.repair();
    let seal = SealEntry {
        end: Offset(12),
        next: SegmentId(8),
        table_hash: 4,
    };
    let decision = Decision {
        end: Offset(12),
        next: SegmentId(8),
    };
    rig.persist(&[Write::Seal(seal)]);
    rig.persist(&[Write::Decided(decision)]);
    rig.stop();
    let (rig, restored) = open(dir.path());
    assert_eq!(
        (restored[0].state.seal, restored[0].state.decision),
        (Some(seal), Some(decision))
    );
    rig.store.forget(SEGMENT, None);
    assert!(rig.store.read(SEGMENT, Offset(10), 1).is_err());
    rig.stop();
    let (rig, restored) = open(dir.path());
    assert!(restored.is_empty());
    assert!(!dir.path().join("segments/7.log").exists());
    rig.stop();
}

/// Regression: a flipped bit passed for a torn tail. The rest of the file was dropped, and the
/// replica reported too short an end to recoveries.
#[test]
fn a_corrupt_segment_file_is_kept_and_its_end_is_not_trusted() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("segments/7.log");
    let (mut rig, _) = open(dir.path());
    rig.repair();
    rig.stop();
    let sound = std::fs::read(&file).unwrap();
    let flipped = |at: usize| {
        let mut bytes = sound.clone();
        bytes[at] ^= 1;
        std::fs::write(&file, bytes).unwrap();
    };

    // While the journal has the corrupt entry, the file is repaired.
    flipped(sound.len() - 100);
    let (rig, restored) = open(dir.path());
    assert!(restored[0].state.tail_known && restored[0].state.durable_end == Offset(12));
    rig.stop();
    assert_eq!(std::fs::read(&file).unwrap(), sound);

    // Without the journal's copy, the corruption stays.
    std::fs::remove_dir_all(dir.path().join("journal")).unwrap();
    flipped(sound.len() - 100);
    for _ in 0..2 {
        let (rig, restored) = open(dir.path());
        assert!(!restored[0].state.tail_known);
        rig.store.shutdown(&BTreeSet::from([SEGMENT]));
        assert_eq!(std::fs::read(&file).unwrap().len(), sound.len());
    }
    flipped(10);
    let (rig, stored) = open_all(dir.path());
    assert!(
        stored.replicas.is_empty() && stored.copies[&SEGMENT].corrupt,
        "a replica without a readable header is lost"
    );
    rig.stop();
}

/// Regression: such an entry was skipped, so a replica could report too short an end to recoveries.
#[test]
fn a_journal_entry_that_cannot_be_read_keeps_the_store_closed() {
    for garbled in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let (mut rig, _) = open(dir.path());
        rig.repair();
        rig.stop();
        // Append an envelope that is garbled, or that lacks its file position.
        let mut entry = segd::store::entry::encode(SEGMENT, &records(12, 2, b"c")).remove(0);
        if garbled {
            entry.body = Bytes::from_static(b"something else");
        }
        let config = JournalConfig::new(dir.path().join("journal"));
        let (journal, _) = Journal::open(config, |_, _| {}).unwrap();
        let entry = vec![entry.header, entry.body];
        let synced = seamlog_journal::CompleteWhen::Synced;
        journal.append(entry, synced, Box::new(drop)).unwrap();
        journal.shutdown().unwrap();
        drop(journal);
        for _ in 0..2 {
            let error = Store::open(dir.path(), &limits())
                .err()
                .unwrap()
                .to_string();
            assert!(
                error.contains("cannot be read") && error.contains("replace data_dir"),
                "{error}"
            );
        }
    }
}

#[test]
fn a_crashed_replica_knows_its_end_while_nothing_follows_its_idle_mark() {
    let dir = tempfile::tempdir().unwrap();
    let mut spec = spec();
    spec.config.ack = AckMode::Replicated;
    let (mut rig, _) = open(dir.path());
    rig.store.begin().unwrap();
    rig.persist(&[Write::Header { spec }]);
    let start = Offset(10);
    let table = TableSnapshot::default();
    let fence = Write::Promise(seamlog_wire::Epoch(1));
    for (writes, is_known) in [
        ([Write::IDLE_MARK, Write::Start { start, table }], false),
        ([Write::IDLE_MARK, records(10, 0, b"a")], false),
        ([Write::IDLE_MARK, fence], true),
    ] {
        rig.persist(&writes);
        let crashed = tempfile::tempdir().unwrap();
        copy_dir(dir.path(), crashed.path());
        let (again, restored) = open(crashed.path());
        assert_eq!(restored[0].state.tail_known, is_known, "{writes:?}");
        again.stop();
    }
    rig.stop();
}

/// With `ack = replicated`, a crash may lose acknowledged records.
#[test]
fn the_tail_of_a_busy_replicated_topic_is_known_after_a_clean_stop_only() {
    let (dir, crashed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let config = TopicConfig {
        ack: AckMode::Replicated,
        ..TopicConfig::default()
    };
    let (mut rig, _) = open(dir.path());
    rig.store.begin().unwrap();
    rig.persist(&[Write::Header {
        spec: SegmentSpec { config, ..spec() },
    }]);
    rig.persist(&[
        Write::Start {
            start: Offset(10),
            table: TableSnapshot::default(),
        },
        records(10, 0, b"a"),
    ]);
    // Simulate a crash by copying the directory.
    copy_dir(dir.path(), crashed.path());
    rig.stop();

    let (rig, restored) = open(dir.path());
    assert!(restored[0].state.tail_known, "after a clean stop");
    rig.store.begin().unwrap();
    let again = tempfile::tempdir().unwrap();
    copy_dir(dir.path(), again.path());
    rig.stop();
    let (rig, restored) = open(again.path());
    assert!(!restored[0].state.tail_known, "after a later crash");
    rig.store.shutdown(&BTreeSet::from([SEGMENT]));

    for _ in 0..2 {
        let (rig, restored) = open(crashed.path());
        assert!(
            !restored[0].state.tail_known,
            "a later clean stop does not undo the crash"
        );
        rig.store.begin().unwrap();
        rig.store.shutdown(&BTreeSet::from([SEGMENT]));
    }
}

/// Both open tails and later ones learn the new log start.
#[test]
fn the_tails_of_a_trimmed_segment_learn_the_log_start() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.repair();
    let published = rig.store.log(SEGMENT).unwrap().subscribe();
    rig.store.raise_log_start(RangeId(1), Offset(12));
    rig.store.forget(SEGMENT, Some(Offset(12)));
    assert_eq!(published.borrow().deleted, Some(Some(Offset(12))));
    assert!(rig.store.log(SEGMENT).is_none());
    rig.store.raise_log_start(RangeId(1), Offset(5));
    assert_eq!(
        rig.store.log_start(RangeId(1)),
        Some(Offset(12)),
        "the log start never falls"
    );
    assert_eq!(rig.store.log_start(RangeId(2)), None);
    copies::wait_until(|| {
        rig.store.unwritten_bytes() == 0 && !dir.path().join("segments/7.log").exists()
    });
    rig.stop();
}

fn copy_dir(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            std::fs::create_dir_all(&target).unwrap();
            copy_dir(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}
