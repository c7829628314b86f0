//! Draws a seed's faults into its plan. The order of the draws defines what each seed means, so a
//! new kind of fault gets a function and a random generator of its own.

use super::MS;
use super::fault::{Fault, Moment, Triggered};
use super::plan::{Drift, Plan};
use super::process::Proc;
use super::rng::Rng;
use seamlog_wire::topic::AckMode;

/// Adds crashes, pauses, partitions, slowdowns, broken connections and an unreliable network. Each
/// kind is present in only some seeds.
pub fn draw(plan: &mut Plan, rng: &mut Rng) {
    let from = 300 * MS;
    let until = plan.heal_at_us.saturating_sub(100 * MS).max(from + 1);
    let mut faults: Vec<(u64, Fault)> = Vec::new();
    let mut class =
        |rng: &mut Rng, percent: u32, most: u64, make: &mut dyn FnMut(&mut Rng) -> Fault| {
            if rng.percent(percent) {
                for _ in 0..rng.between(1, most) {
                    let at = rng.between(from, until);
                    faults.push((at, make(rng)));
                }
            }
        };
    let sizes = plan.sizes;
    let segd = |rng: &mut Rng| u8::try_from(rng.below(u64::from(sizes.segds))).expect("small");
    let metad = |rng: &mut Rng| u8::try_from(rng.below(u64::from(sizes.metads))).expect("small");
    let router = |rng: &mut Rng| u8::try_from(rng.below(u64::from(sizes.routers))).expect("small");
    let down = |rng: &mut Rng| rng.pick(&[5 * MS, 100 * MS, 700 * MS, 2_000 * MS]);

    class(rng, 50, 4, &mut |rng| {
        let after_effects = rng.percent(60).then(|| rng.index(12));
        Fault::Crash {
            who: Proc::Segd(segd(rng)),
            down_us: down(rng),
            after_effects,
        }
    });
    class(rng, 25, 3, &mut |rng| Fault::Crash {
        who: Proc::Router(router(rng)),
        down_us: down(rng),
        after_effects: None,
    });
    class(rng, 20, 2, &mut |rng| Fault::Crash {
        who: Proc::Metad(metad(rng)),
        down_us: down(rng),
        after_effects: None,
    });
    class(rng, 35, 3, &mut |rng| {
        let who = match rng.below(4) {
            0 | 1 => Proc::Segd(segd(rng)),
            2 => Proc::Router(router(rng)),
            _ => Proc::Metad(metad(rng)),
        };
        Fault::Pause {
            who,
            for_us: rng.between(10 * MS, 1_500 * MS),
        }
    });
    class(rng, 40, 3, &mut |rng| cut(rng, plan));
    class(rng, 8, 1, &mut |rng| Fault::PowerLoss {
        down_us: rng.between(MS, 800 * MS),
    });
    class(rng, 25, 2, &mut |rng| Fault::SlowDisk {
        node: segd(rng),
        factor: rng.pick(&[10, 100, 1_000]),
        for_us: rng.between(50 * MS, 800 * MS),
    });
    class(rng, 30, 3, &mut |rng| Fault::Leaderless {
        for_us: rng.pick(&[20 * MS, 300 * MS, 1_500 * MS]),
        kept_percent: rng.pick(&[0, 50, 100]),
        zombie_us: rng.pick(&[1, 50 * MS, 200 * MS]),
    });
    class(rng, 20, 2, &mut |rng| Fault::SlowMetad {
        by_us: rng.between(10 * MS, 800 * MS),
        for_us: 1_000 * MS,
    });
    class(rng, 20, 6, &mut |rng| Fault::BreakLink {
        a: segd(rng),
        b: segd(rng),
    });
    class(rng, 20, 5, &mut |rng| Fault::BreakPipes {
        who: Proc::Router(router(rng)),
        percent: rng.pick(&[20, 100]),
    });
    // This breaks the node's session too. It must reconnect before metad declares it dead.
    class(rng, 20, 3, &mut |rng| Fault::BreakPipes {
        who: Proc::Segd(segd(rng)),
        percent: rng.pick(&[20, 100]),
    });
    plan.faults = faults;

    if rng.percent(40) {
        plan.net.ordered = false;
        plan.net.loss_ppm = rng.pick(&[0, 10_000, 100_000]);
        plan.net.dup_ppm = rng.pick(&[0, 10_000, 200_000]);
    }
    if rng.percent(25) {
        plan.net.break_ppm = rng.pick(&[200, 5_000]);
    }
    if rng.percent(30) {
        plan.net.slow_ppm = rng.pick(&[1_000, 50_000]);
        plan.net.slow_us = rng.pick(&[20 * MS, 200 * MS]);
    }
    if rng.percent(25) {
        plan.disk.slow_ppm = rng.pick(&[1_000, 50_000]);
        plan.disk.slow_us = rng.pick(&[20 * MS, 200 * MS]);
    }
}

