//! metad in the model: either its real state machine or a minimal register.
//!
//! Methods that return messages return what metad publishes after the change.

use crate::layout::{Layout, NEW, OLD, ROOT, SPARE, START, boundary};
use crate::message::Msg;
use metad_core::{Command, Meta, MetaLimits, OpeningStats, Outcome, RollBy};
use seamlog_wire::meta::{BeginRight, MetaItem, SegmentSpec, SegmentState};
use seamlog_wire::msg::Decision;
use seamlog_wire::{Epoch, Incarnation, NodeId, SegmentId, TopicId};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Metad {
    /// The real state, changed by real commands.
    Real(Box<Meta>),
    /// The least that the protocol needs from metad: the first permitted decision for the old
    /// segment wins. The register does not reclaim the candidates of superseded epochs, so it
    /// allows more behavior than the real metad.
    Register(MetadFacts),
}

const INCARNATION: Incarnation = Incarnation(1);

fn must(meta: &mut Meta, command: Command) {
    let outcome = meta.apply(&command).outcome;
    let refused = matches!(outcome, Outcome::Refused { .. });
    assert!(!refused, "metad refused {command:?}: {outcome:?}");
}

fn commit_roll(segment: SegmentId, decision: Decision, by: RollBy) -> Command {
    let Decision { end, next } = decision;
    Command::CommitRoll(metad_core::RollDecision {
        segment,
        end,
        next,
        by,
        stats: Box::default(),
        ready_us: 0,
        recovery: None,
        bytes: 0,
        sealed_at_ms: 0,
        sealed_uptime_ms: 0,
    })
}

fn prepare(spec: &SegmentSpec) -> Command {
    let prior = spec.prior.expect("R4: only the root has no prior");
    Command::Prepare {
        prior,
        attempt: spec.attempt,
        replicas: spec.replicas.clone(),
        trace: None,
    }
}

fn ready(layout: &Layout, segment: SegmentId) -> Command {
    let opening = OpeningStats::default();
    Command::MarkReady {
        segment,
        open_on: layout.spec(segment).replicas,
        incarnation: INCARNATION,
        opening,
    }
}

impl Metad {
    /// Returns a real metad in which the old segment is open and the planned candidates are ready.
    /// With `one_candidate`, the spare is not prepared yet.
    pub fn real(layout: &Layout) -> Self {
        let mut limits = MetaLimits::default();
        if layout.one_candidate {
            limits.candidates = 1;
        }
        let mut meta = Meta::new(limits);
        for id in 1..=6 {
            let register = Command::RegisterNode(metad_core::Registration {
                id: NodeId(id),
                name: format!("segd-{id}"),
                addr: format!("a:{id}"),
                zone: format!("d-{id}"),
                incarnation: INCARNATION,
                ..Default::default()
            });
            must(&mut meta, register);
        }
        let create = Command::CreateTopic {
            id: TopicId(1),
            name: "t".into(),
            config: layout.spec(ROOT).config,
            placements: vec![layout.spec(ROOT).replicas],
            owner: None,
        };
        must(&mut meta, create);
        must(&mut meta, ready(layout, ROOT));
        let mut segments = vec![OLD, NEW];
        segments.extend((layout.has_spare() && !layout.one_candidate).then_some(SPARE));
        for id in segments {
            let spec = layout.spec(id);
            must(&mut meta, prepare(&spec));
            must(&mut meta, ready(layout, id));
            if id == OLD {
                let seal_root = commit_roll(ROOT, boundary(START, OLD), RollBy::Planned);
                must(&mut meta, seal_root);
                let alter = Command::AlterTopic {
                    topic: TopicId(1),
                    expected: layout.spec(OLD).config,
                    config: layout.spec(NEW).config,
                };
                must(&mut meta, alter);
            }
            assert_eq!(meta.segment(id).map(|view| view.spec), Some(spec));
        }
        meta.forget_version();
        Metad::Real(Box::new(meta))
    }

    /// Applies a command to the real metad. The register ignores it.
    pub fn apply(&mut self, command: &Command) -> Vec<Msg> {
        let Metad::Real(meta) = self else {
            return Vec::new();
        };
        let applied = meta.apply(command);
        meta.forget_version();
        applied.items.iter().filter_map(view_of).collect()
    }

    /// Handles a `Sealed`, `Recovered` or `Released` report, and panics on any other message. The
    /// register ignores all but the first permitted decision for the old segment.
    pub fn on_report(&mut self, layout: &Layout, report: Msg) -> Vec<Msg> {
        let (segment, decision, by) = match report {
            Msg::Sealed(segment, decision) => (segment, decision, RollBy::Planned),
            Msg::Recovered { epoch, decision } => (OLD, decision, RollBy::Recovery(epoch)),
            Msg::Released { segment } => {
                return self.apply(&Command::Released {
                    segment,
                    node: layout.spec(OLD).primary(),
                    incarnation: INCARNATION,
                });
            }
            other => unreachable!("metad received {other:?}"),
        };
        let Metad::Register(facts) = self else {
            return self.apply(&commit_roll(segment, decision, by));
        };
        let permitted = may_choose(layout, decision.next, by, facts.epoch);
        if segment != OLD || facts.decided.is_some() || !permitted {
            return Vec::new();
        }
        facts.decided = Some(decision);
        vec![Msg::Recorded(segment, decision)]
    }

