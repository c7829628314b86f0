//! Closed copies, parts, and the corruption that reads, the scrub and a start find.

use super::*;
use seamlog_wire::batch::{self, BatchHeader};
use seamlog_wire::copies::Digest;
use segd::store::{CopyCheck, Part, PartError};
use segd_core::io::StoredCopy;
use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

const START: Offset = Offset(10);
const END: Offset = Offset(110);
const DECISION: Decision = Decision {
    end: END,
    next: SegmentId(8),
};

/// Returns a batch of a little more than 1,000 bytes for each offset.
fn batches(offsets: Range<u64>) -> Bytes {
    Vec::from_iter(offsets.map(|at| batch(at, at as i32, &[b'S'; 1000])))
        .concat()
        .into()
}

fn digest() -> Digest {
    let add = |digest: Digest, header: BatchHeader| digest.with(&header);
    batch::headers(&batches(10..110))
        .flatten()
        .fold(Digest::EMPTY, add)
}

pub(crate) fn wait_until(is_done: impl Fn() -> bool) {
    let since = Instant::now();
    while !is_done() {
        assert!(since.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn change(file: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    edit(&mut bytes);
    fs::write(file, bytes).unwrap();
}

fn install(part: Part, digest: Option<Digest>) -> Result<(), PartError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    runtime.block_on(part.close(digest, None)?.install(false))
}

impl Rig {
    /// Writes a replica with the offsets `START..end`.
    fn replicate(&mut self, end: u64) {
        self.store.begin().unwrap();
        self.persist(&[
            Write::Header { spec: spec() },
            Write::Start {
                start: START,
                table: TableSnapshot::default(),
            },
            Write::Records {
                committed: Offset(end - 40),
                base: START,
                next: Offset(end),
                payload: batches(10..end),
            },
            Write::Decided(DECISION),
        ]);
        wait_until(|| self.store.unwritten_bytes() == 0);
    }

    fn close(&self) {
        self.store.close(spec(), START, DECISION, None);
        wait_until(|| self.copy().closed.is_some());
    }

    fn copy(&self) -> StoredCopy {
        self.store.log(SEGMENT).unwrap().copy().unwrap_or_default()
    }

    fn part(&self) -> Part {
        self.store.open_part(spec(), START, DECISION).unwrap()
    }

    fn refill(&self) {
        let mut part = self.part();
        part.append(batches(part.end().0..110)).unwrap();
        install(part, Some(digest())).unwrap();
    }

    fn scrub(&self) -> StoredCopy {
        let mut check = CopyCheck::new(self.store.log(SEGMENT).unwrap());
        while !check.is_finished() {
            check.step().unwrap();
        }
        self.copy()
    }

    /// Reads as a repair does, checks the bytes, and returns the number of readable records.
    fn sound_records(&self) -> u64 {
        let mut from = START;
        let mut count = 0;
        while let Some((base, next, bytes)) = self
            .store
            .read_sound(SEGMENT, from, Offset(999), 9000)
            .unwrap()
        {
            assert!(base >= from && bytes == batches(base.0..next.0));
            (from, count) = (next, count + next.0 - base.0);
        }
        count
    }

    fn restart(self, dir: &Path) -> (Rig, StoredReplicas) {
        self.stop();
        open_all(dir)
    }
}

#[test]
fn copies_agree_whatever_their_surplus_records() {
    for end in [110, 115] {
        let dir = tempfile::tempdir().unwrap();
        let (mut rig, _) = open(dir.path());
        rig.replicate(end);
        rig.close();
        rig.persist(&[Write::Promise(Epoch(9))]); // This must not overwrite the footer.
        let (rig, stored) = rig.restart(dir.path());
        assert!(stored.replicas.is_empty() && !stored.forgot_writes);
        assert_eq!(stored.copies[&SEGMENT].closed.unwrap().digest, digest());
        assert_eq!(rig.sound_records(), 100);
        assert!(!rig.scrub().corrupt);
        if end > 110 {
            let (at, table) = rig.store.table(SEGMENT).unwrap();
            assert_eq!(
                (at, table.entries[0].batches.last().unwrap().base_offset),
                (END, Offset(109))
            );
        }
        rig.stop();
    }
}

#[test]
fn a_replica_with_a_torn_footer_is_sound_and_is_closed_again() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    rig.close();
    change(&dir.path().join("segments/7.log"), |bytes| {
        bytes.truncate(bytes.len() - 70)
    });
    let (rig, stored) = rig.restart(dir.path());
    assert!(stored.replicas[0].state.tail_known && stored.copies.is_empty());
    rig.close();
    assert!(!rig.scrub().corrupt);
    rig.stop();
}

#[test]
fn a_record_that_imitates_a_footer_closes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("segments/7.log");
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    rig.close();
    // All but the tag is what a client could know, even the footer of another replica.
    let forged = fs::read(&file).unwrap();
    rig.store.forget(SEGMENT, None);
    rig.replicate(110);
    change(&file, |bytes| bytes.extend(&forged[bytes.len()..]));
    let (rig, stored) = rig.restart(dir.path());
    assert!(stored.copies.is_empty());
    rig.stop();
}

