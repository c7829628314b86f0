//! The caches of all segments share one budget.

use super::*;
use std::time::Duration;

#[test]
fn the_least_recently_used_cache_goes_first_and_its_records_stay_readable() {
    let dir = tempfile::tempdir().unwrap();
    let (rig, _) = open(dir.path());
    let (store, ids) = (&rig.store, [1, 2, 3].map(SegmentId));
    for id in ids {
        let writes = [
            Write::Header {
                spec: SegmentSpec { id, ..spec() },
            },
            Write::Start {
                start: Offset(0),
                table: TableSnapshot::default(),
            },
            records(0, 0, &[7; 10_000]),
        ];
        store
            .persist(
                Token(id.0),
                id,
                &writes,
                Durability::Synced,
                &rig.completions,
            )
            .unwrap();
    }
    let written = (0..6000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        store.unwritten_bytes() == 0
    });
    assert!(written);
    let cached = || ids.map(|id| store.log(id).unwrap().is_cached(Offset(0)));
    let first = store.read(ids[0], Offset(0), 1).unwrap();
    store.trim_cache(25_000, Duration::MAX);
    assert_eq!(cached(), [true, false, true]);

    assert_eq!(store.trim_cache(25_000, Duration::ZERO), 0);
    assert_eq!(cached(), [false; 3]);
    assert_eq!(store.read(ids[0], Offset(0), 1).unwrap(), first);
    rig.stop();
}
