//! Counters of what happened in a run, or summed over a campaign.

use super::coverage::Coverage;
use segd_core::io::Counter;
use serde::{Deserialize, Serialize};

/// Declares [`Stats`] so that `add` cannot forget a counter.
macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        #[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
        pub struct Stats {
            $($(#[$doc])* pub $name: u64,)*
            /// How often each rare situation occurred.
            pub reached: Coverage,
        }

        impl Stats {
            pub fn add(&mut self, other: &Stats) {
                $(self.$name += other.$name;)*
                self.reached.add(&other.reached);
            }
        }
    };
}

counters! {
    /// Inputs that the cores have taken.
    events,
    /// The simulated duration.
    simulated_us,
    /// Writes to network streams, including retries.
    messages,
    /// Records acknowledged to producers.
    acks,
    /// Records whose append failed.
    failed_appends,
    /// Failed records that may have been written nevertheless.
    indeterminate,
    /// Records delivered to consumers, including the final read.
    deliveries,
    /// Rolls in metad's history, planned or not.
    rolls,
    /// Rolls that a recovery decided.
    unplanned_rolls,
    /// Planned rolls that metad asked for, to even out the load.
    moves_for_load,
    recoveries_started,
    /// Candidates that metad created.
    candidates,
    /// Candidates that metad reclaimed.
    reclaimed,
    /// Switches of a primary to its successor.
    switches,
    /// Switches that were due before a successor was ready.
    switches_not_ready,
    /// Appends that a primary held back.
    appends_waited,
    /// Retried batches that a producer table recognized.
    duplicates,
    /// Writes that a fenced replica refused.
    writes_fenced,
    /// Retransmissions to replicas.
    resends,
    /// Successors whose gate opened, so that they could commit.
    gates_opened,
    /// Segments sealed without a record.
    empty_segments,
    crashes,
    pauses,
    /// Times that metad lost its leader.
    leaders_lost,
    /// Disks replaced by empty ones.
    disks_lost,
    /// Orders to repair a copy, including repeated ones.
    repairs_ordered,
    /// Segment boundaries that consumers read across before the final read.
    boundaries_crossed,
    /// Commands that raised a log start.
    trims,
    /// Replicas that nodes deleted for retention.
    trimmed_replicas,
}

impl Stats {
    /// Adds an event that a node has counted. Ignores events that have no field here.
    pub fn count(&mut self, counter: Counter) {
        match counter {
            Counter::Switched => self.switches += 1,
            Counter::SwitchedNotReady => self.switches_not_ready += 1,
            Counter::AppendsWaited => self.appends_waited += 1,
            Counter::Duplicates => self.duplicates += 1,
            Counter::WritesFenced => self.writes_fenced += 1,
            Counter::GateOpened => self.gates_opened += 1,
            Counter::Resends => self.resends += 1,
            Counter::RecoveryStarted => self.recoveries_started += 1,
            _ => {}
        }
    }
}
