//! Coverage: the rare situations that a campaign must reach before its success means anything.

use super::plan::FaultMode;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

macro_rules! states {
    ($($name:ident $needs:ident $words:literal,)*) => {
        /// A situation whose occurrences the simulator counts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(usize)]
pub enum Sometimes { $(#[doc = $words] $name),* }

        impl Sometimes {
            pub const ALL: &'static [Sometimes] = &[$(Sometimes::$name),*];

            /// Returns the description that reports print.
            pub fn words(self) -> &'static str {
                match self { $(Sometimes::$name => $words),* }
            }

            fn need(self) -> Need {
                match self { $(Sometimes::$name => Need::$needs),* }
            }
        }

        const STATES: usize = [$($words),*].len();
    };
}

/// Which campaigns must reach a situation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    /// Every campaign.
    Always,
    /// Campaigns with faults.
    WithFaults,
    /// No campaign. The situation is too rare and is only counted.
    Never,
}

states! {
    SwitchLeaderless WithFaults "a primary switches while metad has no leader",
    BegunAndReclaimed WithFaults "a candidate is begun, and metad reclaims it",
    ReleaseAsked WithFaults "metad asks for a candidate's release",
    Released WithFaults "a primary releases a candidate",
    ReleaseLost WithFaults "a candidate is chosen after metad asked for its release",
    ZombieRefused WithFaults "a living primary's write is refused by a fence",
    ZombieResumes WithFaults "a primary wakes up after its segment was sealed by others",
    ThreeBoundaries Always "a consumer crosses three boundaries or more",
    EmptyPlanned Always "a planned roll of a segment with no record",
    EmptyRecovered WithFaults "a recovery of a segment with no record",
    TwoSoftMarks WithFaults "a second soft mark for one segment",
    TailsDisagree WithFaults "a recovery copies records to a lagging replica",
    SealFound WithFaults "a recovery finds the primary's seal entry",
    RouterBetween WithFaults "a router dies with a consumer at a segment boundary",
    CandidateDies WithFaults "the primary of a ready candidate dies before its use",
    PrimaryDiesSwitched WithFaults "a primary dies between its switch and the decision",
    SuccessorDiesGated WithFaults "a successor's primary dies behind its gate",
    SecondAgent WithFaults "a second agent is appointed for one segment",
    DeposedProposes WithFaults "a deposed leader of metad still proposes",
    WatchReset Always "a watcher falls behind and gets a snapshot",
    RecoveryDiskLost WithFaults "a recovery with a replica's disk lost",
    JournalFails WithFaults "a write or a sync of a journal fails",
    JournalRefuses WithFaults "a journal refuses a damaged disk",
    UnvouchedCut Never "a journal mistakes damage for a torn write",
    TrimUnderReader Always "a segment is deleted under a reader's stream",
    Missed Always "retention overtakes a reader",
    Straggler Always "a follower opens a segment that is already written",
    DuplicateAcross WithFaults "a retry is answered from before the boundary",
    DrainedAway WithFaults "a planned roll leaves a drained node",
    ReplicatedRecovery WithFaults "a recovery after a crash under ack = replicated",
    AllAckRolls Always "a roll where all replicas must ack",
    LossAccepted WithFaults "an operator accepts a loss",
    LossOverrules Never "an accepted loss overrules the nodes' decision",
    LossRead WithFaults "a reader crosses the gap of an accepted loss",
    LeaderCutOff WithFaults "a leader of metad is left with a minority",
    CutHoldsUp WithFaults "a message between nodes meets a cut",
    MessageLost WithFaults "a message between nodes is lost",
    MessageTwice WithFaults "a message between nodes arrives twice",
    DiskSlow WithFaults "a sync takes ten times as long",
    ClocksApart WithFaults "clocks are more than 10 ms apart",
    PowerLostBehindGate WithFaults "all nodes lose power while an end is undecided",
}

/// A count for each situation, indexed by the variant's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "BTreeMap<String, u64>", from = "BTreeMap<String, u64>")]
pub struct Reached([u64; STATES]);

impl Default for Reached {
    fn default() -> Self {
        Reached([0; STATES])
    }
}

impl Reached {
    /// Counts one occurrence.
    pub fn hit(&mut self, state: Sometimes) {
        self.0[state as usize] += 1;
    }

    /// Counts one occurrence if `holds` is `true`.
    pub fn hit_if(&mut self, state: Sometimes, holds: bool) {
        self.0[state as usize] += u64::from(holds);
    }

    pub fn count(&self, state: Sometimes) -> u64 {
        self.0[state as usize]
    }

    pub fn add(&mut self, other: &Reached) {
        self.0
            .iter_mut()
            .zip(other.0)
            .for_each(|(sum, more)| *sum += more);
    }

    /// Returns the counts capped at 1. Their sum over runs is a number of seeds.
    pub fn once(&self) -> Reached {
        Reached(self.0.map(|count| count.min(1)))
    }

    /// Returns the situations that `mode` requires and whose count is 0.
    pub fn never(&self, mode: FaultMode) -> impl Iterator<Item = Sometimes> + '_ {
        let due = move |state: &Sometimes| match state.need() {
            Need::Always => true,
            Need::WithFaults => mode == FaultMode::All,
            Need::Never => false,
        };
        Sometimes::ALL
            .iter()
            .copied()
            .filter(due)
            .filter(|state| self.count(*state) == 0)
    }
}

/// JSON reports use each situation's description as its key.
impl From<Reached> for BTreeMap<String, u64> {
    fn from(reached: Reached) -> Self {
        Sometimes::ALL
            .iter()
            .map(|state| (state.words().to_owned(), reached.count(*state)))
            .collect()
    }
}

impl From<BTreeMap<String, u64>> for Reached {
    fn from(counts: BTreeMap<String, u64>) -> Self {
        Reached(std::array::from_fn(|index| {
            counts
                .get(Sometimes::ALL[index].words())
                .copied()
                .unwrap_or(0)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_situations_that_were_never_reached_are_listed() {
        let mut reached = Reached::default();
        let required = Sometimes::ALL
            .iter()
            .filter(|state| state.need() != Need::Never);
        assert_eq!(reached.never(FaultMode::All).count(), required.count());
        for state in Sometimes::ALL
            .iter()
            .filter(|state| state.need() == Need::Always)
        {
            reached.hit(*state);
        }
        assert_eq!(reached.never(FaultMode::None).count(), 0);
        assert!(
            reached
                .never(FaultMode::All)
                .all(|state| state.need() == Need::WithFaults)
        );
        let mut twice = reached;
        twice.add(&reached);
        assert_eq!(twice.count(Sometimes::Missed), 2);
        assert_eq!(twice.once(), reached);
    }
}