    /// Prepares a candidate and marks it ready. Returns `false` if metad's limit on candidates
    /// forbids it, and always for the register.
    pub fn prepare(&mut self, layout: &Layout, segment: SegmentId) -> bool {
        let Metad::Real(meta) = self else {
            return false;
        };
        let is_prepared =
            meta.apply(&prepare(&layout.spec(segment))).outcome == Outcome::Prepared { segment };
        if is_prepared {
            must(meta, ready(layout, segment));
        }
        meta.forget_version();
        is_prepared
    }

    /// Appoints the recovery agent of `epoch` and marks its candidate ready. Panics if the real
    /// metad refuses. The register only stores the epoch.
    pub fn appoint(&mut self, layout: &Layout, epoch: Epoch) {
        match self {
            Metad::Real(meta) => {
                let candidate = layout.candidate(epoch);
                let recover = Command::Recover(metad_core::Appointment {
                    segment: OLD,
                    agent: layout.node_of(epoch),
                    agent_incarnation: INCARNATION,
                    expected_epoch: Epoch(epoch.0 - 1),
                    replicas: layout.spec(candidate).replicas,
                    trace: None,
                    loss_accepted: false,
                });
                let outcome = meta.apply(&recover).outcome;
                assert_eq!(outcome, Outcome::Appointed { epoch, candidate });
                must(meta, ready(layout, candidate));
                meta.forget_version();
            }
            Metad::Register(facts) => facts.epoch = epoch,
        }
    }

    /// Extracts the parts of the state that the model reads.
    pub fn facts(&self) -> MetadFacts {
        let meta = match self {
            Metad::Real(meta) => meta,
            Metad::Register(facts) => return *facts,
        };
        let old = meta.segment(OLD).expect("R10: an untrimmed segment exists");
        let new = meta.segment(NEW);
        MetadFacts {
            decided: old.state.decision(),
            new_decided: new.as_ref().and_then(|view| view.state.decision()),
            epoch: old.recovery.map_or(Epoch::PRIMARY, |latest| latest.epoch),
            release_asked: new.as_ref().is_some_and(|view| view.release_asked),
            new_reclaimed: new.is_none_or(|view| view.state.is_abandoned()),
        }
    }
}

/// The parts of metad's state that actions and properties depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct MetadFacts {
    /// The recorded decision of the old segment.
    pub decided: Option<Decision>,
    /// The recorded decision of the new segment.
    pub new_decided: Option<Decision>,
    /// The epoch of the old segment's latest recovery, or 0 if there was none.
    pub epoch: Epoch,
    /// Whether metad has asked the old primary to release the new segment.
    pub release_asked: bool,
    /// Whether the new segment is reclaimed or being reclaimed.
    pub new_reclaimed: bool,
}

impl MetadFacts {
    /// Returns the recorded decision of the old or the new segment; `None` for any other segment.
    pub fn decision(&self, segment: SegmentId) -> Option<Decision> {
        match segment {
            OLD => self.decided,
            NEW => self.new_decided,
            _ => None,
        }
    }
}

/// Converts a changed view to a message, if the change matters to the model.
fn view_of(item: &MetaItem) -> Option<Msg> {
    let MetaItem::Segment(view) = item else {
        return None;
    };
    let segment = view.spec.id;
    if let Some(decision) = view.state.decision() {
        Some(Msg::Recorded(segment, decision))
    } else if view.state.is_abandoned() {
        // A recovery's candidate needs no message, because only metad can open its gate.
        (view.spec.begin_right == BeginRight::Primary).then_some(Msg::Reclaimed { segment })
    } else {
        let is_ready = matches!(view.state, SegmentState::Ready { .. });
        (is_ready && view.release_asked).then_some(Msg::ReleaseAsked { segment })
    }
}

/// Any report may name a planned candidate as successor, but only an agent may name its own
/// candidate (invariant R13).
fn may_choose(layout: &Layout, next: SegmentId, by: RollBy, current: Epoch) -> bool {
    match (by, layout.spec(next).begin_right) {
        (RollBy::Planned, BeginRight::Primary) => true,
        (RollBy::Recovery(epoch), BeginRight::Primary) => epoch <= current,
        (RollBy::Recovery(epoch), BeginRight::Recovery(of) | BeginRight::Loss(of)) => {
            epoch == of && epoch <= current
        }
        (RollBy::Planned, BeginRight::Recovery(_) | BeginRight::Loss(_))
        | (_, BeginRight::Root) => false,
    }
}
