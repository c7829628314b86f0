//! Injects the plan's faults, and ends them.

use super::coverage::Situation;
use super::episodes::track;
use super::fault::{Fault, Moment, Triggered};
use super::journal_harm::harm_journal;
use super::process::{Proc, index_of};
use super::servers::{self, crash, draw, node_dir, pause, replace_disk};
use super::settle::Stage;
use super::trace::trace;
use super::{MS, World, after, corruption, log, maintenance, plan, swaps, world};
use crate::host;
use seamlog_journal::Disk;
use seamlog_journal::sim::{Fault as DiskFault, SimDisk};
use seamlog_wire::NodeId;
use seamlog_wire::meta::{SegmentState, SegmentView};
use segd_core::io::Counter;
use segd_core::primary::Phase;

/// Starts `fault` and schedules its end. Does nothing after [`heal`].
pub fn inject(fault: Fault) {
    if world(|world| world.stage != Stage::Faults) {
        return;
    }
    world(|world| trace!(world, "fault: {fault:?}"));
    match fault {
        Fault::Drain { .. } => {} // The operator does this.
        Fault::At {
            moment,
            after_us,
            then,
        } => world(|world| world.armed.push((moment, after_us, then))),
        Fault::Crash {
            who: Proc::Segd(n),
            down_us,
            after_effects: Some(effects),
        } => world(|world| world.node(n).process.crash_after = Some((effects, down_us))),
        Fault::Crash { who, down_us, .. } => crash(who, down_us),
        Fault::Join { who } => {
            world(|world| world.see_join(who));
            servers::start(who);
        }
        Fault::Pause { who, for_us } => pause(who, for_us),
        Fault::Cut {
            from,
            to,
            one_way,
            for_us,
        } => {
            cut(&from, &to, for_us);
            if !one_way {
                cut(&to, &from, for_us);
            }
            log().check_leader();
        }
        Fault::PowerLoss { down_us } => {
            world(World::see_power_loss);
            for who in (0..plan().sizes.segds).map(Proc::Segd) {
                crash(who, down_us + draw(who, |rng| rng.between(0, 300 * MS)));
                host::each_disk(who, SimDisk::power_cut);
            }
        }
        Fault::LoseDisk { node, down_us } => replace_disk(node, down_us),
        Fault::Ruin { range, down_us } => {
            for node in world(|world| world.ruin_victims(range)).unwrap_or_default() {
                replace_disk(index_of(node), down_us);
            }
        }
        Fault::FailDisk { node } => {
            world(|world| world.node(node).disk_failed = true);
            fail_later(node, 0, DiskFault::Eio);
        }
        Fault::DiskError {
            node,
            after_operations,
            full,
        } => fail_later(
            node,
            after_operations,
            if full {
                DiskFault::NoSpace
            } else {
                DiskFault::Eio
            },
        ),
        Fault::FillDisk {
            node,
            free_bytes,
            for_us,
        } => {
            if world(|world| world.node(node).process.admitted_at.is_some()) {
                host::each_disk(Proc::Segd(node), |dir| dir.leave_free(free_bytes));
                world(|world| world.node(node).may_have_failed_writes = true);
                world(|world| world.reached(Situation::DiskFills, true));
                after(for_us, move || make_room(node));
            }
        }
        Fault::Rot {
            node,
            bits,
            down_us,
        } => {
            world(|world| world.node(node).corrupt_bytes());
            (0..bits).for_each(|_| flip_journal_bit(node));
            crash(Proc::Segd(node), down_us);
        }
        Fault::HarmJournal {
            node,
            harm,
            all,
            crashes,
        } => host::spawn(track(harm_journal(node, harm, all, crashes))),
        Fault::Misdirect {
            node,
            after_operations,
            down_us,
        } => {
            let who = Proc::Segd(node);
            world(|world| world.node(node).corrupt_bytes());
            node_dir(node, "journal").fault_after(after_operations, DiskFault::Misdirect);
            let delay_us = draw(who, |rng| rng.between(10 * MS, 300 * MS));
            after(delay_us, move || crash(who, down_us));
        }
        Fault::SlowDisk {
            node,
            factor,
            for_us,
        } => {
            slow_disk(node, factor);
            after(for_us, move || slow_disk(node, 1));
        }
        Fault::Leaderless {
            for_us,
            kept_percent,
            zombie_us,
        } => log().depose(kept_percent, for_us, zombie_us),
        Fault::SlowMetad { by_us, for_us } => {
            log().set_slow(by_us);
            after(for_us, || log().set_slow(0));
        }
        Fault::BreakLink { a, b } => {
            host::break_connections(Proc::Segd(a), |peer| peer == Proc::Segd(b))
        }
        Fault::ClockJump { who, days } => {
            host::set_wall_clock(who, i64::from(days) * 24 * 3_600);
            world(|world| world.see_clock_jump(who));
        }
        Fault::OldDisk { node, kind, age_us } => {
            host::spawn(track(swaps::bring_back(node, kind, age_us)))
        }
        Fault::ForeignDisk {
            node,
            other_cluster,
            for_us,
        } => host::spawn(track(swaps::mount_foreign(node, other_cluster, for_us))),
        Fault::HarmFiles {
            node,
            harm,
            percent,
        } => corruption::harm_files(node, harm, percent),
        Fault::RotCopies { node } => corruption::rot_copies(node),
        Fault::RotHeads => corruption::rot_heads(),
        Fault::HarmAllCopies {
            harm,
            batches,
            away_us,
        } => {
            if let Some(view) = corruption::harm_all_copies(harm, batches, away_us) {
                maintenance::start(|client| maintenance::rescue(client, view));
            }
        }
        Fault::Wipe { node } => maintenance::start(|client| maintenance::wipe(client, node)),
        Fault::Reserve { node } => maintenance::start(|client| maintenance::reserve(client, node)),
        Fault::Remove { node } => maintenance::start(|client| maintenance::remove(client, node)),
        Fault::SetReplicas {
            replicas,
            ack_quorum,
        } => maintenance::start(|client| maintenance::set_replicas(client, replicas, ack_quorum)),
        Fault::Roll => maintenance::start(maintenance::roll),
        Fault::Bucket(fault) => world(|world| world.bucket.begin(fault)),
        Fault::HarmObjects { harm, percent } => world(|world| world.harm_objects(harm, percent)),
        Fault::BreakPipes { who, percent } => {
            host::break_connections(who, |_| draw(who, |rng| rng.percent(percent)))
        }
    }
}

