//! Applies random command histories. The state asserts its invariants after every command. These
//! tests add that replay gives the same bytes (invariant R11), that starts and ends never change
//! (invariants R3 and R5), and that a watcher's views match the state.

use crate::common::*;
use metad_core::{Appointment, Command, Meta, OpeningStats, Outcome, RollBy};
use proptest::prelude::*;
use seamlog_wire::meta::{MetaItem, NodeState, RollReason, SegmentState, SegmentView};
use seamlog_wire::report::GateStats;
use seamlog_wire::topic::{Placement, TopicConfig};
use seamlog_wire::{Epoch, Incarnation, NodeId, RangeId, SegmentId, TopicId, TraceContext};
use std::collections::BTreeMap;

/// Random numbers from which [`command`] builds a command. The first one selects its kind.
type Dice = [u32; 6];

fn pick<T: Clone>(from: &[T], die: u32) -> Option<T> {
    from.get(die as usize % from.len().max(1)).cloned()
}

fn replicas(die: u32, count: u32) -> Vec<NodeId> {
    (0..count)
        .map(|i| NodeId(1 + (die + i * (1 + die / 7 % 2)) % 6))
        .collect()
}

/// Returns the node's current incarnation, or one time in eight the previous one.
fn incarnation_of(meta: &Meta, node: NodeId, die: u32) -> Incarnation {
    let current = meta.node(node).map_or(1, |n| n.incarnation.0);
    Incarnation(current - u64::from(die.is_multiple_of(8)))
}

/// Picks a segment that matches `wanted`. Picks any segment if none matches, and one time in eight.
fn target(meta: &Meta, die: u32, wanted: impl Fn(&SegmentView) -> bool) -> SegmentId {
    let all: Vec<_> = meta.segments().collect();
    let fitting: Vec<_> = all.iter().filter(|s| wanted(s)).cloned().collect();
    let from = if die.is_multiple_of(8) || fitting.is_empty() {
        &all
    } else {
        &fitting
    };
    pick(from, die / 8).map_or(SegmentId(u64::from(die % 40)), |s| s.spec.id)
}

fn is_open(s: &SegmentView) -> bool {
    matches!(s.state, SegmentState::Open { .. })
}

fn is_discarded(s: &SegmentView) -> bool {
    s.state.is_discarded()
}

fn is_ready(s: &SegmentView) -> bool {
    matches!(s.state, SegmentState::Ready { .. })
}

fn is_candidate(s: &SegmentView) -> bool {
    s.state.is_candidate()
}

