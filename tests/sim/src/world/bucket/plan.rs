//! Adds a bucket to a finished plan, with the faults that aim at it.

use super::faults::{BucketFault, Call, ObjectHarm, Trouble};
use crate::world::MS;
use crate::world::fault::{Fault, Moment, Triggered};
use crate::world::plan::{FaultMode, Plan};
use crate::world::rng::Rng;
use seamlog_wire::topic::AckMode;
use seamlog_wire::units::FOREVER_MS;
use serde::{Deserialize, Serialize};

/// Lower seeds have a bucket only with `--faults bucket`, because they catch the other traps.
const FIRST_SEED: u64 = 5_000;
/// A segment needs about two seconds from its seal to the deletion of its copies.
const MIN_FAULTS_US: u64 = 3_500 * MS;

/// Segments merge only after they are offloaded, and ten times as old as they span.
const MIN_MERGE_FAULTS_US: u64 = 5_000 * MS;

/// The nodes' bucket, and how the topic uses it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BucketPlan {
    /// A call takes up to this time.
    pub latency_us: u64,
    /// The nodes' `bucket.timeout_ms`.
    pub timeout_ms: u64,
    /// metad's `bucket.backup_ms`.
    pub backup_ms: u64,
    /// metad's `bucket.keep_ms`.
    pub keep_ms: u64,
    /// The topic's `local-age`.
    pub local_age_ms: u64,
    /// Whether the topic is created with `bucket = on`.
    pub starts_on: bool,
    /// The times at which an operator switches the topic's bucket on or off, in order.
    pub switches_us: Vec<u64>,
    /// Whether the bucket hangs again after the faults, during a repair and the probes.
    pub hangs_at_probes: bool,
    /// Whether the faults end with the loss of all disks, and a restore from the bucket.
    pub restores: bool,
    /// metad's `bucket.merge_factor`.
    #[serde(default)]
    pub merge_factor: u64,
}

/// Gives a third of the seeds a bucket, or all of them with [`FaultMode::Bucket`].
pub fn draw(plan: &mut Plan, mode: FaultMode, rng: &mut Rng) {
    if mode != FaultMode::Bucket && (plan.seed < FIRST_SEED || rng.below(3) > 0) {
        return;
    }
    let mut bucket = BucketPlan {
        latency_us: rng.pick(&[500, 5 * MS, 40 * MS]),
        timeout_ms: rng.pick(&[100, 400]),
        backup_ms: rng.pick(&[100, 400]),
        keep_ms: rng.pick(&[1_000, 1_000, 2_400]),
        local_age_ms: rng.pick(&[0, 0, 0, 200, 800, FOREVER_MS]),
        starts_on: true,
        switches_us: Vec::new(),
        hangs_at_probes: false,
        restores: false,
        merge_factor: 0,
    };
    let merges = &mut Rng::new(plan.seed, 128);
    if plan.compaction.is_none() && bucket.local_age_ms < FOREVER_MS {
        bucket.merge_factor = merges.pick(&[2, 2, 2, 3]);
    }
    if mode == FaultMode::Transactions {
        plan.bucket = Some(bucket);
        return;
    }
    plan.stretch(MIN_FAULTS_US);
    if bucket.merge_factor > 0 {
        prepare_merges(plan, merges);
    }
    plan.settle_us += 30_000 * MS;
    bucket.restores = mode != FaultMode::None && rng.percent(20);
    bucket.hangs_at_probes = mode != FaultMode::None && rng.percent(20);
    if bucket.restores {
        prepare_restore(plan, rng);
    }
    // In an added range a router makes a commit of its own, which the oracle would not know.
    let may_grow = plan.kafka.is_none() || plan.topic.ranges == 1;
    if plan.upgrade_at_us.is_none() && plan.episodes.is_empty() && rng.percent(20) && may_grow {
        plan.reshape_every_us = Some(rng.pick(&[200 * MS, 700 * MS]));
    }
    let first_us = plan.load.warm_up.map_or(300 * MS, |it| it.faults_us);
    let first_us = first_us.min(plan.heal_at_us);
    bucket.starts_on = plan.upgrade_at_us.is_none() && rng.percent(85);
    let mut switches = rng.pick(&[0, 0, 0, 0, 1, 2, 2]);
    if switches == 1 && bucket.merge_factor > 0 && merges.percent(50) {
        switches = 2;
    }
    let switches = u8::from(!bucket.starts_on) + switches;
    let times = (0..switches).map(|_| rng.between(first_us, plan.heal_at_us));
    bucket.switches_us = times.collect();
    bucket.switches_us.sort_unstable();
    if mode != FaultMode::None {
        for fault in draw_faults(plan, bucket.restores, rng) {
            let at = rng.between(first_us, plan.heal_at_us);
            plan.faults.push((at, fault));
        }
        plan.faults.sort_by_key(|(at, _)| *at);
    }
    plan.bucket = Some(bucket);
}

