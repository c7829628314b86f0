//! Draws the faults from which a cluster has to heal: the plan's episodes, and wrong clocks. An
//! episode is a group of faults that begins only when the cluster is healthy.

use super::MS;
use super::fault::{Fault, Harm, JournalHarm, Moment, OldDisk, Triggered};
use super::plan::Plan;
use super::process::Proc;
use super::rng::Rng;

/// Makes the plan fit for episodes: draws a replica count and a number of nodes that survive a lost
/// disk, and spreads half the load over the time of several repairs. May also turn on rebalancing
/// and the final deletion of the topic. Call this before any fault is drawn.
pub fn prepare(plan: &mut Plan, rng: &mut Rng) {
    let topic = &mut plan.topic;
    (topic.replicas, topic.ack_quorum) =
        rng.pick(&[(3, 2), (3, 2), (3, 2), (3, 2), (3, 2), (5, 3)]);
    topic.max_age_ms *= 3;
    plan.sizes.segds = topic.replicas + rng.pick(&[0, 1, 1, 2]);
    plan.load.batches /= 2;
    plan.heal_at_us = rng.between(1_500 * MS, 3_000 * MS);
    plan.load.gap_us = plan.heal_at_us * rng.pick(&[3, 9, 9]) / 10 / u64::from(plan.load.batches);
    plan.rebalance = rng.percent(30);
    plan.delete_after_us = rng.percent(15).then(|| rng.below(60 * MS));
}

/// Adds a few episodes, and sometimes a last one that lowers the replica count to 1 or 2. Also
/// thins out `plan.faults`: removes all that may destroy a named node's disk, and keeps about 20,
/// 50 or 100 % of the others. Call [`prepare`] first.
pub fn draw(plan: &mut Plan, rng: &mut Rng) {
    let kept_percent = rng.pick(&[20, 50, 100]);
    plan.faults
        .retain(|(_, fault)| fault.destroyed_disk().is_none() && rng.percent(kept_percent));
    let count = rng.between(1, 4) as u8;
    let first = rng.below(plan.sizes.segds.into()) as u8;
    for index in 0..count {
        let node = (first + index) % plan.sizes.segds;
        let other =
            (node + 1 + rng.below(u64::from(plan.sizes.segds) - 1) as u8) % plan.sizes.segds;
        let mut faults = match rng.below(13) {
            0..=4 => data_loss(node, rng),
            5 | 6 => move_copies(plan, node, rng),
            7 | 8 => {
                let mut faults = move_copies(plan, other, rng);
                let delay_us = rng.below(900 * MS);
                faults.extend(delayed(data_loss(node, rng), delay_us));
                faults
            }
            9 => vec![
                (0, Fault::Wipe { node }),
                (rng.below(5 * MS), Fault::Wipe { node: other }),
            ],
            10 => vec![(
                0,
                Fault::ForeignDisk {
                    node,
                    other_cluster: rng.percent(60),
                    for_us: 200 * MS,
                },
            )],
            11 => vec![(0, Fault::RotHeads)],
            _ => vec![(0, last_copies(rng))],
        };
        if rng.percent(50) {
            faults.push((0, during_repair(rng)));
        }
        // The first episode waits until some segments are sealed.
        let delay_us = if index == 0 {
            rng.below(800 * MS)
        } else {
            rng.pick(&[0, 0, 100 * MS])
        };
        plan.episodes.push(delayed(faults, delay_us).collect());
    }
    // Fewer than three replicas survive no further episode.
    if rng.percent(10) {
        let replicas = rng.pick(&[1, 2]);
        let fewer = Fault::SetReplicas {
            replicas,
            ack_quorum: replicas,
        };
        let mut faults = vec![(0, during_repair(rng)), (MS, fewer)];
        // The rot comes first, because nothing can save a single copy that rots after its reading.
        if rng.percent(70) {
            faults.insert(0, (0, Fault::RotCopies { node: first }));
        }
        plan.episodes.push(faults);
    } else if plan.sizes.segds == 3 && rng.percent(60) {
        // The range can go on only with the reserved node.
        plan.episodes.push(vec![
            (0, Fault::Reserve { node: first }),
            (100 * MS, crash((first + 1) % 3, 1_300 * MS)),
        ]);
    }
}

fn delayed(faults: Vec<(u64, Fault)>, by_us: u64) -> impl Iterator<Item = (u64, Fault)> {
    faults
        .into_iter()
        .map(move |(at, fault)| (at + by_us, fault))
}