/// May add drains, cuts between single pairs of servers, and a partition that one server bridges.
pub fn draw_drains_and_cuts(plan: &mut Plan, rng: &mut Rng) {
    let until = plan.heal_at_us.saturating_sub(100 * MS).max(301 * MS);
    let servers = plan.sizes.servers();
    if rng.percent(15) {
        for _ in 0..rng.between(1, 2) {
            let node = u8::try_from(rng.below(u64::from(plan.sizes.segds))).expect("small");
            let drain = Fault::Drain {
                node,
                for_us: rng.between(200 * MS, 1_500 * MS),
            };
            plan.faults.push((rng.between(200 * MS, until), drain));
        }
    }
    if rng.percent(15) {
        for _ in 0..rng.between(1, 6) {
            let (from, to) = (vec![rng.pick(&servers)], vec![rng.pick(&servers)]);
            let cut = Fault::Cut {
                from,
                to,
                one_way: rng.percent(60),
                for_us: rng.between(20 * MS, 1_500 * MS),
            };
            plan.faults.push((rng.between(300 * MS, until), cut));
        }
    }
    if rng.percent(10) {
        let bridge = rng.pick(&servers);
        let (from, to) = servers
            .iter()
            .filter(|who| **who != bridge)
            .partition(|_| rng.percent(50));
        let cut = Fault::Cut {
            from,
            to,
            one_way: false,
            for_us: rng.between(100 * MS, 1_500 * MS),
        };
        plan.faults.push((rng.between(300 * MS, until), cut));
    }
}

/// May switch the topic to `ack = replicated`. A crash then loses acked records on that node, so
/// this also removes the faults that would stop more nodes than the quorum tolerates.
pub fn draw_replicated(plan: &mut Plan, rng: &mut Rng) {
    let (replicas, ack_quorum) = (plan.topic.replicas, plan.topic.ack_quorum);
    if ack_quorum < 2 || replicas - ack_quorum + 1 < ack_quorum || !rng.percent(25) {
        return;
    }
    plan.topic.ack = AckMode::Replicated;
    let mut ends: Vec<u8> = Vec::new();
    let mut may_end = |node: u8| {
        if ends.len() < usize::from(ack_quorum - 1) && !ends.contains(&node) {
            ends.push(node);
        }
        ends.contains(&node)
    };
    plan.faults.retain(|(_, fault)| match fault {
        Fault::Crash {
            who: Proc::Segd(node),
            ..
        }
        | Fault::DiskError { node, .. } => may_end(*node),
        Fault::PowerLoss { .. } => false,
        Fault::At { then, .. } => {
            matches!(then, Triggered::Pause { .. } | Triggered::Leaderless { .. })
        }
        other => other.destroyed_disk().is_none_or(&mut may_end),
    });
}

/// May add faults that wait for a step of a roll or a recovery, which random times rarely hit.
pub fn draw_moments(plan: &mut Plan, rng: &mut Rng) {
    if !rng.percent(20) {
        return;
    }
    for _ in 0..rng.between(1, 3) {
        let at = rng.between(
            200 * MS,
            plan.heal_at_us.saturating_sub(200 * MS).max(201 * MS),
        );
        let moment = rng.pick(&[
            Moment::Switched,
            Moment::Switched,
            Moment::GateOpened,
            Moment::RecoveryStarted,
            Moment::RecoveryDone,
        ]);
        let us = rng.pick(&[5 * MS, 100 * MS, 700 * MS]);
        let then = match rng.below(5) {
            0 | 1 => Triggered::Crash { down_us: us },
            2 => Triggered::Pause { for_us: 2 * us },
            3 => Triggered::PowerLoss { down_us: us },
            _ => Triggered::Leaderless { for_us: us },
        };
        let fault = Fault::At {
            moment,
            after_us: rng.pick(&[0, 100, 500, 2_000]),
            then,
        };
        plan.faults.push((at, fault));
    }
}

/// May give the processes' clocks different speeds, up to 20 % off.
pub fn draw_drift(plan: &mut Plan, rng: &mut Rng) {
    if rng.percent(30) {
        let most = rng.pick(&[200, 20_000, 200_000]);
        let drift = |_| Drift(rng.between(0, 2 * most) as i32 - most as i32);
        plan.drift = (0..plan.sizes.all()).map(drift).collect();
    }
}

