//! The caches of all segments share one budget.

use super::*;
use std::time::Duration;

/// Writes a batch to each segment, and waits until the files have them.
fn write_batches(
    rig: &Rig,
    ids: [SegmentId; 3],
    bytes: usize,
    mut before_batch: impl FnMut(SegmentId),
) {
    for id in ids {
        let opening = [
            Write::Header {
                spec: SegmentSpec { id, ..spec() },
            },
            Write::Start {
                start: Offset(0),
                table: TableSnapshot::default(),
            },
        ];
        let persist = |token, writes: &[Write]| {
            let (store, completions) = (&rig.store, &rig.completions);
            store
                .persist(Token(token), id, writes, Durability::Synced, completions)
                .unwrap();
        };
        persist(2 * id.0 - 1, &opening);
        before_batch(id);
        persist(2 * id.0, &[records(0, 0, &vec![7; bytes])]);
    }
    let written = (0..6000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        rig.store.unwritten_bytes() == 0
    });
    assert!(written);
}

#[test]
fn only_a_segment_with_a_tail_caches_much_that_its_file_has() {
    let dir = tempfile::tempdir().unwrap();
    let (rig, _) = open(dir.path());
    let ids = [1, 2, 3].map(SegmentId);
    let mut tails = Vec::new();
    let log = |id| rig.store.log(id).unwrap();
    write_batches(&rig, ids, 600_000, |id| {
        tails.extend((id == ids[1]).then(|| log(id).subscribe()))
    });
    assert_eq!(
        ids.map(|id| log(id).is_cached(Offset(0))),
        [false, true, false]
    );
    rig.stop();
}

#[test]
fn the_least_recently_used_cache_goes_first_and_its_records_stay_readable() {
    let dir = tempfile::tempdir().unwrap();
    let (rig, _) = open(dir.path());
    let store = &rig.store;
    let ids = [1, 2, 3].map(SegmentId);
    let mut tails = Vec::new();
    write_batches(&rig, ids, 10_000, |id| {
        tails.push(store.log(id).unwrap().subscribe())
    });
    let cached = || ids.map(|id| store.log(id).unwrap().is_cached(Offset(0)));
    let first = store.read(ids[0], Offset(0), 1).unwrap();
    store.trim_cache(25_000, Duration::MAX);
    assert_eq!(cached(), [true, false, true]);

    assert_eq!(store.trim_cache(25_000, Duration::ZERO), 0);
    assert_eq!(cached(), [false; 3]);
    assert_eq!(store.read(ids[0], Offset(0), 1).unwrap(), first);
    rig.stop();
}