#[test]
fn corruption_costs_only_its_batches_and_is_remembered_until_a_repair() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("segments/7.log");
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    rig.close();
    change(&file, |bytes| bytes[50_000] ^= 1);
    let (rig, stored) = rig.restart(dir.path());
    assert!(
        !stored.copies[&SEGMENT].corrupt,
        "a start reads only the footer"
    );
    assert!(rig.scrub().corrupt);
    let (rig, stored) = rig.restart(dir.path());
    assert!(stored.copies[&SEGMENT].corrupt);
    assert_eq!(rig.sound_records(), 99);

    rig.refill();
    assert!(!rig.scrub().corrupt);
    change(&file, |bytes| bytes[20_000..22_000].fill(0));
    assert!((97..=98).contains(&rig.sound_records()));
    assert!(rig.copy().corrupt, "a read finds corruption too");

    rig.refill();
    fs::remove_file(&file).unwrap();
    rig.store.check_folder(Duration::MAX).unwrap();
    assert!(rig.copy().corrupt);
    rig.refill();
    let (rig, _) = rig.restart(dir.path());
    assert!(!rig.scrub().corrupt && rig.sound_records() == 100);
    rig.stop();
}

#[test]
fn the_check_of_the_folder_finds_a_file_that_was_cut_or_emptied() {
    for (is_closed, kept_percent) in [(true, 99), (true, 0), (false, 50), (false, 0)] {
        let dir = tempfile::tempdir().unwrap();
        let (mut rig, _) = open(dir.path());
        rig.replicate(110);
        if is_closed {
            rig.close();
        }
        let is_corrupt = || {
            rig.store.check_folder(Duration::MAX).unwrap();
            let copy = rig.store.log(SEGMENT).unwrap().copy();
            copy.is_some_and(|copy| copy.corrupt)
        };
        assert!(!is_corrupt());
        change(&dir.path().join("segments/7.log"), |bytes| {
            bytes.truncate(bytes.len() * kept_percent / 100)
        });
        assert!(is_corrupt(), "{is_closed} {kept_percent}");
        rig.stop();
    }
}

#[test]
fn the_check_of_the_folder_takes_a_failed_open_for_corruption_only_if_the_file_is_gone() {
    let dir = tempfile::tempdir().unwrap();
    let (file, aside) = (dir.path().join("segments/7.log"), dir.path().join("aside"));
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    rig.close();
    let check = || {
        let failed = rig.store.check_folder(Duration::MAX).is_err();
        let copy = rig.store.log(SEGMENT).unwrap().copy();
        (failed, copy.unwrap().corrupt)
    };
    fs::rename(&file, &aside).unwrap();
    std::os::unix::fs::symlink(&file, &file).unwrap();
    assert_eq!(check(), (true, false));
    fs::rename(&aside, &file).unwrap();
    assert_eq!(check(), (false, false));
    fs::remove_file(&file).unwrap();
    assert_eq!(check(), (false, true));
    rig.stop();
}

