//! The oracle checks the cluster from outside: producers' outcomes, consumers' deliveries, disk
//! contents and segment boundaries. Its methods panic at a violation. Ranges and consumers are
//! named by their index.

mod acks;
mod backups;
mod commands;
mod commits;
mod compactions;
mod copies;
mod decided;
mod fetches;
mod health;
mod log;
mod members;
mod merges;
mod objects;
mod precautions;
mod promises;
mod readers;
mod records;
mod testimony;
mod zones;

pub use commits::CommitId;
pub use log::SeenLog;
pub use members::{Answered, MemberCommit, Term};
pub use merges::is_merged;
pub use records::{RecordId, Resend};

use super::plan::Plan;
use super::process::Proc;
use decided::Boundaries;
use promises::Promises;
use readers::Readers;
use records::Records;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Offset, SegmentId};
use std::collections::BTreeMap;

/// Returns the longest time that one drifting clock can show while another shows `us`, if one of
/// the two is exact.
pub fn slowest_us(us: u64) -> u64 {
    us * 5 / 4 + 1
}

pub struct Oracle {
    /// The end of what each router has acknowledged to Kafka producers in each range.
    pub acked_ends: BTreeMap<(Proc, u32), Offset>,
    /// The commits of the Kafka group.
    pub commits: commits::Commits,
    /// The closed copies that each node has had.
    pub copies: copies::Copies,
    /// What metad's leader says about copies.
    pub health: health::Health,
    /// The members whose ranges routers assign.
    pub members: members::Members,
    /// What has happened to each object in the bucket.
    pub objects: objects::Objects,
    /// What the compactions have read and replaced.
    pub compactions: compactions::Compactions,
    /// The times between which each segment has got its records.
    pub merges: merges::Merges,
    /// The outcome of each record that a producer sent.
    pub records: Records,
    /// What each consumer has received.
    pub readers: Readers,
    /// The start and end of each segment.
    pub decided: Boundaries,
    /// The fences and acks that each replica has sent.
    pub promises: Promises,
    /// What corrupt replicas can still tell a recovery.
    pub testimony: testimony::Testimony,
}

impl Oracle {
    pub fn new(plan: &Plan) -> Self {
        Oracle {
            acked_ends: BTreeMap::new(),
            commits: Default::default(),
            copies: Default::default(),
            health: Default::default(),
            members: members::Members::new(plan),
            objects: Default::default(),
            compactions: Default::default(),
            merges: Default::default(),
            records: Records::default(),
            // The last range is the log of the Kafka group, and the last consumer is the operator.
            readers: Readers::new(plan.topic.ranges + 1, plan.sizes.consumers + 1),
            decided: Boundaries::default(),
            promises: Promises::default(),
            testimony: Default::default(),
        }
    }

    /// Checks a delivery. For consumer 0, also measures its latency up to `now`.
    pub fn delivered(
        &mut self,
        now: u64,
        consumer: u8,
        range: u32,
        offset: Offset,
        value: RecordId,
    ) {
        self.readers.delivered(consumer, range, offset, value);
        if consumer == 0 {
            self.records.delivered(now, value);
        }
    }

    /// Records that metad has committed an accepted loss. Returns whether it replaces a different
    /// decision, or `None` if the loss was already known.
    pub fn loss_accepted(
        &mut self,
        range: u32,
        segment: SegmentId,
        decision: Decision,
    ) -> Option<bool> {
        self.readers.loss_accepted(range, decision.end);
        self.records.loss_accepted(range, decision.end);
        self.decided.loss_accepted(segment, decision)
    }

    /// Checks the bounds that a node publishes to readers against all earlier claims.
    pub fn published(
        &mut self,
        segment: SegmentId,
        start: Option<Offset>,
        decision: Option<Decision>,
    ) {
        if let Some(start) = start {
            self.decided.starts(segment, start);
        }
        if let Some(decision) = decision {
            self.decided.ends(segment, decision);
        }
    }

    /// Checks that the consumer's final read was complete, and that the log matches all outcomes.
    pub fn check_full_read(&self, consumer: u8, range: u32) {
        let log = self.readers.log(range);
        self.readers.check_read_all(consumer, range);
        self.records
            .check_log(range, log, self.readers.log_start(range));
    }
}
