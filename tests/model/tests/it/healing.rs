//! The models of healing hold in all their states. The tests of `sim` switch their traps on.

use model::HEALING;

#[test]
fn healing_is_safe_and_live_in_every_state() {
    for model in HEALING {
        let report = (model.check)(0);
        assert!(report.failure.is_none(), "{}: {report}", model.name);
    }
}