/// Builds a command that is usually valid in `meta`, and sometimes nonsense.
fn command(meta: &Meta, d: Dice) -> Command {
    let attempt = |prior: SegmentId, die: u32| {
        let siblings = meta.segments().filter(|s| s.spec.prior == Some(prior));
        siblings.count() as u32 + u32::from(!die.is_multiple_of(8))
    };
    let replicas_of = |id| meta.segment(id).map_or(replicas(0, 3), |s| s.spec.replicas);
    match d[0] % 22 {
        0 => register(1 + d[1] % 6, 1 + u64::from(d[2] % 4)),
        1 => {
            let id = NodeId(1 + d[1] % 6);
            let state = [NodeState::Live, NodeState::Draining, NodeState::Dead][d[2] as usize % 3];
            set_state(id.0, incarnation_of(meta, id, d[3]).0, state)
        }
        2 => {
            let (r, a) = [(3, 2), (3, 3), (1, 1), (2, 2)][d[1] as usize % 4];
            let config = TopicConfig {
                ranges: 1 + d[2] % 2,
                replicas: r,
                ack_quorum: a,
                ..TopicConfig::default()
            };
            let placements = (0..config.ranges)
                .map(|i| replicas(d[3] + i, r.into()))
                .collect();
            let id = TopicId(1 + u64::from(d[4] % 5));
            Command::CreateTopic {
                id,
                name: format!("t{}", d[5] % 4),
                config,
                placements,
                owner: None,
            }
        }
        3 => {
            let topic = TopicId(1 + u64::from(d[1] % 4));
            let expected = meta
                .topic(topic)
                .map_or_else(TopicConfig::default, |t| t.config);
            let placement = [Placement::Sticky, Placement::RoundRobin][d[2] as usize % 2];
            let config = TopicConfig {
                placement,
                ..expected.clone()
            };
            Command::AlterTopic {
                topic,
                expected,
                config,
            }
        }
        4 if d[1].is_multiple_of(8) => Command::DeleteTopic {
            topic: TopicId(1 + u64::from(d[2] % 4)),
        },
        4 => {
            let range = RangeId(1 + u64::from(d[1] % 6));
            Command::PrepareRoot {
                range,
                attempt: 1 + d[2] % 5,
                replicas: replicas(d[3], 1 + d[4] % 3),
            }
        }
        5..=7 => {
            let prior = target(meta, d[1], |s| is_open(s) || is_ready(s));
            let replicas = replicas(d[3], replicas_of(prior).len() as u32);
            Command::Prepare {
                prior,
                attempt: attempt(prior, d[2]),
                replicas,
                trace: trace(d[4]),
            }
        }
        8..=11 => {
            let segment = target(meta, d[1], is_candidate);
            let mut open_on = replicas_of(segment);
            let incarnation = incarnation_of(meta, open_on[0], d[3]);
            open_on.pop_if(|_| d[2].is_multiple_of(3));
            Command::MarkReady {
                segment,
                open_on,
                incarnation,
                opening: OpeningStats {
                    open_us: 2,
                    ..OpeningStats::default()
                },
            }
        }
        12 => ask_release(target(meta, d[1], is_candidate).0),
        13 => {
            let segment = target(meta, d[1], |s| s.release_asked);
            let prior = meta
                .segment(segment)
                .and_then(|s| s.spec.prior)
                .and_then(|p| meta.segment(p));
            let node = prior.as_ref().map_or(NodeId(1), |p| p.spec.primary());
            let incarnation = prior
                .and_then(|p| p.primary_incarnation)
                .unwrap_or(Incarnation(u64::from(d[2] % 3)));
            released(segment.0, node.0, incarnation.0)
        }
        14 => {
            let segment = target(meta, d[1], is_open);
            let agent = pick(&replicas_of(segment), d[2]).unwrap();
            let recovery = meta.segment(segment).and_then(|s| s.recovery);
            Command::Recover(Appointment {
                segment,
                agent,
                agent_incarnation: incarnation_of(meta, agent, d[3]),
                expected_epoch: recovery.map_or(Epoch(0), |r| r.epoch),
                replicas: replicas(d[4], replicas_of(segment).len() as u32),
                trace: trace(d[5]),
                loss_accepted: d[3] % 4 == 3,
            })
        }
        15..=16 => {
            let segment = target(meta, d[1], is_open);
            let next = target(meta, d[2], |s| {
                s.spec.prior == Some(segment) && is_candidate(s)
            });
            let start = meta.segment(segment).and_then(|s| s.state.start());
            let start = start.unwrap_or_default().0;
            let end =
                (start + u64::from(d[3] % 9)).saturating_sub(u64::from(d[4].is_multiple_of(8)));
            let epoch = Epoch(u64::from(d[5] / 2 % 4));
            let by = if d[5].is_multiple_of(2) {
                RollBy::Planned
            } else {
                RollBy::Recovery(epoch)
            };
            let mut command = roll(segment.0, end, next.0, by);
            if let Command::CommitRoll(roll) = &mut command {
                roll.bytes = u64::from(d[3] % 900);
            }
            command
        }
        17 => {
            let segment = target(meta, d[1], is_discarded);
            let node = pick(&replicas_of(segment), d[2]).unwrap();
            Command::ConfirmReclaimed { segment, node }
        }
        18 => {
            let segment = target(meta, d[1], is_open);
            let expected = d[2] % 3;
            Command::RequestRoll {
                segment,
                expected,
                reason: RollReason::Operator,
                trace: trace(d[3]),
            }
        }
        20..=21 => {
            let range = RangeId(1 + u64::from(d[1] % 6));
            let chain: Vec<SegmentId> = meta.chain(range).collect();
            let first = if d[2].is_multiple_of(8) {
                pick(&chain, d[2] / 8)
            } else {
                chain.first().copied()
            };
            let keep = pick(&chain, d[3]).unwrap_or(SegmentId(d[3].into()));
            Command::Trim {
                range,
                first: first.unwrap_or(SegmentId(1)),
                keep,
            }
        }
        _ => {
            let segment = target(meta, d[1], |s| is_ready(s) || is_open(s));
            if d[2].is_multiple_of(2) {
                let gate = GateStats {
                    gate_us: d[3].into(),
                    ..GateStats::default()
                };
                Command::GateOpened { segment, gate }
            } else {
                Command::RollRecorded {
                    segment,
                    record_us: d[3].into(),
                }
            }
        }
    }
}

fn trace(d: u32) -> Option<TraceContext> {
    d.is_multiple_of(2).then(|| TraceContext {
        trace_id: u128::from(d) + 1,
        span_id: 7,
        flags: 1,
    })
}

/// Merges updates as a real watcher does.
#[derive(Default)]
struct Watcher {
    /// The newest view of each item, by its kind (node 0, topic 1, segment 2) and id. Segments that
    /// became `Reclaimed` are dropped.
    items: BTreeMap<(u8, u64), MetaItem>,
}

