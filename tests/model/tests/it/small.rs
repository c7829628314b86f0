//! The small models hold in all their states. The tests of `sim` switch their traps on.

use model::SMALL;

#[test]
fn each_small_model_is_safe_and_live_in_every_state() {
    for model in SMALL {
        let report = (model.check)(0);
        assert!(report.failure.is_none(), "{}: {report}", model.name);
        println!("{}: {report}", model.name);
    }
}
