//! Constructors for commands, and assertions about their outcomes. Tests name nodes and segments by
//! plain numbers.

use metad_core::*;
use seamlog_wire::identity::DiskClaim;
use seamlog_wire::meta::{NodeState, SegmentState, SegmentView};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Epoch, Incarnation, NodeId, Offset, RangeId, SegmentId, TopicId};

/// The first range that a test creates.
pub const RANGE: RangeId = RangeId(1);

pub fn node_ids(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Returns the registration of `segd-{id}`, which has a failure domain of its own.
pub fn registration(id: u32, incarnation: u64) -> Registration {
    Registration {
        id: NodeId(id),
        name: format!("segd-{id}"),
        addr: format!("127.0.0.1:{}", 7200 + id),
        zone: format!("rack-{id}"),
        incarnation: Incarnation(incarnation),
        disk: DiskClaim {
            earlier: vec![Incarnation(incarnation.saturating_sub(1))],
            journal_end: 0,
        },
    }
}

pub fn register(id: u32, incarnation: u64) -> Command {
    Command::RegisterNode(registration(id, incarnation))
}

pub fn set_state(id: u32, incarnation: u64, state: NodeState) -> Command {
    Command::SetNodeState {
        id: NodeId(id),
        incarnation: Incarnation(incarnation),
        state,
    }
}

/// Returns the default topic settings after `change`.
pub fn config_with(change: impl FnOnce(&mut TopicConfig)) -> TopicConfig {
    let mut config = TopicConfig::default();
    change(&mut config);
    config
}

/// Returns `CreateTopic`. `placements` holds the replicas of each range's first segment.
pub fn create(id: u64, name: &str, config: &TopicConfig, placements: &[&[u32]]) -> Command {
    let placements = placements.iter().map(|p| node_ids(p)).collect();
    Command::CreateTopic {
        id: TopicId(id),
        name: name.to_owned(),
        config: config.clone(),
        placements,
        owner: None,
    }
}

/// Returns `PrepareRoot`: another candidate for the first segment of [`RANGE`].
pub fn prepare_root(attempt: u32, replicas: &[u32]) -> Command {
    Command::PrepareRoot {
        range: RANGE,
        attempt,
        replicas: node_ids(replicas),
    }
}

/// Returns `Prepare`: a candidate to follow `prior`, on `replicas` with the primary first.
pub fn prepare(prior: u64, attempt: u32, replicas: &[u32]) -> Command {
    Command::Prepare {
        prior: SegmentId(prior),
        attempt,
        replicas: node_ids(replicas),
        trace: None,
    }
}

/// Returns `MarkReady`, as reported by this incarnation of the segment's primary. Its placement,
/// commit and opening took 1, 11 and 22 microseconds.
pub fn ready(segment: u64, open_on: &[u32], incarnation: u64) -> Command {
    Command::MarkReady {
        segment: SegmentId(segment),
        open_on: node_ids(open_on),
        incarnation: Incarnation(incarnation),
        opening: OpeningStats {
            placement_us: 1,
            commit_us: 11,
            open_us: 22,
        },
    }
}

/// Returns `Recover` for the agent's first incarnation, with its candidate on `replicas`.
pub fn recover(segment: u64, agent: u32, expected_epoch: u64, replicas: &[u32]) -> Command {
    Command::Recover(Appointment {
        segment: SegmentId(segment),
        agent: NodeId(agent),
        agent_incarnation: Incarnation(1),
        expected_epoch: Epoch(expected_epoch),
        replicas: node_ids(replicas),
        trace: None,
        loss_accepted: false,
    })
}

/// Returns `CommitRoll` for a segment of 100 bytes. Its `ready_us` is 33.
pub fn roll(segment: u64, end: u64, next: u64, by: RollBy) -> Command {
    Command::CommitRoll(RollDecision {
        ready_us: 33,
        bytes: 100,
        ..RollDecision::new(SegmentId(segment), Offset(end), SegmentId(next), by)
    })
}

/// Returns `CommitRoll`, as decided by the segment's primary.
pub fn by_primary(segment: u64, end: u64, next: u64) -> Command {
    roll(segment, end, next, RollBy::Planned)
}

/// Returns `CommitRoll`, as decided by the recovery agent of `epoch`.
pub fn by_agent(segment: u64, end: u64, next: u64, epoch: u64) -> Command {
    roll(segment, end, next, RollBy::Recovery(Epoch(epoch)))
}

/// Returns `AskRelease`, which asks the old primary to give up the candidate `segment`.
pub fn ask_release(segment: u64) -> Command {
    let segment = SegmentId(segment);
    Command::AskRelease { segment }
}

/// Returns `Released`: the old primary, `node`, has given up the candidate `segment`.
pub fn released(segment: u64, node: u32, incarnation: u64) -> Command {
    Command::Released {
        segment: SegmentId(segment),
        node: NodeId(node),
        incarnation: Incarnation(incarnation),
    }
}

/// Returns `Trim` for the segments of [`RANGE`] from `first` up to but excluding `keep`.
pub fn trim(first: u64, keep: u64) -> Command {
    Command::Trim {
        range: RANGE,
        first: SegmentId(first),
        keep: SegmentId(keep),
    }
}

/// Returns `ConfirmReclaimed`: `node` has deleted its replica of `segment`.
pub fn confirm(segment: u64, node: u32) -> Command {
    Command::ConfirmReclaimed {
        segment: SegmentId(segment),
        node: NodeId(node),
    }
}

/// Returns a state with nodes 1 to 5, all in incarnation 1, and no topic.
pub fn cluster(limits: MetaLimits) -> Meta {
    let mut meta = Meta::new(limits);
    for id in 1..=5 {
        meta.accepts(register(id, 1));
    }
    meta
}

/// Returns a state with five nodes and a topic of one range. Its head is segment 1, on nodes 1, 2
/// and 3.
pub fn one_range() -> Meta {
    one_range_with(MetaLimits::default())
}

/// Like [`one_range`], with other limits.
pub fn one_range_with(limits: MetaLimits) -> Meta {
    let mut meta = cluster(limits);
    meta.accepts(create(1, "t", &TopicConfig::default(), &[&[1, 2, 3]]));
    meta.accepts(ready(1, &[1, 2, 3], 1));
    meta
}

/// Applies commands and asserts their outcome.
pub trait ApplyChecked {
    /// Asserts that the command succeeds.
    fn accepts(&mut self, command: Command) -> Applied;

    /// Asserts that the command changes nothing but the version, and returns its outcome.
    fn is_unchanged_by(&mut self, command: Command) -> Outcome;

    /// Asserts that the command succeeds, and that a repetition has the same outcome and changes
    /// nothing.
    fn accepts_twice(&mut self, command: Command) -> Applied {
        let applied = self.accepts(command.clone());
        assert_eq!(self.is_unchanged_by(command), applied.outcome);
        applied
    }

    /// Asserts that the command is refused and changes nothing.
    #[track_caller]
    fn refuses(&mut self, command: Command) -> Refusal {
        let outcome = self.is_unchanged_by(command);
        outcome.refusal().expect("the command is refused").clone()
    }

    /// Has each of `nodes` confirm that it has deleted the segment.
    fn confirm_all(&mut self, segment: u64, nodes: impl IntoIterator<Item = u32>) {
        for node in nodes {
            self.accepts(confirm(segment, node));
        }
    }
}

impl ApplyChecked for Meta {
    fn accepts(&mut self, command: Command) -> Applied {
        let applied = self.apply(&command);
        assert_eq!(applied.outcome.refusal(), None, "{command:?}");
        applied
    }

    fn is_unchanged_by(&mut self, command: Command) -> Outcome {
        let before = self.clone();
        let applied = self.apply(&command);
        assert_eq!(applied.items, [], "{command:?}");
        assert_only_version_changed(before, self.clone());
        applied.outcome
    }
}

/// Asserts that the state refuses the command for a reason that matches the pattern.
macro_rules! assert_refused {
    ($meta:expr, $command:expr, $reason:pat) => {
        let why = $meta.refuses($command);
        assert!(matches!(why, $reason), "{why:?}");
    };
}
pub(crate) use assert_refused;

/// Asserts that the version rose by exactly one and that all else is equal.
pub fn assert_only_version_changed(mut before: Meta, mut after: Meta) {
    assert_eq!(after.version(), before.version() + 1);
    before.forget_version();
    after.forget_version();
    assert_eq!(before, after);
}

/// Returns the numbers of candidates that were made, used and reclaimed, and that are still open.
pub fn made_used_reclaimed_open(meta: &Meta) -> [u64; 4] {
    let counts = meta.counters();
    [counts.made, counts.used, counts.reclaimed, counts.open]
}

/// Returns the segments of [`RANGE`], from its log start to its head.
pub fn chain(meta: &Meta) -> Vec<u64> {
    meta.chain(RANGE).map(|id| id.0).collect()
}

/// Returns the view of [`RANGE`].
pub fn range(meta: &Meta) -> RangeView {
    meta.range(RANGE).expect("the range exists")
}

pub fn sealed(start: u64, end: u64, next: u64) -> SegmentState {
    let start = Offset(start);
    let end = Offset(end);
    let next = SegmentId(next);
    SegmentState::Sealed { start, end, next }
}

/// Returns whether the segment once existed and has been removed from the state.
pub fn was_removed(meta: &Meta, segment: u64) -> bool {
    meta.segment(SegmentId(segment)).is_none() && meta.was_removed(SegmentId(segment))
}

/// Returns the segment's view. Panics if the segment is unknown or removed.
pub fn view(meta: &Meta, segment: u64) -> SegmentView {
    meta.segment(SegmentId(segment))
        .expect("the segment exists")
}

/// Returns the segment's state. Panics if the segment is unknown or removed.
pub fn state(meta: &Meta, segment: u64) -> SegmentState {
    view(meta, segment).state
}
