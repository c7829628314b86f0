//! Asks the real planner what a leader does with a given state and given inventories.
//!
//! The planner is built anew for each question, with all its waits over. Its clocks and counters
//! therefore stay out of the model's states, and so does the way in which it updates its findings.

use super::metas::SEGMENT;
use metad_core::{
    Answer, Command, Departure, Effect, Heartbeat, Input, InventoryPage, Meta, Planner,
    PlannerTiming, ReplyId, SessionId,
};
use seamlog_wire::copies::{CopyOrder, CopyState, Inventory};
use seamlog_wire::health::HealthState;
use seamlog_wire::{Machine, NodeId, Tick};

pub const NODES: usize = 3;

/// Returns the id of the model's node at `index`. Indexes count from 0, and ids from 1.
pub fn id_of(index: u8) -> NodeId {
    NodeId(u32::from(index) + 1)
}

pub fn index_of(node: NodeId) -> u8 {
    node.0 as u8 - 1
}

/// By node index, what the node has told the leader about its copy of the model's one segment;
/// `None` if it has no session.
pub type Heard = [Option<CopyState>; NODES];

#[derive(Default)]
pub struct Decisions {
    /// By node index, the node's next order to repair or delete, if any.
    pub orders: [Option<CopyOrder>; NODES],
    /// By node index, whether the node had to read its copy before a drop or a deletion.
    pub readers: [bool; NODES],
    /// The next change of the segment, or the removal of a node.
    pub proposal: Option<Command>,
    /// Whether the leader says that the segment has all its copies.
    pub says_replicated: bool,
}

/// Returns what a new leader with the state `meta` orders, proposes and says after the reports in
/// `heard`. It does not rebalance. All readings that it orders find no corruption.
pub fn decide(meta: &Meta, heard: Heard) -> Decisions {
    let mut timing = PlannerTiming {
        tick_ms: 1,
        ..PlannerTiming::default()
    };
    let waits = &mut timing.repair;
    [
        waits.away_ms,
        waits.outage_ms,
        waits.spare_ms,
        waits.rebalance_ms,
    ] = [0; 4];
    let mut planner = Planner::new(timing);
    let mut effects = Vec::new();
    planner.step(Tick(0), Input::BecameLeader, meta, &mut effects);
    // Orders may come only with the second heartbeat, when all nodes have listed their copies.
    // The third heartbeat ends the readings, and the fourth gets the orders that waited for them.
    for number in 0..4 {
        if number == 2 && !effects.iter().any(orders_reading) {
            break;
        }
        let mut give = |now, input| planner.step(now, input, meta, &mut effects);
        for (n, copy) in (0..).zip(heard) {
            let Some((view, copy)) = meta.node(id_of(n)).zip(copy) else {
                continue;
            };
            let (node, incarnation) = (view.id, view.incarnation);
            let session = SessionId(node.0.into());
            let reply = ReplyId(n.into());
            let beat = Heartbeat {
                node,
                incarnation,
                session,
                ..Heartbeat::default()
            };
            give(Tick(0), Input::Heartbeat(beat, reply));
            let inventory = Inventory {
                copies: vec![(SEGMENT, copy)],
                complete: true,
                ..Inventory::default()
            };
            let page = InventoryPage {
                node,
                incarnation,
                session,
                number,
                inventory,
            };
            give(Tick(0), Input::Inventory(page, reply));
        }
    }
    let later = Tick(0).after_ms(timing.tick_ms);
    planner.step(later, Input::Tick, meta, &mut effects);
    let health = planner.copy_health(later, meta, None);
    let mut decisions = Decisions {
        says_replicated: health.state != HealthState::Unknown && health.under_replicated == 0,
        ..Decisions::default()
    };
    for effect in effects {
        match effect {
            Effect::Reply {
                id,
                answer: Answer::Orders(orders),
            } => {
                for order in orders {
                    if matches!(order, CopyOrder::Verify(_)) {
                        decisions.readers[id.0 as usize] = true;
                    } else {
                        decisions.orders[id.0 as usize] = Some(order);
                    }
                }
            }
            Effect::Propose { command, .. } if concerns_copies(&command) => {
                decisions.proposal = Some(command)
            }
            _ => {}
        }
    }
    decisions
}

fn orders_reading(effect: &Effect) -> bool {
    let Effect::Reply {
        answer: Answer::Orders(orders),
        ..
    } = effect
    else {
        return false;
    };
    orders.iter().any(|it| matches!(it, CopyOrder::Verify(_)))
}

fn concerns_copies(command: &Command) -> bool {
    matches!(
        command,
        Command::ChangeCopies(_)
            | Command::Depart {
                departure: Departure::Forget,
                ..
            }
    )
}