#[test]
fn a_file_that_cannot_be_opened_costs_one_copy() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("segments/7.log");
    let (mut rig, _) = open(dir.path());
    rig.replicate(50);
    fs::remove_file(&file).unwrap();
    std::os::unix::fs::symlink(&file, &file).unwrap();
    let (rig, stored) = rig.restart(dir.path());
    assert!(stored.replicas.is_empty() && stored.copies[&SEGMENT].corrupt);
    assert_eq!(rig.sound_records(), 0);
    rig.refill();
    assert_eq!(rig.sound_records(), 100);
    rig.stop();
}

#[test]
fn a_start_notices_a_deleted_file_and_an_older_folder() {
    let dir = tempfile::tempdir().unwrap();
    let checkpoint = dir.path().join("segments/checkpoint");
    let (mut rig, _) = open(dir.path());
    rig.replicate(50);
    // A start begins a new journal file, so one more entry lets the old file go.
    let (rig, _) = rig.restart(dir.path());
    rig.store.begin().unwrap();
    rig.store.forget(SegmentId(1), None);
    wait_until(|| rig.store.journal().stats().files_recycled > 0);
    rig.stop();
    fs::remove_file(dir.path().join("segments/7.log")).unwrap();
    change(&checkpoint, |bytes| bytes[..512].fill(0));
    let (rig, stored) = open_all(dir.path());
    assert!(stored.replicas.is_empty() && !stored.forgot_writes);
    assert_eq!(stored.opened_below, SegmentId(8));

    fs::remove_file(&checkpoint).unwrap();
    let (rig, _) = rig.restart(dir.path());
    let (rig, stored) = rig.restart(dir.path());
    assert!(stored.forgot_writes, "until the node has begun");
    rig.store.begin().unwrap();
    let (rig, stored) = rig.restart(dir.path());
    assert!(!stored.forgot_writes);
    rig.stop();
}

#[test]
fn a_part_resumes_and_its_copy_outlives_the_old_replicas_journal_entries() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.replicate(50);
    rig.store.forget(SEGMENT, None);
    let mut part = rig.part();
    assert!(matches!(
        rig.store.open_part(spec(), START, DECISION),
        Err(PartError::Busy)
    ));
    let mut flipped = batches(10..12).to_vec();
    flipped[1500] ^= 1;
    for bad in [batches(11..12), batches(10..111), flipped.into()] {
        assert!(matches!(part.append(bad), Err(PartError::BadBatch(_))));
    }
    part.append(batches(10..60)).unwrap();
    drop(part);
    change(&dir.path().join("segments/7.part"), |bytes| {
        bytes.truncate(bytes.len() - 5)
    });
    let (rig, _) = rig.restart(dir.path());
    assert_eq!(rig.part().end(), Offset(59));
    rig.refill();
    let (rig, _) = rig.restart(dir.path());
    assert!(!rig.scrub().corrupt && rig.sound_records() == 100);

    // Even without its footer, neither the entries nor the tombstone touch it.
    change(&dir.path().join("segments/7.log"), |bytes| {
        bytes.truncate(bytes.len() - 5)
    });
    let (rig, _) = rig.restart(dir.path());
    assert!(rig.copy().corrupt && rig.sound_records() == 100);
    rig.stop();
}

#[test]
fn a_part_never_destroys_other_records_and_yields_to_a_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let exists = |name: &str| dir.path().join("segments").join(name).exists();
    let (mut rig, _) = open(dir.path());
    rig.replicate(50);
    rig.refill();
    let (at, table) = rig.store.table(SEGMENT).unwrap();
    assert_eq!(
        (at, table.entries.len()),
        (END, 1),
        "computed from the table at the start"
    );
    let with_gap = || {
        let mut part = rig.part();
        part.append(batch::gap(START, 100).unwrap()).unwrap();
        part
    };
    drop(with_gap()); // A part with a gap entry is not resumed.
    assert!(matches!(
        install(with_gap(), Some(digest())),
        Err(PartError::WrongDigest { .. })
    ));
    assert!(!exists("7.part") && !exists("7.kept"));
    install(with_gap(), None).unwrap();
    assert!(exists("7.kept"));

    let part = with_gap();
    rig.store.forget(SEGMENT, None);
    assert!(matches!(install(part, None), Err(PartError::Deleted)));
    rig.store.check_folder(Duration::MAX).unwrap();
    wait_until(|| !exists("7.log"));
    rig.stop();
    assert!(!exists("7.part") && !exists("7.log"));
}

