//! Draws the plans in which heads should move for load: uneven ranges, and servers that join late.
//!
//! metad's rules for moves have no settings, so these runs wait as long as a real cluster. A
//! warm-up makes that cheap: metad remembers a range's peak rate, and a trickle keeps it steady.

use super::MS;
use super::fault::{Fault, Moment, Triggered};
use super::plan::{FaultMode, Plan, WarmUp};
use super::process::Proc;
use super::rng::Rng;
use seamlog_wire::topic::{AckMode, Anticipation, Placement};

/// The plan's load begins at this time, a little before the first heads are old enough to move.
const WARM_UP_US: u64 = 5_300 * MS;
/// Its faults begin with the first moves. An earlier one would give the ranges young heads.
const FAULTS_US: u64 = 6_200 * MS;
/// They last at least this long.
const MIN_FAULTS_US: u64 = 1_500 * MS;

/// Turns a finished plan into one with several ranges of uneven load. Most such plans also get
/// joins, and some a fault that waits for a move. The plan keeps its other faults.
pub fn draw(plan: &mut Plan, mode: FaultMode, rng: &mut Rng) {
    plan.stretch(MIN_FAULTS_US);
    let starts = plan.faults.iter_mut().map(|(at, _)| at);
    for time in starts.chain([&mut plan.heal_at_us]) {
        *time += FAULTS_US;
    }
    draw_skew(plan, rng);
    if rng.percent(75) {
        draw_joins(plan, rng);
    }
    if mode != FaultMode::None && rng.percent(75) {
        let fault = draw_fault_at_move(plan, rng);
        plan.faults.push((WARM_UP_US, fault));
    }
    plan.faults.sort_by_key(|(at, _)| *at);
}

/// Gives each producer a range of its own and a pace. Further ranges may stay idle.
fn draw_skew(plan: &mut Plan, rng: &mut Rng) {
    let (sizes, topic, load) = (&mut plan.sizes, &mut plan.topic, &mut plan.load);
    sizes.producers = rng.pick(&[3, 3, 4]);
    sizes.consumers = sizes.producers;
    topic.ranges = u32::from(sizes.producers) + rng.pick(&[0, 0, 2]);
    let slowdown = |n| if n < 2 { 1 } else { rng.pick(&[1, 2, 8]) };
    load.slowdowns = (0..sizes.producers).map(slowdown).collect();
    load.batches /= 2;
    load.gap_us *= 3;
    // A small window would merge the batches of the burst, and lower its work.
    load.in_flight = seamlog::MAX_IN_FLIGHT;
    let batches = rng.pick(&[160, 240]);
    load.warm_up = Some(WarmUp {
        batches,
        until_us: WARM_UP_US,
        faults_us: FAULTS_US,
    });
    // A head that rolls by itself all the time never grows old enough to move. Under a limit of
    // records the burst passes the soft mark, so metad must first release the waiting candidate.
    let limit = u64::from(batches) * 5 / 4 + topic.segment_records;
    topic.segment_records = if rng.percent(20) { limit } else { 0 };
    load.rolls_by_hand = load.rolls_by_hand.max(1);
    (topic.max_age_ms, topic.retention_ms) = (0, 0);
    if rng.percent(85) {
        (topic.placement, topic.anticipation) = (Placement::Balanced, Anticipation::Soft);
    }
}

/// Lets the nodes that the topic can do without join late, and sometimes the last router.
fn draw_joins(plan: &mut Plan, rng: &mut Rng) {
    let sizes = plan.sizes;
    let nodes = (plan.topic.replicas.max(2)..sizes.segds).map(Proc::Segd);
    let router = (sizes.routers > 1 && rng.percent(50)).then(|| Proc::Router(sizes.routers - 1));
    let first_us = rng.between(2_000 * MS, 4_500 * MS);
    let spread_us = rng.pick(&[0, 50 * MS, 500 * MS]);
    for who in nodes.chain(router) {
        let at = first_us + rng.below(spread_us);
        plan.faults.push((at, Fault::Join { who }));
    }
}

fn draw_fault_at_move(plan: &Plan, rng: &mut Rng) -> Fault {
    let us = rng.pick(&[5 * MS, 100 * MS, 700 * MS]);
    // With `ack = replicated`, one more crash could lose acked records.
    let may_crash = plan.topic.ack == AckMode::Durable;
    Fault::At {
        moment: rng.pick(&[Moment::MoveFrom, Moment::MoveTo]),
        after_us: rng.pick(&[0, 500, 2_000, 20 * MS]),
        then: match rng.below(4) {
            0 | 1 if may_crash => Triggered::Crash { down_us: us },
            2 => Triggered::Leaderless { for_us: us },
            _ => Triggered::Pause { for_us: 2 * us },
        },
    }
}
