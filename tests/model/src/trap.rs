//! The traps (deliberate bugs) that the model can catch, with the configuration that shows each.

use crate::config::{self, ModelConfig};
use crate::properties::*;
use seamlog_wire::traps::Trap;

/// The most states to generate while looking for a trap's violation.
pub const TRAP_BOUND: usize = 5_000_000;

/// How the model catches one trap.
#[derive(Clone, Copy)]
pub struct TrapCase {
    /// A configuration in which the trap causes a violation.
    pub config: ModelConfig,
    /// The names of the properties that must fail there. Others may fail too.
    pub breaks: &'static [&'static str],
}

impl TrapCase {
    /// Returns `None` for `Trap::None`, and for a trap that is left to the random simulator.
    pub fn of(trap: Trap) -> Option<TrapCase> {
        let (config, breaks): (_, &[&str]) = match trap {
            Trap::AnyoneBegins => ("recovery", &[ONE_START, BEGIN_RIGHT]),
            Trap::CopiedSealsVote => ("two-agents-register", &[GATE, ONE_DECISION]),
            Trap::SwitchBehindClosedGate => ("chain", &[NO_LOSS, GATE, GATED_SWITCH]),
            Trap::PrimaryResumes => ("crash", &[NO_LOSS, ONE_RECORD]),
            Trap::AgentResumes => ("restart", &[ONE_START, EPOCH_END]),
            Trap::FenceNotRechecked => ("unordered", &[NO_LOSS, FENCE]),
            Trap::LostDiskVotes => ("lost-disk", &[NO_LOSS]),
            Trap::ReleasedIsChosen => ("release", &[CHOSEN_KEPT]),
            Trap::EarlyDuplicate => ("recovery", &[NO_LOSS, RETRY_WAITS]),
            Trap::AckAfterFence => ("recovery", &[FENCE]),
            Trap::EndShownEarly => ("recovery", &[ONE_DECISION, SHOWN_END]),
            Trap::TableDropped => ("producers", &[ONE_OFFSET]),
            Trap::RecoveryWaitsForAll => ("all-ack", &[LIVE]),
            Trap::BeginSentOnce => ("silenced", &[LIVE]),
            Trap::NoRelease => ("limit", &[LIVE]),
            _ => return None,
        };
        let config = config::named(config).expect("the configuration exists");
        Some(TrapCase { config, breaks })
    }

    /// Returns whether the trap makes the protocol get stuck, which only `check_liveness` detects.
    pub fn breaks_liveness(&self) -> bool {
        self.breaks.contains(&LIVE)
    }
}