/// Ends all faults, replaces failed disks and restarts stopped processes.
pub fn heal() {
    world(|world| {
        trace!(world, "the faults end");
        world.stage = Stage::Recovering;
        world.see_clocks();
        world.bucket.heal();
    });
    host::heal();
    log().set_slow(0);
    for who in plan().sizes.servers() {
        servers::resume(who);
        if let Proc::Segd(n) = who {
            slow_disk(n, 1);
            make_room(n);
            world(|world| world.node(n).process.crash_after = None);
            if world(|world| world.node(n).disk_failed) {
                replace_disk(n, 1);
            }
        }
        servers::start(who);
    }
}

fn cut(from: &[Proc], to: &[Proc], for_us: u64) {
    for &a in from {
        for &b in to.iter().filter(|b| **b != a) {
            host::cut(a, b);
            // [`heal`] may end this cut first, and the route may have a newer one by now.
            after(for_us, move || {
                if world(|world| world.stage == Stage::Faults) {
                    host::uncut(a, b);
                }
            });
        }
    }
}

/// Ends a [`Fault::FillDisk`] on the present disk of node `n`.
pub fn make_room(n: u8) {
    host::each_disk(Proc::Segd(n), |dir| dir.set_capacity(u64::MAX));
}

fn slow_disk(n: u8, factor: u64) {
    host::set_disk_slowdown(Proc::Segd(n), factor);
    world(|world| world.node(n).disk_is_slow = factor > 1);
}

