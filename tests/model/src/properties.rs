//! The properties that must hold in every state, and the witnesses that some state must satisfy.
//!
//! The constants are the names of the properties in reports. The numbers in them are those of the
//! invariants in ARCHITECTURE.md.

use crate::config::Witness;
use crate::ghost::Breach;
use crate::layout::{NEW, OLD, SPARE, START, epochs};
use crate::roll::RollModel;
use crate::state::ModelState;
use crate::step::ANONYMOUS;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Offset, SegmentId};
use segd_core::primary::Phase;
use stateright::Property;
use std::collections::BTreeMap;

pub const NO_LOSS: &str = "R1: an acked record is never lost";
const ACK_QUORUM: &str = "R1: an ack quorum holds each record when it is acked";
pub const ONE_RECORD: &str = "R2: an offset has one record";
const NO_HOLE: &str = "R2: a sealed segment has no hole";
pub const ONE_START: &str = "R3: a segment has one start, the end of the previous segment";
pub const GATE: &str = "R4: a segment commits nothing before the previous segment is decided";
pub const ONE_DECISION: &str = "R5: a segment has one decided end and successor";
pub const EPOCH_END: &str = "R5: a recovery epoch chooses one end";
pub const SHOWN_END: &str = "R7: an end shown to readers never changes";
pub const FENCE: &str = "R8: a fenced replica sends its old primary no ack";
pub const ONE_OFFSET: &str = "R9: a retried record is written once, at one offset";
pub const CHOSEN_KEPT: &str = "R10: a chosen candidate is never reclaimed";
pub const BEGIN_RIGHT: &str = "R13: only the holder of the right begins a candidate";
pub const RETRY_WAITS: &str = "R14: a retry is not answered before the original is committed";
pub const GATED_SWITCH: &str = "R15: a primary does not switch while its gate is closed";
const ASSERTIONS: &str = "no assertion of the machines fails";
/// The liveness property: from every state, steps without faults can reach `head_can_commit`. It
/// is not among `properties`.
pub const LIVE: &str = "a successor can always become the head";

/// Returns all safety properties, followed by one reachability property for each witness.
pub fn properties(witnesses: &[Witness]) -> Vec<Property<RollModel>> {
    let always = Property::<RollModel>::always;
    let mut all = vec![
        always(NO_LOSS, |roll, s| {
            acked_are_kept(roll, s) && !s.ghost.asserted(1)
        }),
        always(ACK_QUORUM, |_, s| !s.ghost.saw(Breach::ShortAck)),
        always(ONE_RECORD, |_, s| one_record_at_an_offset(s)),
        always(NO_HOLE, no_hole),
        always(ONE_START, |_, s| one_start(s) && !s.ghost.asserted(3)),
        always(GATE, |_, s| !s.ghost.saw(Breach::EarlyCommit)),
        always(ONE_DECISION, |_, s| {
            at_most_one(s.ghost.decided.iter().copied()) && !s.ghost.asserted(5)
        }),
        always(EPOCH_END, |_, s| at_most_one(s.ghost.fixed.iter().copied())),
        always(SHOWN_END, |_, s| at_most_one(s.ghost.shown.iter().copied())),
        always(FENCE, |_, s| !s.ghost.saw(Breach::FencedAck)),
        always(ONE_OFFSET, |_, s| one_offset_for_a_record(s)),
        always(CHOSEN_KEPT, |_, s| nothing_chosen_is_reclaimed(s)),
        always(BEGIN_RIGHT, |_, s| !s.ghost.saw(Breach::WrongBegin)),
        always(RETRY_WAITS, |_, s| !s.ghost.saw(Breach::EarlyRetry)),
        always(GATED_SWITCH, |_, s| !s.ghost.saw(Breach::GatedSwitch)),
        always(ASSERTIONS, |_, s| !s.ghost.saw(Breach::Assertion)),
    ];
    let sometimes = Property::<RollModel>::sometimes;
    all.extend(witnesses.iter().map(|witness| match witness {
        Witness::RollsWithoutMetad => sometimes("R12: a roll completes without metad", |_, s| {
            acks(s, NEW) && s.facts.decided.is_none()
        }),
        Witness::CandidateAcks => sometimes("a recovery's candidate acks", |roll, s| {
            epochs().any(|epoch| acks(s, roll.config.layout.candidate(epoch)))
        }),
        Witness::AgentFollowsSeal => sometimes("an agent follows the seal entry", |_, s| {
            let mut agents = s.agents.iter().flatten();
            is_recorded_successor(s, NEW) && agents.any(|agent| agent.safe() == s.facts.decided)
        }),
        Witness::TwoAgentsDecide => sometimes("two agents each choose an end", |_, s| {
            let agents = s.agents.iter().flatten();
            agents.filter_map(|agent| agent.decision()).count() > 1
        }),
        Witness::SpareFollows => sometimes("the spare replaces a reclaimed candidate", |_, s| {
            s.facts.new_reclaimed && is_recorded_successor(s, SPARE)
        }),
        Witness::ChainAcks => sometimes("the third segment acks", |_, s| acks(s, SPARE)),
    }));
    all
}

