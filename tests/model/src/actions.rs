//! Lists the actions that are possible in a state. The checker drops those that change nothing.

use crate::config::ModelConfig;
use crate::layout::{EPOCHS, NEW, OLD, PRIMARY_NODE, SPARE, START, epochs};
use crate::message::Msg;
use crate::site::QueuedWrite;
use crate::state::ModelState;
use crate::step::{Action, To, sent_by};
use seamlog_wire::{Epoch, SegmentId};
use segd_core::primary::Phase;
use segd_core::traps::Trap;

/// Appends to `out` every action that is possible in the state. `trap`, the deliberate bug that is
/// switched on, matters only if it lets a crashed agent resume.
pub fn actions(config: &ModelConfig, trap: Trap, state: &ModelState, out: &mut Vec<Action>) {
    writer(config, state, out);
    journals(config, state, out);
    state
        .net
        .iter()
        .for_each(|msg| deliveries(config, state, msg, out));
    successors(config, state, out);
    metad(config, state, out);
    faults(config, trap, state, out);
}

fn writer(config: &ModelConfig, state: &ModelState, out: &mut Vec<Action>) {
    let Some(writer) = &state.writer else { return };
    match writer.machine.phase() {
        Phase::Open => {
            if writer.machine.assigned() < START.plus(config.records) {
                // The producers are symmetric, so the second may write only after the first.
                for producer in 1..=config.producers.max(1) {
                    if producer == 1 || sent_by(producer - 1, &writer.log) > 0 {
                        out.push(Action::Write { producer });
                    }
                }
            }
            if config.planned && writer.machine.may_switch() && writer.handoff.best(true).is_some()
            {
                out.push(Action::Switch);
            }
        }
        Phase::Switched(_) | Phase::Decided(_) if !writer.begin_sent => out.push(Action::Begin),
        _ => {}
    }
}

fn journals(config: &ModelConfig, state: &ModelState, out: &mut Vec<Action>) {
    for node in config.layout.sites().iter().copied() {
        let journal = &state.site(node).journal;
        if !journal.is_empty() {
            out.push(Action::Synced { node, nth: 0 });
        }
        let is_promise = |entry: &QueuedWrite| matches!(entry, QueuedWrite::Promise(_));
        if config.unordered
            && let Some(nth @ 1..) = journal.iter().position(is_promise)
        {
            out.push(Action::Synced { node, nth });
        }
    }
}

fn deliveries(config: &ModelConfig, state: &ModelState, msg: Msg, out: &mut Vec<Action>) {
    let mut to = |to: To| out.push(Action::Deliver { msg, to });
    let sites = config.layout.sites().iter().copied().map(To::Site);
    match msg {
        Msg::Replicate(..) | Msg::Fence { .. } | Msg::Decided { .. } => sites.for_each(to),
        Msg::Stored { epoch, .. } | Msg::Promised { epoch, .. } => to(To::owner_of(epoch)),
        Msg::SealHeld(_, _, seal) => to(To::Successor(seal.next)),
        Msg::Begin(segment, ..) => to(To::Successor(segment)),
        // A report changes nothing after metad has recorded a decision. Only the configurations
        // about late messages deliver it then.
        Msg::Sealed(segment, _) if config.eager && state.facts.decision(segment).is_some() => {}
        Msg::Recovered { .. } if config.eager && state.facts.decided.is_some() => {}
        Msg::Released { .. } if state.facts.new_reclaimed => {}
        Msg::Sealed(..) | Msg::Recovered { .. } | Msg::Released { .. } => to(To::Metad),
        Msg::Recorded(segment, _) => {
            if segment == OLD {
                to(To::OldPrimary);
                if config.send_decisions {
                    sites.for_each(&mut to);
                }
            }
            let planned = candidates_after(config, segment).filter(|id| [NEW, SPARE].contains(id));
            planned.map(To::Successor).for_each(to);
        }
        Msg::SpareReady | Msg::ReleaseAsked { .. } => to(To::OldPrimary),
        Msg::Reclaimed { segment } => {
            to(To::OldPrimary);
            to(To::Successor(segment));
        }
    }
}

/// Returns the ids of all possible successors of `segment`, whether prepared yet or not.
fn candidates_after(
    config: &ModelConfig,
    segment: SegmentId,
) -> impl Iterator<Item = SegmentId> + use<> {
    let layout = config.layout;
    let ids = (NEW.0..=layout.candidate(Epoch(EPOCHS as u64)).0).map(SegmentId);
    ids.filter(move |id| layout.prior(*id) == segment)
}

fn successors(config: &ModelConfig, state: &ModelState, out: &mut Vec<Action>) {
    if config.slow_successor && state.start_of(NEW).is_some() {
        let replicas = config.layout.spec(NEW).replicas.len();
        out.extend((0..replicas).map(|nth| Action::SuccessorStored { nth }));
    }
    for segment in candidates_after(config, OLD).chain(candidates_after(config, NEW)) {
        let Some(machine) = state
            .successor(segment)
            .filter(|m| m.phase() == Phase::Open)
        else {
            continue;
        };
        if machine.start() == Some(machine.assigned()) {
            out.push(Action::SuccessorWrites(segment));
        }
        if config.layout.chain && segment == NEW && machine.may_switch() {
            out.push(Action::SuccessorSwitches);
        }
        if config.layout.prior(segment) == OLD && machine.start().is_some() {
            let sent = state.sent.names().iter();
            out.extend(sent.map(|&record| Action::Retry { record, segment }));
        }
    }
}

fn metad(config: &ModelConfig, state: &ModelState, out: &mut Vec<Action>) {
    if state.facts.decided.is_some() {
        return;
    }
    let last = state.facts.epoch;
    let last_crashed = last > Epoch::PRIMARY && state.agent(last).is_none();
    // A lost disk allows one more epoch: the agent may be waiting for records that only this disk
    // held.
    let allowed = config.epochs + u64::from(config.lost_disks - state.disk_losses_left);
    if (last.0 < allowed || last_crashed) && (last.0 as usize) < EPOCHS {
        out.push(Action::Appoint);
    }
    let waits = |epoch: &Epoch| {
        state
            .agent(*epoch)
            .is_some_and(|a| a.decision().is_some() && a.waits_for_silent())
    };
    out.extend(epochs().filter(waits).map(Action::GiveUp));
    if config.layout.release && !state.facts.release_asked {
        out.push(Action::AskRelease);
    }
    if config.layout.one_candidate && state.successor(SPARE).is_none() {
        out.push(Action::Prepare);
    }
}

fn faults(config: &ModelConfig, trap: Trap, state: &ModelState, out: &mut Vec<Action>) {
    for node in config.layout.sites().iter().copied() {
        let site = state.site(node);
        let has_agent =
            |epoch| state.agent(epoch).is_some() && config.layout.node_of(epoch) == node;
        let hosts = (node == PRIMARY_NODE && state.writer.is_some()) || epochs().any(has_agent);
        // Skip crashes that would lose nothing.
        if state.crashes_left > 0 && !site.lost && (hosts || !site.journal.is_empty()) {
            for kept in 0..=site.journal.len() {
                let crash = |mute| Action::Crash { node, kept, mute };
                out.push(crash(false));
                out.extend(config.crash_drops_messages.then(|| crash(true)));
            }
        }
        if state.disk_losses_left > 0 && !site.lost {
            out.push(Action::LoseDisk { node });
        }
    }
    if trap == Trap::AgentResumes && state.crashed_agents & (1 << state.facts.epoch.0) != 0 {
        out.push(Action::AgentResumes(state.facts.epoch));
    }
}