fn crash(node: u8, down_us: u64) -> Fault {
    Fault::Crash {
        who: Proc::Segd(node),
        down_us,
        after_effects: None,
    }
}

/// Draws faults that cost one node some or all of its data.
fn data_loss(node: u8, rng: &mut Rng) -> Vec<(u64, Fault)> {
    if rng.percent(20) {
        use JournalHarm::{Delete, Empty, Zero};
        let fault = Fault::HarmJournal {
            node,
            harm: rng.pick(&[Delete, Delete, Empty, Zero]),
            all: rng.percent(40),
            crashes: rng.percent(40),
        };
        return vec![(0, fault)];
    }
    match rng.below(10) {
        0 => vec![(
            0,
            Fault::Rot {
                node,
                bits: 20,
                down_us: 5 * MS,
            },
        )],
        1..=3 => vec![(
            0,
            Fault::LoseDisk {
                node,
                down_us: rng.pick(&[5 * MS, 100 * MS]),
            },
        )],
        4..=6 => {
            use OldDisk::*;
            let kind = rng.pick(&[
                Snapshot, Snapshot, Cloned, Former, Former, Segments, Journal,
            ]);
            vec![(
                0,
                Fault::OldDisk {
                    node,
                    kind,
                    age_us: rng.between(200 * MS, 700 * MS),
                },
            )]
        }
        _ => {
            let harm = rng.pick(&[Harm::FlipBit, Harm::Delete]);
            let percent = rng.pick(&[30, 100]);
            let mut faults = vec![(
                0,
                Fault::HarmFiles {
                    node,
                    harm,
                    percent,
                },
            )];
            if rng.percent(50) {
                faults.push((rng.below(50 * MS), crash(node, 5 * MS)));
            }
            // The scrub reads only closed copies.
            faults.push((200 * MS, Fault::Roll));
            faults
        }
    }
}

/// Draws faults that make copies move to other nodes, and that cost no data.
fn move_copies(plan: &Plan, node: u8, rng: &mut Rng) -> Vec<(u64, Fault)> {
    let set = |replicas| Fault::SetReplicas {
        replicas,
        ack_quorum: 2,
    };
    let has_room = plan.sizes.segds > plan.topic.replicas;
    match rng.below(if has_room { 4 } else { 1 }) {
        0 => vec![(0, crash(node, rng.between(600 * MS, 1_300 * MS)))],
        1 => vec![(0, Fault::Remove { node })],
        2 => vec![
            (0, crash(node, 700 * MS)),
            (rng.below(200 * MS), Fault::Remove { node }),
        ],
        _ => {
            let counts = [4, 3, 4].into_iter().take(1 + rng.index(3));
            let interval_us = rng.between(100 * MS, 600 * MS);
            (0..)
                .zip(counts)
                .map(|(nth, count)| (nth * interval_us, set(count)))
                .collect()
        }
    }
}

fn last_copies(rng: &mut Rng) -> Fault {
    Fault::HarmAllCopies {
        harm: rng.pick(&[Harm::FlipBit, Harm::FlipBit, Harm::Delete]),
        batches: rng.pick(&[1, 3]),
        away_us: rng.percent(30).then_some(1_200 * MS),
    }
}

fn during_repair(rng: &mut Rng) -> Fault {
    use Moment::*;
    let us = rng.pick(&[5 * MS, 100 * MS, 300 * MS]);
    Fault::At {
        moment: rng.pick(&[
            RepairOrdered,
            RepairOrdered,
            SourceNamed,
            DropProposed,
            DeleteOrdered,
            Registered,
        ]),
        after_us: rng.pick(&[0, 0, 2 * MS, 10 * MS]),
        then: rng.pick(&[
            Triggered::Crash { down_us: us },
            Triggered::Pause { for_us: 300 * MS },
            Triggered::PowerLoss { down_us: us },
            Triggered::Leaderless { for_us: us },
        ]),
    }
}

/// In a fifth of the plans, adds faults that set random servers' wall clocks days ahead or back. In
/// these plans, a topic without retention by age gets one of a week.
pub fn draw_clock_jumps(plan: &mut Plan, rng: &mut Rng) {
    if !rng.percent(20) {
        return;
    }
    for who in plan.sizes.servers() {
        if rng.percent(40) {
            let jump = Fault::ClockJump {
                who,
                days: rng.pick(&[-400, -2, 30, 400]),
            };
            plan.faults.push((rng.below(plan.heal_at_us), jump));
        }
    }
    if plan.topic.retention_ms == 0 {
        plan.topic.retention_ms = 7 * 24 * 3_600 * 1_000;
    }
}