fn is_recorded_successor(state: &ModelState, segment: SegmentId) -> bool {
    state.facts.decided.map(|decision| decision.next) == Some(segment)
}

fn acks(state: &ModelState, segment: SegmentId) -> bool {
    state.ghost.acked.iter().any(|(of, _, _)| *of == segment)
}

/// Each acked record lies below every decided end, in a segment of the chain, on enough disks.
fn acked_are_kept(roll: &RollModel, state: &ModelState) -> bool {
    let enough = roll.config.layout.copies.recovery_quorum();
    let ends = |segment| {
        state
            .ghost
            .decided
            .iter()
            .filter(move |(of, _)| *of == segment)
    };
    let layout = roll.config.layout;
    let in_chain = |id| ends(layout.prior(id)).all(|(_, decision)| decision.next == id);
    state.ghost.acked.iter().all(|(segment, offset, record)| {
        let below = ends(*segment).all(|(_, decision)| *offset < decision.end);
        if *segment != OLD {
            // The third segment is in the chain only if the new segment is.
            let is_third = *segment == SPARE && layout.chain;
            return below && in_chain(*segment) && (!is_third || in_chain(NEW));
        }
        let (holders, lost) = state.holders(*offset, *record);
        let no_other = state.copies_at(*offset).all(|held| held == *record);
        below && no_other && holders + lost >= enough && holders > 0
    })
}

fn one_record_at_an_offset(state: &ModelState) -> bool {
    let acked = state.ghost.acked.iter();
    at_most_one(acked.map(|(segment, offset, record)| ((segment, offset), record)))
        && !state.ghost.asserted(2)
}

/// No record is acked at two offsets, and no successor commits a record that is already in the log
/// below its start.
fn one_offset_for_a_record(state: &ModelState) -> bool {
    let acked = || {
        state
            .ghost
            .acked
            .iter()
            .filter(|(.., name)| *name != ANONYMOUS)
    };
    let is_inherited = |segment: SegmentId, record: u8| {
        let start = state.ghost.starts.iter().find(|(of, _)| *of == segment);
        let mut below = START.0..start.map_or(START.0, |(_, start)| start.0);
        below.any(|offset| state.copies_at(Offset(offset)).any(|held| held == record))
    };
    at_most_one(acked().map(|(_, offset, record)| (*record, *offset)))
        && acked().all(|(segment, _, record)| *segment == OLD || !is_inherited(*segment, *record))
}

/// Every offset of the sealed old segment is on a disk, unless a recovery quorum of disks is lost.
/// If all replicas must ack, that is one disk: a recovery may keep an unacked record that only this
/// disk held.
fn no_hole(roll: &RollModel, state: &ModelState) -> bool {
    let Some(decision) = state.facts.decided else {
        return true;
    };
    let copies = roll.config.layout.copies.recovery_quorum();
    let lost = state.sites.iter().filter(|site| site.lost).count();
    let on_disk = |offset| state.copies_at(Offset(offset)).next().is_some();
    lost >= copies || (START.0..decision.end.0).all(on_disk)
}

/// Each successor has one start, which equals the decided end of the previous segment.
fn one_start(state: &ModelState) -> bool {
    let (starts, decided) = (&state.ghost.starts, &state.ghost.decided);
    let linked = |&(segment, start): &(SegmentId, Offset)| {
        let mut decisions = decided.iter();
        decisions.all(|(_, decision)| decision.next != segment || decision.end == start)
    };
    at_most_one(starts.iter().copied()) && starts.iter().all(linked)
}

fn nothing_chosen_is_reclaimed(state: &ModelState) -> bool {
    let mut decisions = state.ghost.decided.iter();
    let chosen = decisions.any(|(of, decision)| *of == OLD && decision.next == NEW);
    !(state.facts.new_reclaimed && (chosen || acks(state, NEW)))
}

/// Returns whether no key occurs with two different values.
fn at_most_one<K: Ord, V: Copy + PartialEq>(mut pairs: impl Iterator<Item = (K, V)>) -> bool {
    let mut seen = BTreeMap::new();
    pairs.all(|(key, value)| *seen.entry(key).or_insert(value) == value)
}

/// The goal of the liveness check: the old segment is sealed and the chain's last segment can
/// commit. Also `true` after a failed assertion, which the safety check reports.
pub fn head_can_commit(state: &ModelState) -> bool {
    state.ghost.saw(Breach::Assertion) || successor_can_commit(state, OLD)
}

fn successor_can_commit(state: &ModelState, segment: SegmentId) -> bool {
    let Some(Decision { end, next }) = state.facts.decision(segment) else {
        return false;
    };
    let begun = state.successor(next).filter(|it| it.start() == Some(end));
    match begun.filter(|it| it.gate().is_open()).map(|it| it.phase()) {
        Some(Phase::Open) => true,
        Some(Phase::Switched(_) | Phase::Decided(_)) => successor_can_commit(state, next),
        _ => false,
    }
}
