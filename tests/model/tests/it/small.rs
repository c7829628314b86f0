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

#[test]
fn a_late_add_and_a_late_batch_together_commit_an_aborted_record() {
    let failure = model::late_add_and_late_batch().failure;
    let failure = failure.expect("the hole has closed: take it out of the guarantees");
    println!("{failure}");
    for part in ["T3", "Reconnect", "Rewind"] {
        assert!(failure.contains(part), "{failure}");
    }
}
