//! What a replica knows about its end after a start on a corrupt file.

use super::*;
use seamlog_wire::envelope::{self, ENVELOPE_HEADER_LEN};

#[test]
fn a_corrupt_file_tells_its_end_unless_the_corruption_may_hide_it() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("segments/7.log");
    let (mut rig, _) = open(dir.path());
    rig.repair();
    rig.stop();
    std::fs::remove_dir_all(dir.path().join("journal")).unwrap();
    let sound = std::fs::read(&file).unwrap();
    let after = |at: usize| at + envelope::decode(&sound[at..]).unwrap().2;
    let first = after(after(0));
    let last = after(first);
    let promise = after(after(first));
    let told_end = |flipped: usize, length: usize| {
        let mut bytes = sound[..length].to_vec();
        bytes[flipped] ^= 1;
        std::fs::write(&file, bytes).unwrap();
        let (rig, restored) = open(dir.path());
        rig.stop();
        assert!(!restored[0].state.tail_known);
        restored[0].state.testimony.map(|tail| tail.durable_end.0)
    };
    for flipped in [
        first,
        first + ENVELOPE_HEADER_LEN,
        last + ENVELOPE_HEADER_LEN,
    ] {
        assert_eq!(told_end(flipped, sound.len()), Some(12), "byte {flipped}");
    }
    assert_eq!(told_end(last, sound.len()), None);
    assert_eq!(told_end(promise, sound.len()), None);
    assert_eq!(told_end(first, promise - 1), None, "the file is cut");
    std::fs::write(dir.path().join("segments/7.damaged"), "").unwrap();
    assert_eq!(
        told_end(first, sound.len()),
        None,
        "it may have missed writes"
    );
}

#[test]
fn a_marked_file_tells_its_end_if_the_journal_or_a_seal_entry_proves_it() {
    let entry = SealEntry {
        end: Offset(12),
        next: SegmentId(8),
        table_hash: 0,
    };
    for (seal, has_journal) in [(None, true), (Some(entry), false), (None, false)] {
        let dir = tempfile::tempdir().unwrap();
        let (mut rig, _) = open(dir.path());
        rig.repair();
        if let Some(seal) = seal {
            rig.persist(&[Write::Seal(seal)]);
        }
        rig.stop();
        if !has_journal {
            std::fs::remove_dir_all(dir.path().join("journal")).unwrap();
        }
        std::fs::write(dir.path().join("segments/7.damaged"), "").unwrap();
        let (rig, restored) = open(dir.path());
        rig.stop();
        let state = &restored[0].state;
        assert!(!state.tail_known);
        let told = state.testimony.map(|tail| (tail.durable_end.0, tail.seal));
        assert_eq!(told, (has_journal || seal.is_some()).then_some((12, seal)));
    }
}
