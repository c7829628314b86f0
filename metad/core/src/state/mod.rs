//! The replicated state. It is a function of the committed log alone (invariant R11), so it uses no
//! clock, no random numbers and no hash maps.
//!
//! Each command's handler checks first and changes afterwards, so a refused command changes only
//! the version.

pub(crate) mod bucket;
mod census;
pub(crate) mod compaction;
mod departures;
mod disks;
mod history;
mod holders;
mod holdings;
mod holes;
mod invariants;
mod level;
mod lineage;
pub(crate) mod losses;
mod nodes;
mod page;
mod policy;
mod prepare;
mod read;
mod recent_rolls;
mod reclaim;
pub(crate) mod records;
mod roll;
mod routers;
mod snapshot;
mod table;
mod terse_page;
mod topics;
mod transitions;
mod trim;

pub use bucket::{BucketStep, RestorePoint, Restored, backup_reuse_ms};
pub use compaction::{CompactionFailure, CompactionPlan, CompactionStep};
pub use departures::{Departure, Reservation};
pub use history::HistoryMismatch;
pub use holders::{CopyChange, CopyStep};
pub use holes::{AcceptedHoles, SegmentHoles};
pub use invariants::BrokenInvariant;
pub use level::FormatLevel;
pub use read::{RangeView, SealInfo};
pub use snapshot::RestoreError;

use crate::{Command, MetaLimits, Outcome, Refusal};
use departures::Departures;
use holdings::Holdings;
use records::{NodeRecord, RangeRecord, SegmentRecord, TopicRecord};
use seamlog_wire::meta::{MetaItem, NodeView, SegmentView};
use seamlog_wire::topic::TopicOptions;
use seamlog_wire::{NodeId, RangeId, SegmentId, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use table::SegmentTable;

/// What became of all candidates so far. `made == used + reclaimed + open` (invariant R10).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CandidateCounts {
    /// Candidates ever created. Every segment starts as one, except an output of compaction.
    pub made: u64,
    /// Candidates that entered a chain.
    pub used: u64,
    /// Candidates that were not chosen and that all live replicas have deleted.
    pub reclaimed: u64,
    /// Candidates that are planned, ready or being reclaimed now.
    pub open: u64,
}

/// The cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Meta {
    /// Number of commands applied so far, including refused ones.
    version: u64,
    pub(crate) limits: MetaLimits,
    /// The cluster's id, its lineage and its leaders' terms.
    history: history::History,
    format_level: FormatLevel,
    /// The highest committed uptime: the total time for which the cluster has had a leader.
    uptime_ms: u64,
    /// One above the highest topic id used so far. Starts at 1, as do range and segment ids.
    pub(crate) next_topic: u64,
    /// The id of the next new range.
    next_range: u64,
    /// The id of the next new segment.
    next_segment: u64,
    /// Every node that has registered and was not removed.
    pub(crate) nodes: BTreeMap<NodeId, NodeRecord>,
    /// Every topic, including deleted ones.
    topics: BTreeMap<TopicId, TopicRecord>,
    /// The topics that are not deleted, by name.
    names: BTreeMap<String, TopicId>,
    /// Every range, including those of deleted topics.
    pub(crate) ranges: BTreeMap<RangeId, RangeRecord>,
    /// Every segment that may still be on the disk of a live node. A segment also stays until its
    /// candidates are removed.
    pub(crate) segments: SegmentTable,
    /// An index of the reclaiming and trimmed segments, which wait for their replicas to delete
    /// them.
    discarded: BTreeSet<SegmentId>,
    counters: CandidateCounts,
    /// The numbers and sizes of the sealed segments, by topic and by node.
    pub(crate) holdings: Holdings,
    /// The nodes that are absent, reserved for maintenance, leaving or removed.
    pub(crate) departures: Departures,
    /// Number of segments removed from `segments` that had been in a chain.
    removed_chosen: u64,
    /// Number of segments removed from `segments` that had never been in a chain.
    removed_unchosen: u64,
    #[serde(default, skip_serializing_if = "routers::Routers::is_unused")]
    routers: routers::Routers,
    #[serde(default, skip_serializing_if = "policy::PolicyRecord::is_unused")]
    policy: policy::PolicyRecord,
    #[serde(default, skip_serializing_if = "compaction::Compaction::is_unused")]
    pub(crate) compaction: compaction::Compaction,
    #[serde(default, skip_serializing_if = "bucket::BucketRecord::is_unused")]
    pub(crate) bucket: bucket::BucketRecord,
    #[serde(default, skip_serializing_if = "seamlog_wire::codec::is_default")]
    topic_defaults: TopicOptions,
    #[serde(default, skip_serializing_if = "seamlog_wire::codec::is_default")]
    census: census::Census,
    /// The views that the current command has changed. Empty except during [`Meta::apply`].
    #[serde(skip)]
    changed: ChangedViews,
}

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub outcome: Outcome,
    /// The new value of each view that changed: nodes, then topics, then segments. Empty for a
    /// refused command. A removed segment appears one last time, as `Reclaimed`.
    pub items: Vec<MetaItem>,
}

