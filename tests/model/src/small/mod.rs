//! Small models of healing, the bucket, transactions and groups, each explored to its last state.
//!
//! `copies` follows one sealed segment through repairs and moves, with metad's real state and
//! planner. `disks` follows one node through starts from any disk, with its real identity file and
//! metad's real verdicts. The rest of a node is a few lines in each model.
//!
//! `objects` follows one sealed segment into the bucket, with metad's real state and planner, and
//! the node's real verdict on a reading. `swaps` follows one compaction in a range with a
//! bucket, with the same state and planner.
//!
//! `commits` follows one producer's transactions, with the real coordinator, producer table and
//! filter. `reads` follows one reader across a compaction, with the real filter and rewriter.
//!
//! `groups` follows two members and two routers, with the real coordinator and state machine.

mod bucket;
mod commits;
mod copies;
mod disks;
mod explore;
mod groups;
mod leader;
mod metas;
mod objects;
mod reads;
mod swaps;

pub use commits::late_add_and_late_batch;
pub use explore::SmallReport;

use seamlog_wire::traps::Trap;

/// A model with its bounds.
#[derive(Clone, Copy)]
pub struct SmallModel {
    /// Selects the model on the command line of `sim model`.
    pub name: &'static str,
    /// One line for `sim model --list`.
    pub about: &'static str,
    /// The traps (bugs that a test can switch on) that the model catches, each with the invariant
    /// in docs/internals/design that then fails, such as `H3`.
    pub catches: &'static [(Trap, &'static str)],
    /// Explores all states, with the trap that is active. The argument is the number of faults to
    /// allow beyond those that `about` names.
    pub check: fn(u8) -> SmallReport,
}

pub const SMALL: &[SmallModel] = &[
    SmallModel {
        name: "copies",
        about: "a sealed segment on three nodes is repaired and moved, under any three faults",
        catches: &[
            (Trap::GoodHoldersNotRechecked, "H3"),
            (Trap::SpareDeletedBlindly, "H2"),
            (Trap::UnreadCopiesVouch, "H15"),
        ],
        check: |more| explore::explore(copies::Copies::default(), 3 + more),
    },
    SmallModel {
        name: "disks",
        about: "a node starts from blank, old, cloned and foreign disks, under any four faults",
        catches: &[
            (Trap::OldImageTrusted, "H5"),
            (Trap::ShortJournalTrusted, "H5"),
            (Trap::FormerDiskCreates, "H5"),
            (Trap::AnyHistoryAccepted, "H7"),
        ],
        check: |more| explore::explore(disks::Disks::default(), 4 + more),
    },
    SmallModel {
        name: "objects",
        about: "a sealed segment is uploaded, offloaded, deleted and restored, with two faults",
        catches: &[
            (Trap::NoReadBack, "B1"),
            (Trap::UploaderChecksItself, "B1"),
            (Trap::StaleReading, "B2"),
            (Trap::FreeBeforeBackup, "B2"),
            (Trap::GcTakesUnnamed, "B3"),
            (Trap::GcBeforeBackup, "B3"),
            (Trap::TimeoutIsCorruption, "B5"),
        ],
        check: |more| explore::explore(objects::Objects::new(), 2 + more),
    },
    SmallModel {
        name: "swaps",
        about: "a range is uploaded, compacted and backed up, and all disks burn at any moment",
        catches: &[(Trap::SwapBeforeUpload, "B5")],
        check: |more| explore::explore(swaps::Swaps::new(2 + u64::from(more)), 1),
    },
    SmallModel {
        name: "commits",
        about: "two transactions on two ranges and two routers, under any one fault",
        catches: &[
            (Trap::LateEndCounts, "T1"),
            (Trap::LateAddVouches, "T1"),
            (Trap::StaleEntryCounts, "T1"),
            (Trap::AddBeforeMarkers, "T2"),
            (Trap::EarlyMarkerRetry, "T2"),
            (Trap::OldMarkerCounts, "T3"),
            (Trap::HangingAbortsLaterWrites, "T3"),
            (Trap::RetryAcrossMarker, "T5"),
            (Trap::RetryWithOtherRecords, "T5"),
            (Trap::LateSuccessorWritten, "T5"),
        ],
        check: |more| explore::explore(commits::Commits, 1 + more),
    },
    SmallModel {
        name: "reads",
        about: "a reader gets any mix of the entries before and after one compaction",
        catches: &[(Trap::FilterCrossesSwap, "T3")],
        check: |more| explore::explore(reads::Reads { writes: 3 + more }, 1),
    },
    SmallModel {
        name: "group-joins",
        about: "a second member of the SDK joins at another router, under any two faults",
        catches: &[
            (Trap::RevocationReleases, "G1"),
            (Trap::LaggingRouterRefuses, "G2"),
        ],
        check: |more| explore::explore(groups::JOINS, 2 + more),
    },
    SmallModel {
        name: "group-kafka",
        about: "a second Kafka client joins at another router, under any two faults",
        catches: &[],
        check: |more| explore::explore(groups::KAFKA, 2 + more),
    },
    SmallModel {
        name: "group-leases",
        about: "a member of the SDK and its router fall silent, under any two faults",
        catches: &[
            (Trap::LateEvictionCounts, "G2"),
            (Trap::LeaseFromMemory, "G5"),
            (Trap::TakeoverEvicts, "G2"),
        ],
        check: |more| explore::explore(groups::LEASES, 2 + more),
    },
    SmallModel {
        name: "group-mixed",
        about: "a Kafka client beside the SDK and its router fall silent, under any two faults",
        catches: &[],
        check: |more| explore::explore(groups::MIXED, 2 + more),
    },
    SmallModel {
        name: "group-commits",
        about: "a member commits or seeks as its range moves, under any two faults",
        catches: &[(Trap::FormerOwnerCommits, "G3")],
        check: |more| explore::explore(groups::COMMITS, 2 + more),
    },
    SmallModel {
        name: "group-pending",
        about: "a member commits in a transaction as its range moves, under any two faults",
        catches: &[(Trap::PendingRangeAcquired, "G4")],
        check: |more| explore::explore(groups::PENDING, 2 + more),
    },
    SmallModel {
        name: "group-evictions",
        about: "a member commits or leaves around its eviction, under any two faults",
        catches: &[],
        check: |more| explore::explore(groups::EVICTIONS, 2 + more),
    },
];

impl SmallModel {
    /// Returns the model that catches `trap`, if one does.
    pub fn catching(trap: Trap) -> Option<&'static SmallModel> {
        SMALL
            .iter()
            .find(|model| model.catches.iter().any(|(it, _)| *it == trap))
    }
}
