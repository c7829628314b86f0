//! The configurations. All steps and faults together would have too many states.

use super::Groups;
use super::Step::*;
use seamlog_group::membership::MemberKind::{Kafka, Sdk};
use seamlog_wire::txn::Outcome;

/// A second member joins, while requests and entries are lost, late or repeated.
pub const JOINS: Groups = Groups {
    kinds: [Sdk, Sdk],
    settled: 1,
    steps: &[Arrive(0), Arrive(1)],
    faults: &[
        Turn(0),
        Turn(1),
        Duplicate(0),
        Duplicate(1),
        Crash(0),
        Crash(1),
    ],
};

/// The same for Kafka's clients.
pub const KAFKA: Groups = Groups {
    kinds: [Kafka, Kafka],
    ..JOINS
};

/// The first member commits or seeks, while a range moves to the second.
pub const COMMITS: Groups = Groups {
    steps: &[Commit(0), Seek(0), Arrive(0), Arrive(1)],
    faults: &[Turn(0), Duplicate(0), Crash(0)],
    ..JOINS
};

/// The same with an offset in a transaction.
pub const PENDING: Groups = Groups {
    steps: &[
        Transact(0),
        End(Outcome::Commit),
        End(Outcome::Abort),
        AbortHanging,
        Arrive(0),
        Arrive(1),
    ],
    ..COMMITS
};

/// Both members read, while time passes, and the second one or its router falls silent.
pub const LEASES: Groups = Groups {
    kinds: [Sdk, Sdk],
    settled: 2,
    steps: &[Tick, Retry(1), Thaw(1), Resume(1), Arrive(0), Arrive(1)],
    faults: &[Freeze(1), Pause(1), Kill(1), Crash(0), Crash(1)],
};

/// The same with a Kafka client as the second member.
pub const MIXED: Groups = Groups {
    kinds: [Sdk, Kafka],
    ..LEASES
};

/// The second member commits or leaves, and may be evicted meanwhile.
pub const EVICTIONS: Groups = Groups {
    steps: &[
        Tick,
        Resume(1),
        Leave(1),
        Commit(1),
        Transact(1),
        End(Outcome::Commit),
        End(Outcome::Abort),
        AbortHanging,
        Arrive(0),
        Arrive(1),
    ],
    faults: &[Pause(1), Crash(1)],
    ..LEASES
};