impl Applied {
    /// Returns the segments whose views changed.
    pub fn segments(&self) -> Vec<SegmentId> {
        let ids = self.items.iter().filter_map(|item| match item {
            MetaItem::Segment(view) => Some(view.spec.id),
            _ => None,
        });
        ids.collect()
    }
}

/// The views that the current command has changed, and that watchers must receive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct ChangedViews {
    /// A term has begun.
    term: bool,
    routers: bool,
    topic_defaults: bool,
    policy: Vec<seamlog_wire::policy::PolicyChange>,
    node: Option<NodeId>,
    /// The final view of a node that was removed.
    forgotten_node: Option<NodeView>,
    topics: BTreeSet<TopicId>,
    /// The ranges whose floor has risen: the offset below which a client has deleted the records.
    floors: BTreeSet<RangeId>,
    /// The value is the final view of a segment that was removed, and `None` for all others.
    segments: BTreeMap<SegmentId, Option<Box<SegmentView>>>,
}

/// What the handler of a command returns.
type CommandResult = Result<Outcome, Refusal>;

impl Default for Meta {
    fn default() -> Self {
        Meta::new(MetaLimits::default())
    }
}

impl Meta {
    /// Creates the empty state. Every member must start with the same limits.
    pub fn new(limits: MetaLimits) -> Self {
        Meta {
            version: 0,
            limits,
            history: Default::default(),
            format_level: FormatLevel::default(),
            uptime_ms: 0,
            next_topic: 1,
            next_range: 1,
            next_segment: 1,
            nodes: BTreeMap::new(),
            topics: BTreeMap::new(),
            names: BTreeMap::new(),
            ranges: BTreeMap::new(),
            segments: SegmentTable::default(),
            discarded: BTreeSet::new(),
            counters: CandidateCounts::default(),
            holdings: Holdings::default(),
            departures: Departures::default(),
            removed_chosen: 0,
            removed_unchosen: 0,
            routers: Default::default(),
            policy: Default::default(),
            compaction: Default::default(),
            bucket: Default::default(),
            topic_defaults: TopicOptions::default(),
            census: Default::default(),
            changed: ChangedViews::default(),
        }
    }

    /// Applies the next command of the log. Every command has an outcome in every state. Even a
    /// refused one raises the version.
    ///
    /// # Panics
    /// Panics if an invariant is broken, because continuing would spread the corruption.
    pub fn apply(&mut self, command: &Command) -> Applied {
        self.version += 1;
        let result = self.dispatch(command);
        if result.is_ok() {
            self.count_segments_if_due();
        }
        let changed = std::mem::take(&mut self.changed);
        assert!(
            result.is_ok() || changed == ChangedViews::default(),
            "{command:?} was refused but changed {changed:?}"
        );
        if let Err(violation) = self.check_after_change(changed.segments.keys()) {
            panic!("after {command:?}: {violation}");
        }
        let node = changed.node.and_then(|id| self.node(id).cloned());
        let node = node.or(changed.forgotten_node);
        let mut items = Vec::from_iter(node.map(MetaItem::Node));
        items.extend(changed.topics.iter().filter_map(|id| self.topic_item(*id)));
        items.extend(changed.floors.iter().filter_map(|id| self.floor_item(*id)));
        for (id, final_view) in changed.segments {
            let view = self.segment(id).map(Box::new).or(final_view);
            items.extend(view.map(MetaItem::Segment));
        }
        items.extend(
            self.history_point()
                .filter(|_| changed.term)
                .map(MetaItem::History),
        );
        if changed.routers {
            items.push(MetaItem::Routers(self.routers().to_vec()));
        }
        if changed.topic_defaults {
            items.push(MetaItem::TopicDefaults(self.topic_defaults));
        }
        items.extend(changed.policy.into_iter().map(MetaItem::Policy));
        let outcome = result.unwrap_or_else(|why| Outcome::Refused { why });
        Applied { outcome, items }
    }