/// May add I/O errors on any disk, and destroy or corrupt fewer disks than the ack quorum. A lost
/// record is therefore always a bug.
pub fn draw_corruption(plan: &mut Plan, rng: &mut Rng) {
    let until = plan.heal_at_us.max(301 * MS);
    let mut faults = Vec::new();
    if rng.percent(15) {
        for _ in 0..rng.between(1, 3) {
            let node = u8::try_from(rng.below(u64::from(plan.sizes.segds))).expect("small");
            let after_operations = rng.below(20);
            let error = Fault::DiskError {
                node,
                after_operations,
                full: rng.percent(50),
            };
            faults.push((rng.between(300 * MS, until), error));
        }
    }
    // If the recovery quorum is smaller than the ack quorum, a recovery may leave too few copies to
    // survive a lost disk.
    let (replicas, ack_quorum) = (plan.topic.replicas, plan.topic.ack_quorum);
    let survives = if replicas - ack_quorum + 1 < ack_quorum {
        0
    } else {
        ack_quorum - 1
    };
    if survives > 0 && rng.percent(25) {
        let mut nodes: Vec<u8> = (0..plan.sizes.segds).collect();
        for _ in 0..rng.between(1, u64::from(survives)) {
            let node = nodes.swap_remove(rng.index(nodes.len()));
            for _ in 0..rng.between(1, 2) {
                let down_us = rng.pick(&[5 * MS, 100 * MS, 700 * MS]);
                let fault = match rng.below(8) {
                    0 | 1 => Fault::FailDisk { node },
                    2 | 3 => Fault::LoseDisk { node, down_us },
                    4 | 5 => Fault::Rot {
                        node,
                        bits: rng.pick(&[1, 20, 200]),
                        down_us,
                    },
                    _ => Fault::Misdirect {
                        node,
                        after_operations: rng.below(8),
                        down_us,
                    },
                };
                faults.push((rng.between(300 * MS, until), fault));
            }
        }
    }
    plan.faults.extend(faults);
}

/// May fill some or all disks for a while.
pub fn draw_full_disks(plan: &mut Plan, rng: &mut Rng) {
    if !rng.percent(15) {
        return;
    }
    let at = rng.between(300 * MS, plan.heal_at_us);
    let percent = rng.pick(&[25, 60, 100]);
    for node in 0..plan.sizes.segds {
        if rng.percent(percent) {
            let fill = Fault::FillDisk {
                node,
                free_bytes: rng.pick(&[0, 0, 500, 5_000]),
                for_us: rng.between(50 * MS, 1_500 * MS),
            };
            plan.faults.push((at - rng.below(50 * MS), fill));
        }
    }
}

fn cut(rng: &mut Rng, plan: &Plan) -> Fault {
    let servers = plan.sizes.servers();
    let segds: Vec<Proc> = (0..plan.sizes.segds).map(Proc::Segd).collect();
    let metads: Vec<Proc> = (0..plan.sizes.metads).map(Proc::Metad).collect();
    let (from, to) = match rng.below(4) {
        // Some servers from the rest.
        0 => servers.iter().partition(|_| rng.percent(40)),
        // metad from all other servers.
        1 => servers.iter().partition(|who| metads.contains(who)),
        // One segd node from its peers, but not from metad.
        2 => (vec![rng.pick(&segds)], segds),
        // One node from metad only: metad declares it dead while it still replicates.
        _ => (vec![rng.pick(&segds)], metads),
    };
    Fault::Cut {
        from,
        to,
        one_way: rng.percent(35),
        for_us: rng.between(20 * MS, 1_500 * MS),
    }
}

/// May add an operator to the plan, usually with a `Fault::Ruin`. Removes all other disk losses
/// then, because together they could destroy a sealed segment.
pub fn draw_losses(plan: &mut Plan, rng: &mut Rng) {
    if plan.topic.ack != AckMode::Durable || !rng.percent(16) {
        return;
    }
    plan.operator_us = Some(rng.pick(&[50 * MS, 300 * MS, 1_500 * MS]));
    plan.faults
        .retain(|(_, fault)| fault.destroyed_disk().is_none());
    if rng.percent(80) {
        for _ in 0..rng.between(1, 2) {
            let range = u32::try_from(rng.below(u64::from(plan.topic.ranges))).expect("small");
            let ruin = Fault::Ruin {
                range,
                down_us: rng.pick(&[5 * MS, 100 * MS, 700 * MS]),
            };
            plan.faults
                .push((rng.between(300 * MS, plan.heal_at_us.max(301 * MS)), ruin));
        }
        plan.faults.sort_by_key(|(at, _)| *at);
    }
}
