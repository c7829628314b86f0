//! The configurations. All steps and faults together would have too many states.

use super::Groups;
use super::Step::*;
use seamlog_group::membership::MemberKind::{Kafka, Sdk};
use seamlog_wire::txn::Outcome;

pub const JOINS: Groups = Groups {
    kinds: [Sdk, Sdk],
    settled: 1,
    steps: &[Arrive(0), Arrive(1)],
    faults: &[Turn(0), Turn(1), Duplicate(0), Duplicate(1), Crash(0), Crash(1)],
};

pub const LEASES: Groups = Groups {
    kinds: [Sdk, Sdk],
    settled: 2,
    steps: &[Retry(0), Retry(1), Thaw(0), Thaw(1), Resume(1), Arrive(0), Arrive(1)],
    faults: &[Freeze(0), Freeze(1), Pause(1), Kill(1), Crash(0), Crash(1)],
};

pub const OFFSETS: Groups = Groups {
    kinds: [Sdk, Sdk],
    settled: 1,
    steps: &[Commit(0), Seek(0), Leave(0), Transact(0), End(Outcome::Commit), End(Outcome::Abort), AbortHanging, Arrive(0), Arrive(1)],
    faults: &[Turn(0), Duplicate(0), Crash(0), Kill(0)],
};

pub const KAFKA: Groups = Groups {
    kinds: [Kafka, Kafka],
    settled: 1,
    steps: &[Arrive(0), Arrive(1)],
    faults: &[Turn(0), Turn(1), Duplicate(0), Duplicate(1), Crash(0), Crash(1)],
};