    fn dispatch(&mut self, command: &Command) -> CommandResult {
        use Command::*;
        match command {
            BeginTerm { tag } => self.begin_term(*tag),
            RaiseLevel(level) => self.raise_level(level),
            ChangePolicy(changes) => self.change_policy(changes),
            AlterTopicDefaults(change) => self.alter_topic_defaults(change),
            RecordJournals { ends } => self.record_journals(ends),
            KeepOrphan { segment, node } => self.keep_orphan(*segment, *node),
            RecordShortened {
                segment,
                node,
                committed,
            } => self.record_shortened(*segment, *node, *committed),
            AcknowledgeLosses => self.acknowledge_losses(),
            RegisterNode(node) => self.register_node(node),
            RegisterRouter(router) => self.register_router(router),
            RemoveRouter { name } => self.remove_router(name),
            SetNodeState {
                id,
                incarnation,
                state,
            } => self.set_node_state(*id, *incarnation, *state),
            CreateTopic {
                id,
                name,
                config,
                placements,
                owner,
            } => self.create_topic(*id, name, config, placements, owner.as_deref()),
            AlterTopic {
                topic,
                expected,
                config,
            } => self.alter_topic(*topic, expected, config),
            AddRanges {
                topic,
                expected,
                placements,
            } => self.add_ranges(*topic, *expected, placements),
            DeleteRecords(starts) => self.delete_records(starts),
            DeleteTopic { topic } => self.delete_topic(*topic),
            PrepareRoot {
                range,
                attempt,
                replicas,
            } => self.prepare_root(*range, *attempt, replicas),
            Prepare {
                prior,
                attempt,
                replicas,
                trace,
            } => self.prepare(*prior, *attempt, replicas, *trace),
            MarkReady {
                segment,
                open_on,
                incarnation,
                opening,
            } => self.mark_ready(*segment, open_on, *incarnation, *opening),
            AskRelease { segment } => self.ask_release(*segment),
            Released {
                segment,
                node,
                incarnation,
            } => self.released(*segment, *node, *incarnation),
            Recover(appointment) => self.recover(appointment),
            CommitRoll(roll) => self.commit_roll(roll),
            Trim { range, first, keep } => self.trim(*range, *first, *keep),
            Compact { range, step } => self.compact(*range, step),
            RequestCompaction(heads) => self.request_compaction(heads),
            Bucket(step) => self.change_bucket(step),
            AdvanceUptime { uptime_ms } => {
                self.uptime_ms = self.uptime_ms.max(*uptime_ms);
                Ok(Outcome::Done)
            }
            ChangeCopies(changes) => self.change_copies(changes),
            AcceptHoles(accepted) => self.accept_holes(accepted),
            Depart { node, departure } => self.depart(*node, departure),
            ConfirmReclaimed { segment, node } => self.confirm_reclaimed(*segment, *node),
            RequestRoll {
                segment,
                expected,
                reason,
                trace,
            } => self.request_roll(*segment, *expected, *reason, *trace),
            GateOpened { segment, gate } => self.gate_opened(*segment, *gate),
            RollRecorded { segment, record_us } => self.roll_recorded(*segment, *record_us),
            RecordTimings {
                gates,
                commits_us,
                pauses,
            } => self.record_timings(gates, commits_us, pauses),
        }
    }

    /// Returns the record of a segment, or `UnknownSegment` if it never existed or was removed.
    pub(crate) fn try_record(&self, id: SegmentId) -> Result<&SegmentRecord, Refusal> {
        self.segments.get(&id).ok_or(Refusal::UnknownSegment(id))
    }

    /// Returns the record of a segment that must exist, such as a head or a listed candidate.
    /// Panics otherwise.
    pub(crate) fn record(&self, id: SegmentId) -> &SegmentRecord {
        self.segments.get(&id).expect("a linked segment exists")
    }

    /// Like [`Meta::record`], for a change that watchers do not see.
    fn record_mut(&mut self, id: SegmentId) -> &mut SegmentRecord {
        self.segments.get_mut(&id).expect("a linked segment exists")
    }

    /// Like [`Meta::record_mut`], and marks the segment's view as changed.
    fn change(&mut self, id: SegmentId) -> &mut SegmentRecord {
        self.changed.segments.insert(id, None);
        self.record_mut(id)
    }

    fn range_mut(&mut self, id: RangeId) -> &mut RangeRecord {
        self.ranges.get_mut(&id).expect("ranges are never removed")
    }

    /// Returns the refusal of a command that does not apply to segment `id` in its current state.
    fn wrong_state(&self, id: SegmentId) -> Refusal {
        Refusal::WrongState(id, self.record(id).state.name())
    }
}

#[cfg(test)]
mod tests;