#[test]
fn a_replica_whose_last_byte_is_unreadable_is_not_closed() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    change(&dir.path().join("segments/7.log"), |bytes| {
        bytes.truncate(50_000)
    });
    rig.store.close(spec(), START, DECISION, None);
    wait_until(|| rig.copy().corrupt || rig.copy().closed.is_some());
    assert!(rig.copy().closed.is_none());
    rig.stop();
}

#[test]
fn a_truncated_copy_serves_the_batches_before_the_cut() {
    let dir = tempfile::tempdir().unwrap();
    let (rig, _) = open(dir.path());
    rig.refill();
    let data_end = rig.store.summary(SEGMENT).unwrap().layout.data_end as usize;
    change(&dir.path().join("segments/7.log"), |bytes| {
        bytes.truncate(data_end - 1500)
    });
    assert!(rig.sound_records() == 98 && rig.copy().corrupt);
    rig.stop();
}

#[test]
fn a_repair_that_is_offered_no_table_builds_one_unless_the_segment_is_empty() {
    for (end, expected) in [(END, Some((END, 1))), (START, None)] {
        let dir = tempfile::tempdir().unwrap();
        let (rig, _) = open(dir.path());
        let decision = Decision { end, ..DECISION };
        let mut part = rig.store.open_part(spec(), START, decision).unwrap();
        if end > START {
            part.append(batches(START.0..end.0)).unwrap();
        }
        install(part, None).unwrap();
        let table = rig.store.try_table(SEGMENT).unwrap();
        assert_eq!(table.map(|(at, it)| (at, it.entries.len())), expected);
        rig.stop();
    }
}

#[test]
fn an_install_that_stops_between_its_two_renames_loses_no_records() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join("segments").join(name);
    let (rig, _) = open(dir.path());
    rig.refill();
    let with_gap = || {
        let mut part = rig.part();
        part.append(batches(10..109)).unwrap();
        part.append(batch::gap(Offset(109), 1).unwrap()).unwrap();
        part
    };
    let part = with_gap();
    fs::remove_file(path("7.part")).unwrap(); // The second rename fails.
    assert!(install(part, None).is_err());
    assert_eq!(rig.sound_records(), 100);

    let part = with_gap();
    let patched = part.digest();
    drop(part.close(None, None).unwrap());
    fs::rename(path("7.log"), path("7.kept")).unwrap(); // The power fails here.
    let (rig, stored) = rig.restart(dir.path());
    assert_eq!(stored.copies[&SEGMENT].closed.unwrap().digest, patched);
    assert!(!rig.scrub().corrupt && path("7.kept").exists());
    rig.stop();
}

#[test]
fn the_scrub_keeps_its_period_and_finds_rot_in_an_open_replica() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    assert!(!rig.scrub().corrupt);
    // At one byte a second, the second pass would begin after a day.
    let limits = SegdLimits {
        scrub_period_ms: 200,
        scrub_bytes_per_s: 1,
        ..limits()
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let background =
        segd::process::background::Background::new(limits.ceilings(), runtime.handle().clone());
    runtime.spawn(segd::store::scrub(
        Arc::clone(&rig.store),
        limits,
        background,
    ));
    for _pass in 0..2 {
        wait_until(|| fs::remove_file(dir.path().join("scrub-position")).is_ok());
    }
    change(&dir.path().join("segments/7.log"), |bytes| {
        bytes[50_000] ^= 1
    });
    wait_until(|| rig.copy().corrupt);
    drop(runtime);
    rig.stop();
}

#[test]
fn the_scrub_of_a_small_node_stores_its_position_before_it_waits_for_days() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rig, _) = open(dir.path());
    rig.replicate(110);
    let limits = SegdLimits {
        scrub_pause_ms: 10,
        ..limits()
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let background =
        segd::process::background::Background::new(limits.ceilings(), runtime.handle().clone());
    runtime.spawn(segd::store::scrub(
        Arc::clone(&rig.store),
        limits,
        background,
    ));
    // A scrub that went on reading would write this file only after ten minutes.
    wait_until(|| dir.path().join("scrub-position").exists());
    drop(runtime);
    rig.stop();
}