/// Makes the segments short and early, so that they merge during the faults. Some plans get a
/// retention that later meets the merged ones.
fn prepare_merges(plan: &mut Plan, rng: &mut Rng) {
    plan.stretch(MIN_MERGE_FAULTS_US);
    if plan.load.warm_up.is_none() {
        plan.load.gap_us /= rng.pick(&[3, 6, 12]);
        let topic = &mut plan.topic;
        topic.segment_records = (topic.segment_records / 3).max(2);
        topic.retention_bytes *= 4;
        if rng.percent(15) || (1..=2_000).contains(&topic.retention_ms) {
            topic.retention_ms = rng.pick(&[4_000, 6_000, 9_000]);
        }
    }
    let backup_ms = rng.pick(&[100, 700]);
    (plan.segd_limits).insert("meta_backup_ms".to_owned(), backup_ms);
    // More merges become due as the segments age, and each failed one makes its range rest.
    plan.settle_us += 60_000 * MS;
}

impl Plan {
    /// Returns whether small offloaded segments merge.
    pub fn merges(&self) -> bool {
        self.bucket.as_ref().is_some_and(|it| it.merge_factor > 0)
    }

    /// Returns whether compactions or merges replace segments.
    pub fn replaces_segments(&self) -> bool {
        self.compaction.is_some() || self.merges()
    }
}

/// Lets the restore strike during the load. Half of these plans keep no fault of their servers, so
/// that the heads roll on time and the restore point must be exact.
fn prepare_restore(plan: &mut Plan, rng: &mut Rng) {
    plan.heal_at_us -= rng.below(1_000 * MS);
    plan.episodes.clear();
    plan.upgrade_at_us = None;
    if rng.percent(50) {
        plan.faults.clear();
        plan.drift.clear();
        let net = &mut plan.net;
        [net.loss_ppm, net.break_ppm, net.slow_ppm] = [0; 3];
        (net.ordered, plan.disk.slow_ppm) = (true, 0);
        plan.topic.max_age_ms = rng.pick(&[0, 300, 600]);
    }
}

fn draw_faults(plan: &Plan, restores: bool, rng: &mut Rng) -> Vec<Fault> {
    // That operator accepts each loss, so no other object may look lost or be lost.
    let mut in_episodes = plan.episodes.iter().flatten();
    let gives_up = in_episodes.any(|(_, it)| matches!(it, Fault::HarmAllCopies { .. }));
    let harms = [ObjectHarm::Cut, ObjectHarm::Flip, ObjectHarm::Drop];
    let mut troubles = vec![
        Trouble::Slow {
            by_us: rng.pick(&[80 * MS, 600 * MS]),
        },
        Trouble::Hang,
        Trouble::Fail,
        Trouble::Late {
            by_us: rng.pick(&[300 * MS, 2_500 * MS]),
        },
        Trouble::Omit,
        Trouble::SpoilPuts(rng.pick(&harms)),
        Trouble::Renamed,
    ];
    if !gives_up {
        let is_copy = rng.percent(60);
        troubles.extend([Trouble::FlipGets, Trouble::Elsewhere { is_copy }]);
    }
    let mut faults = Vec::new();
    for trouble in troubles {
        if rng.percent(25) {
            faults.push(Fault::Bucket(draw_fault(trouble, plan.sizes.segds, rng)));
        }
    }
    // A restore has no copy from which it could repair an object.
    if !gives_up && !restores && rng.percent(35) {
        for _ in 0..rng.between(1, 4) {
            let harm = rng.pick(&harms);
            let percent = rng.pick(&[30, 100]);
            faults.push(Fault::HarmObjects { harm, percent });
        }
    }
    if !plan.faults.is_empty() && rng.percent(30) {
        faults.extend((0..rng.between(1, 2)).map(|_| draw_fault_at_job(plan, rng)));
    }
    faults
}

fn draw_fault(trouble: Trouble, nodes: u8, rng: &mut Rng) -> BucketFault {
    let node = rng.below(nodes.into()) as u8;
    let mut fault = BucketFault {
        trouble,
        node: rng.percent(25).then_some(node),
        call: None,
        percent: rng.pick(&[30, 100, 100]),
        for_us: rng.between(200 * MS, 2_000 * MS),
    };
    match trouble {
        Trouble::Slow { .. } | Trouble::Hang | Trouble::Fail => {
            let call = rng.pick(&[Call::Put, Call::Get, Call::Get, Call::List, Call::Delete]);
            fault.call = rng.percent(60).then_some(call);
        }
        Trouble::Renamed => (fault.node, fault.percent) = (None, 100),
        Trouble::Elsewhere { .. } => (fault.node, fault.percent) = (Some(node), 100),
        Trouble::Late { .. } | Trouble::Omit | Trouble::SpoilPuts(_) | Trouble::FlipGets => {}
    }
    fault
}

fn draw_fault_at_job(plan: &Plan, rng: &mut Rng) -> Fault {
    let us = rng.pick(&[5 * MS, 100 * MS, 700 * MS]);
    // With `ack = replicated`, one more crash could lose acked records.
    let may_crash = plan.topic.ack == AckMode::Durable;
    Fault::At {
        moment: rng.pick(&[Moment::PutOrdered, Moment::CheckOrdered, Moment::GcOrdered]),
        after_us: rng.pick(&[0, 2 * MS, 10 * MS, 110 * MS]),
        then: match rng.below(4) {
            0 if may_crash => Triggered::Crash { down_us: us },
            1 | 2 => Triggered::Leaderless { for_us: us },
            _ => Triggered::Pause { for_us: 2 * us },
        },
    }
}
