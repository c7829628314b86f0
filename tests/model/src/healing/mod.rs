//! Two small models of healing, each explored to its last state.
//!
//! `copies` follows one sealed segment through repairs and moves, with metad's real state and
//! planner. `disks` follows one node through starts from any disk, with its real identity file and
//! metad's real verdicts. The rest of a node is a few lines in each model.

mod copies;
mod disks;
mod explore;
mod leader;
mod metas;

pub use explore::HealingReport;

use seam_wire::traps::Trap;

/// A model with its bounds.
#[derive(Clone, Copy)]
pub struct HealingModel {
    /// Selects the model on the command line of `sim model`.
    pub name: &'static str,
    /// One line for `sim model --list`.
    pub about: &'static str,
    /// The traps (bugs that a test can switch on) that the model catches, each with the invariant
    /// of ARCHITECTURE.md that then fails, such as `H3`.
    pub catches: &'static [(Trap, &'static str)],
    /// Explores all states, with the trap that is active. The argument is the number of faults to
    /// allow beyond those that `about` names.
    pub check: fn(u8) -> HealingReport,
}

pub const HEALING: &[HealingModel] = &[
    HealingModel {
        name: "copies",
        about: "a sealed segment on three nodes is repaired and moved, under any three faults",
        catches: &[
            (Trap::GoodHoldersNotRechecked, "H3"),
            (Trap::SpareDeletedBlindly, "H2"),
            (Trap::UnreadCopiesVouch, "H15"),
        ],
        check: |more| explore::explore(copies::Copies::default(), 3 + more),
    },
    HealingModel {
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
];

impl HealingModel {
    /// Returns the model that catches `trap`, if one does.
    pub fn catching(trap: Trap) -> Option<&'static HealingModel> {
        HEALING
            .iter()
            .find(|model| model.catches.iter().any(|(it, _)| *it == trap))
    }
}