impl Watcher {
    fn take(&mut self, items: Vec<MetaItem>) {
        for item in items {
            let key = match &item {
                MetaItem::Node(n) => (0, u64::from(n.id.0)),
                MetaItem::Topic(t) => (1, t.id.0),
                MetaItem::Floor { range, .. } => (5, range.0),
                MetaItem::Segment(s) => (2, s.spec.id.0),
                MetaItem::History(_)
                | MetaItem::Routers(_)
                | MetaItem::Policy(_)
                | MetaItem::TopicDefaults(_) => continue,
                MetaItem::Ids { .. } => unreachable!("only in a snapshot"),
            };
            match &item {
                MetaItem::Segment(s) if s.state == SegmentState::Reclaimed => {
                    self.items.remove(&key)
                }
                _ => self.items.insert(key, item),
            };
        }
    }
}

/// Asserts what no successful command may change.
fn assert_valid_change(before: &Meta, command: &Command, after: &Meta) {
    for old in before.segments() {
        let Some(new) = after.segment(old.spec.id) else {
            // A segment without live replicas is discarded and removed by the same command.
            let is_dead = |id: &NodeId| after.node(*id).unwrap().state == NodeState::Dead;
            let unneeded = is_discarded(&old) || old.spec.replicas.iter().all(is_dead);
            assert!(unneeded && after.was_removed(old.spec.id), "{old:?}");
            continue;
        };
        assert_eq!(old.spec, new.spec);
        let deleted = after.topic(old.spec.topic).unwrap().deleted;
        let old = old.state;
        let new = new.state;
        let same_start = old.start().is_none() || old.start() == new.start();
        assert!(deleted || same_start, "R3: {old:?} became {new:?}");
        let same_end = old.decision().is_none() || old.decision() == new.decision();
        assert!(deleted || same_end, "R5: {old:?} became {new:?}");
        assert!(!old.is_discarded() || new.is_discarded(), "{new:?}");
    }
    for old in (1..=6).filter_map(|id| before.range(RangeId(id))) {
        let start = after.range(old.id).unwrap().start;
        let is_trim = matches!(command, Command::Trim { .. });
        assert!(start == old.start || (is_trim && start > old.start));
    }
    let repeated = after.clone().apply(command);
    assert_eq!(repeated.items, [], "{command:?} is not idempotent");
}

/// Returns the commands that register six nodes and create one topic.
fn initial_log() -> Vec<Command> {
    let topic = create(1, "t0", &TopicConfig::default(), &[&[1, 2, 3]]);
    (1..=6).map(|id| register(id, 1)).chain([topic]).collect()
}

/// Applies the part of `log` that `meta` has not applied yet.
fn replay(mut meta: Meta, log: &[Command]) -> Meta {
    for command in &log[meta.version() as usize..] {
        meta.apply(command);
    }
    meta
}

fn check_history(history: &[Dice]) {
    let mut meta = Meta::default();
    let mut log = initial_log();
    let mut watcher = Watcher::default();
    for command in &log {
        watcher.take(meta.apply(command).items);
    }
    let mut halfway = Vec::new();
    for (index, dice) in history.iter().enumerate() {
        if index == history.len() / 2 {
            halfway = meta.snapshot();
        }
        let command = command(&meta, *dice);
        let before = meta.clone();
        let applied = meta.apply(&command);
        watcher.take(applied.items);
        match applied.outcome.refusal() {
            Some(_) => assert_only_version_changed(before, meta.clone()),
            None => assert_valid_change(&before, &command, &meta),
        }
        log.push(command);
    }
    meta.assert_invariants();
    let mut items = meta.all_items();
    items.retain(|item| !matches!(item, MetaItem::Ids { .. }));
    assert_eq!(watcher.items.into_values().collect::<Vec<_>>(), items);

    for start in [Meta::default(), Meta::restore(&halfway).unwrap()] {
        let replayed = replay(start, &log);
        assert_eq!(replayed, meta, "R11: replay gives the same state");
        assert_eq!(replayed.snapshot(), meta.snapshot());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn random_histories(dice in prop::collection::vec(prop::array::uniform6(0..10_000u32), 1..220))
    {
        check_history(&dice);
    }
}

/// The random commands must reach deep states, or the property test proves nothing.
#[test]
fn random_histories_reach_rolls_recoveries_and_reclaims() {
    let mut random = seamlog_wire::mix::SplitMix64(7);
    let mut die = || (random.next_u64() % 10_000) as u32;
    let mut meta = replay(Meta::default(), &initial_log());
    let (mut planned, mut recovered, mut trimmed) = (0, 0, 0);
    for _ in 0..6000 {
        let command = command(&meta, std::array::from_fn(|_| die()));
        let applied = meta.apply(&command);
        trimmed += u32::from(matches!(command, Command::Trim { .. }) && !applied.items.is_empty());
        if let (Command::CommitRoll(roll), Outcome::Done) = (&command, &applied.outcome) {
            match roll.by {
                RollBy::Planned => planned += 1,
                RollBy::Recovery(_) => recovered += 1,
            }
        }
    }
    let c = meta.counters();
    let reached = planned >= 10 && recovered >= 3 && trimmed >= 3 && c.reclaimed >= 10;
    assert!(reached, "{planned} {recovered} {trimmed} {c:?}");
}
