//! Schedules the syncs of segd nodes' disks, and applies disk failures. `n` is the node's index.

use super::World;
use super::disk::Disk;
use super::event::{Act, Proc, What};
use super::rng::Rng;
use super::sectors::Sectors;
use super::sometimes::Sometimes;
use seam_wire::SegmentId;
use segd_core::io::Input;

/// The longest that a slow sync takes. A sync that never ends is a different fault.
const SYNC_AT_MOST_US: u64 = 1_500_000;

impl World {
    /// Replaces the disk of a stopped node by an empty one.
    pub(super) fn lose_disk(&mut self, n: u8) {
        self.stats.disks_lost += 1;
        let youngest = self.youngest();
        let disk = self.new_disk(n);
        let segd = self.segd(n);
        segd.disk = disk;
        segd.disk_failed = false;
        segd.lost_through = Some(youngest);
    }

    /// Returns the highest segment id that metad has assigned.
    pub(super) fn youngest(&self) -> SegmentId {
        SegmentId(self.metad.meta.next_segment().0.saturating_sub(1))
    }

    /// Creates an empty disk, with a real journal if the plan says so. Does not install it.
    pub(super) fn new_disk(&mut self, n: u8) -> Disk {
        self.disks_made += 1;
        let lane = 1_000 + 256 * self.disks_made + u64::from(n);
        let sectors = self
            .plan
            .disk
            .sectors
            .then(|| Box::new(Sectors::new(Rng::new(self.plan.seed, lane))));
        Disk::new(sectors)
    }

    /// Tells the node that its journal has failed, and schedules a restart, which repairs it.
    pub(super) fn journal_fails(&mut self, n: u8) {
        if !self.segd(n).journal_failed && !self.segd(n).disk_failed {
            self.segd(n).journal_failed = true;
            self.stats.reached.hit(Sometimes::JournalFails);
            let at = self.now + self.dice(Proc::Segd(n)).between(1_000, 500_000);
            let life = self.state(Proc::Segd(n)).life;
            self.act_at(at, Act::Renew { node: n, life });
            self.segd_input(n, Input::JournalFailed);
        }
    }

    /// Makes a running node's disk fail for good. The node is told and keeps running.
    pub(super) fn fail_disk(&mut self, n: u8) {
        if self.runs(Proc::Segd(n)) && !self.segd(n).disk_failed {
            self.segd(n).disk_failed = true;
            self.segd_input(n, Input::JournalFailed);
        }
    }

    /// Tells the node which writes have completed since the last call, if any.
    pub(super) fn tell_completed(&mut self, n: u8) {
        if let Some(token) = self.segd(n).disk.completed() {
            self.segd_input(n, Input::Persisted { token });
        }
    }

    /// Starts a sync and schedules its completion or its failure.
    pub(super) fn start_sync(&mut self, n: u8) {
        let plan = self.plan.disk.clone();
        let dice = self.dice(Proc::Segd(n));
        let mut latency = dice.between(plan.sync_min_us, plan.sync_max_us);
        if dice.chance(plan.slow_ppm) {
            latency += dice.between(0, plan.slow_us);
        }
        let segd = self.segd(n);
        let (begun, slow) = (segd.disk.begin_sync(), segd.slow.unwrap_or(1));
        let Ok(entries) = begun else {
            return self.at(self.now + 1, Proc::Segd(n), What::JournalFailed);
        };
        self.stats.reached.hit_if(Sometimes::DiskSlow, slow > 1);
        let latency = (latency * slow).min(SYNC_AT_MOST_US);
        self.at(self.now + latency, Proc::Segd(n), What::Synced { entries });
    }
}
