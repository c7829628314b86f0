//! Injects the plan's faults when their time comes.

use super::World;
use super::event::{Act, Ask, Proc};
use super::fault::{Fault, Moment, Then};
use super::sectors::Sectors;
use super::trace::trace;
use seam_journal::sim::Fault as DiskFault;
use seam_wire::admin::AdminChange;
use seam_wire::meta::NodeState;
use segd_core::io::Counter;

const MS: u64 = 1_000;

impl World {
    /// Injects the fault at `index` of the plan, and schedules its end.
    pub(super) fn strike(&mut self, index: usize) {
        let fault = self.plan.faults[index].1.clone();
        trace!(self, "fault: {fault:?}");
        match fault {
            Fault::Drain { node, for_us } => {
                self.ask_drain(node, true);
                self.act_at(self.now + for_us, Act::Drain { node, drain: false });
            }
            Fault::At { .. } => self.armed.push(index),
            Fault::Crash {
                who,
                down_us,
                after_effects,
            } => match (who, after_effects) {
                (Proc::Segd(n), Some(left)) => self.segd(n).dies_after = Some((left, down_us)),
                _ => self.crash(who, down_us),
            },
            Fault::Pause { who, for_us } => self.pause(who, for_us),
            Fault::Cut { for_us, .. } => self.cut(index, for_us),
            Fault::PowerLoss { down_us } => self.lose_power(down_us),
            Fault::LoseDisk { node, down_us } => {
                self.crash(Proc::Segd(node), down_us);
                self.lose_disk(node);
            }
            Fault::Ruin { range, down_us } => self.ruin(range, down_us),
            Fault::FailDisk { node } => self.fail_disk(node),
            Fault::DiskError {
                node,
                after_operations,
                full,
            } => {
                let kind = if full {
                    DiskFault::NoSpace
                } else {
                    DiskFault::Eio
                };
                self.sectors(node, |sectors| sectors.fault_after(after_operations, kind));
            }
            Fault::Rot {
                node,
                bits,
                down_us,
            } => {
                self.sectors(node, |sectors| (0..bits).for_each(|_| sectors.flip_bit()));
                self.crash(Proc::Segd(node), down_us);
            }
            Fault::Misdirect {
                node,
                after_operations,
                down_us,
            } => {
                self.sectors(node, |sectors| {
                    sectors.fault_after(after_operations, DiskFault::Misdirect)
                });
                let later = self.now + self.dice(Proc::Segd(node)).between(10 * MS, 300 * MS);
                self.act_at(later, Act::Stop { node, down_us });
            }
            Fault::SlowDisk {
                node,
                factor,
                for_us,
            } => {
                self.segd(node).slow = Some(factor);
                self.act_at(self.now + for_us, Act::SlowDiskEnds { node });
            }
            Fault::Leaderless {
                for_us,
                kept_percent,
                zombie_us,
            } => {
                if let Some(leader) = self.metad.leader {
                    self.depose(leader, kept_percent, for_us, zombie_us);
                }
            }
            Fault::SlowMetad { by_us, for_us } => {
                self.metad.slow_by_us = by_us;
                self.act_at(self.now + for_us, Act::MetadNormal);
            }
            Fault::BreakLink { a, b } => {
                if a != b {
                    self.disconnect(a, b);
                }
            }
            Fault::BreakPipes { who, percent } => {
                for pipe in self.net.pipes_of(who) {
                    if self.dice(who).percent(percent) {
                        self.break_pipe(pipe);
                    }
                }
            }
        }
    }

    fn sectors(&mut self, node: u8, change: impl FnOnce(&mut Sectors)) {
        if let Some(sectors) = &mut self.segd(node).disk.sectors {
            change(sectors);
        }
    }

    fn lose_power(&mut self, down_us: u64) {
        self.see_power_loss();
        self.power_is_off = true;
        for n in 0..self.plan.sizes.segds {
            let down_us = down_us + self.dice(Proc::Segd(n)).between(0, 300 * MS);
            self.crash(Proc::Segd(n), down_us);
        }
        self.power_is_off = false;
    }

    /// Schedules the first waiting `Fault::At` whose trigger is the event that node `n` just
    /// counted.
    pub(super) fn look_for_moment(&mut self, n: u8, counter: Counter) {
        let now = match counter {
            Counter::Switched => Moment::Switched,
            Counter::GateOpened => Moment::GateOpened,
            Counter::RecoveryStarted => Moment::RecoveryStarted,
            Counter::RecoveryDone => Moment::RecoveryDone,
            _ => return,
        };
        let waits = |fault: &usize| match self.plan.faults[*fault].1 {
            Fault::At { moment, .. } => moment == now,
            _ => false,
        };
        let Some(place) = self.armed.iter().position(waits) else {
            return;
        };
        let fault = self.armed.remove(place);
        if let Fault::At { after_us, .. } = self.plan.faults[fault].1 {
            self.act_at(self.now + after_us, Act::Sprung { fault, node: n });
        }
    }

    /// Applies the `Fault::At` at index `fault` to node `n`, unless the faults have ended.
    pub(super) fn spring(&mut self, fault: usize, n: u8) {
        let Fault::At { then, .. } = self.plan.faults[fault].1 else {
            return;
        };
        if self.is_healed() {
            return;
        }
        trace!(self, "fault at segd-{}: {then:?}", n + 1);
        match then {
            Then::Crash { down_us } => self.crash(Proc::Segd(n), down_us),
            Then::Pause { for_us } => self.pause(Proc::Segd(n), for_us),
            Then::PowerLoss { down_us } => self.lose_power(down_us),
            Then::Leaderless { for_us } => {
                if let Some(leader) = self.metad.leader {
                    self.depose(leader, 50, for_us, 1);
                }
            }
        }
    }

    /// Asks metad to drain node `n`, or to put it back into service if `drain` is `false`. The
    /// latter repeats until the node is live, because a dead node comes back still drained.
    pub(super) fn ask_drain(&mut self, n: u8, drain: bool) {
        let node = super::links::node_id(n);
        let Some(state) = self.metad.meta.node(node).map(|view| view.state) else {
            return;
        };
        let wanted = if drain {
            NodeState::Draining
        } else {
            NodeState::Live
        };
        if state == wanted {
            return;
        }
        if let Some(leader) = self.metad.leader.filter(|_| state != NodeState::Dead) {
            let request = AdminChange::DrainNode { node, drain };
            self.ask(Proc::Client(0), leader, Ask::Admin(request));
        }
        if !drain {
            self.act_at(self.now + 200 * MS, Act::Drain { node: n, drain });
        }
    }

    /// Asks metad's leader to roll every range, and ignores the answer.
    pub(super) fn ask_roll(&mut self) {
        let request = AdminChange::RollTopic {
            name: super::client::TOPIC.to_owned(),
            range_index: None,
        };
        if let Some(leader) = self.metad.leader {
            self.ask(Proc::Client(0), leader, Ask::Admin(request));
        }
    }
}