/// Makes each directory of a serving node fail after `operations` more operations on it.
fn fail_later(n: u8, operations: u64, fault: DiskFault) {
    if world(|world| world.node(n).process.has_stepped) {
        host::each_disk(Proc::Segd(n), |dir| dir.fault_after(operations, fault));
        world(|world| world.node(n).may_have_failed_writes = true);
    }
}

fn flip_journal_bit(n: u8) {
    let dir = node_dir(n, "journal");
    let names = dir.list().unwrap_or_default();
    draw(Proc::Segd(n), |rng| {
        let name = names.get(rng.index(names.len()))?;
        let bytes = dir.contents(name)?.len();
        // Half of the flips hit the start of the file, which most likely holds entries.
        let within = rng.pick(&[bytes, bytes.min(3 * 4096)]);
        (within > 0).then(|| dir.flip_bit(name, rng.index(within * 8) as u64))
    });
}

impl World {
    /// Triggers a fault that waits for the event which `node` has just counted.
    pub(super) fn trigger_fault(&mut self, node: NodeId, counter: Counter) {
        let moment = match counter {
            Counter::Switched => Moment::Switched,
            Counter::GateOpened => Moment::GateOpened,
            Counter::RecoveryStarted => Moment::RecoveryStarted,
            Counter::RecoveryDone => Moment::RecoveryDone,
            _ => return,
        };
        self.reach_moment(node, moment);
    }

    /// Schedules the first waiting `Fault::At` whose trigger is `moment`, with `node` as its
    /// victim.
    pub(super) fn reach_moment(&mut self, node: NodeId, moment: Moment) {
        let who = Proc::Segd(index_of(node));
        if let Some(index) = self.armed.iter().position(|armed| armed.0 == moment) {
            let (_, delay_us, then) = self.armed.remove(index);
            let fault = match then {
                Triggered::Crash { down_us } => Fault::Crash {
                    who,
                    down_us,
                    after_effects: None,
                },
                Triggered::Pause { for_us } => Fault::Pause { who, for_us },
                Triggered::PowerLoss { down_us } => Fault::PowerLoss { down_us },
                Triggered::Leaderless { for_us } => Fault::Leaderless {
                    for_us,
                    kept_percent: 50,
                    zombie_us: 1,
                },
            };
            after(delay_us, || inject(fault));
        }
    }

    /// Picks an ack quorum of the head's nodes in the range with index `range`. Returns `None` if
    /// their disks hold the last copy of a segment that may be decided: this fault costs only a
    /// head, and perhaps that of the Kafka group's log.
    fn ruin_victims(&mut self, range: u32) -> Option<Vec<NodeId>> {
        let range = self.meta.range(*self.ranges().get(range as usize)?)?;
        let head = self.meta.segment(range.head?)?;
        if !self.is_open(&head) {
            return None;
        }
        let mut victims = head.spec.replicas.clone();
        while victims.len() > usize::from(head.spec.ack_quorum) {
            victims.swap_remove(self.proc(Proc::Metad(0)).rng.index(victims.len()));
        }
        let log_head = self.group.log.and_then(|log| self.meta.range(log)?.head);
        let log_head =
            log_head.filter(|id| self.meta.segment(*id).is_some_and(|it| self.is_open(&it)));
        let survives = |view: SegmentView| {
            let (spec, holders) = (&view.spec, &view.holders);
            let mut others = holders.iter().filter(|node| !victims.contains(node));
            match view.state {
                _ if holders.is_empty() => self.has_sound_object(&view),
                SegmentState::Sealed { start, end, .. } => others
                    .any(|node| start == end || self.node_by_id(*node).synced(spec.id).end >= end),
                _ if spec.id == head.spec.id || Some(spec.id) == log_head => true,
                _ => others.count() == spec.replicas.len(),
            }
        };
        self.chains().all(survives).then_some(victims)
    }

    fn is_open(&self, head: &SegmentView) -> bool {
        let primary = self.primary_of(head);
        head.recovery.is_none() && primary.is_some_and(|it| it.phase() == Phase::Open)
    }
}
