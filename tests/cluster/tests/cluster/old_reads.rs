//! A reader of old records keeps to a ceiling, and loses nothing by that.

use crate::rig::{Cluster, SMALL, array};

/// A busy machine cannot break a ceiling. The benchmark `reads` has the goals for speed.
#[test]
fn a_reader_of_old_records_is_held_to_the_set_rate() {
    let limits = "--set segd.limits.old_read_bytes_per_s=4MiB --set segd.limits.cache_bytes=1MiB";
    let cluster = Cluster::up(&format!("{SMALL} {limits}"));
    let line = "reads --tails 2 --pairs 1 --duration-s 3 --old-bytes 24MiB --no-fail";
    let report = cluster.loadgen(line);
    let mut ratios = array(&report["ratios"]).iter();
    let rates = ratios.find(|ratio| ratio["name"] == "reads_keep_half");
    let mib_per_s = &rates.expect("the report has it")["pairs"][0];
    let [beside_writers, alone] = [0, 1].map(|at| mib_per_s[at].as_f64().expect("a rate"));
    assert!(beside_writers > 0.0, "{report}");
    // The slack covers the newest records, which come from the cache.
    assert!(alone.max(beside_writers) < 8.0, "{report}");
    assert!(cluster.metric("segd", "old_read_pauses", "") > 0.0);
    for name in ["verified", "old_records_kept"] {
        let mut claims = array(&report["claims"]).iter();
        let holds = claims.any(|claim| claim["name"] == name && claim["holds"] == true);
        assert!(holds, "{report}");
    }
}
