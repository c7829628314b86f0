//! Adds members whose ranges routers assign to a finished plan, with the faults that aim at them.

use crate::world::MS;
use crate::world::fault::Fault;
use crate::world::kafka::drills::Drill;
use crate::world::kafka::plan::{KafkaPlan, draw_fault};
use crate::world::plan::{FaultMode, Plan};
use crate::world::process::Proc;
use crate::world::rng::Rng;
use serde::{Deserialize, Serialize};

/// Lower seeds have such members only with `--faults members`, because they catch the other traps.
const FIRST_SEED: u64 = 5_000;
/// The group needs this time to form, to lose a member and to take it back.
const MIN_FAULTS_US: u64 = 3_000 * MS;
const MAX_MEMBERS: usize = 4;
/// The SDK's lease ends an eighth early, which covers clocks that are this fast or slow.
const MAX_DRIFT_PPM: i32 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Sdk(Style),
    Kafka,
}

/// How a member of the SDK finishes its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Style {
    AutoCommit,
    ManualCommit,
    ManualAcks,
}

/// How the members behave.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct MembersPlan {
    /// The plan's `Sizes::kafka_members` says how many of these run.
    pub kinds: [Kind; MAX_MEMBERS],
    pub session_ms: u64,
    /// A process starts its first member within this time.
    pub join_us: u64,
    /// The chance that a member leaves during the faults. Its process then starts another.
    pub leave_percent: u32,
    /// Whether a Kafka client may keep a revoked range only for half a session timeout.
    pub expels: bool,
}

impl MembersPlan {
    pub fn session_us(&self) -> u64 {
        self.session_ms * MS
    }
}

/// Gives a quarter of the seeds such members, or all of them with [`FaultMode::Members`].
pub fn draw(plan: &mut Plan, mode: FaultMode, rng: &mut Rng) {
    let is_drawn = match mode {
        FaultMode::None | FaultMode::All => plan.seed >= FIRST_SEED && plan.seed % 4 == 2,
        FaultMode::Kafka | FaultMode::Transactions | FaultMode::Bucket => false,
        FaultMode::Members => true,
    };
    if !is_drawn {
        return;
    }
    let kafka_percent = rng.pick(&[0, 40, 40, 100]);
    let styles = [Style::AutoCommit, Style::ManualCommit, Style::ManualAcks];
    let kind = |_| match rng.percent(kafka_percent) {
        true => Kind::Kafka,
        false => Kind::Sdk(rng.pick(&styles)),
    };
    let members = MembersPlan {
        kinds: std::array::from_fn(kind),
        session_ms: rng.pick(&[500, 900, 1_500]),
        join_us: rng.pick(&[10 * MS, 800 * MS]),
        leave_percent: rng.pick(&[0, 30, 70]),
        expels: rng.percent(20),
    };
    plan.members = Some(members);
    plan.kafka = Some(KafkaPlan {
        request_timeout_us: rng.pick(&[400 * MS, 1_500 * MS]),
        fetch_bytes: rng.pick(&[600, 1 << 20]),
        fetch_sessions: rng.percent(50),
        commit_percent: rng.pick(&[20, 60]),
        log_rolls: rng.pick(&[0, 1, 3]),
        searches: false,
        loses_first_batch: false,
        long_cut: None,
        drill: (Drill::Workers.fits(plan, mode) && rng.percent(25)).then_some(Drill::Workers),
        only_drill: false,
    });
    plan.topic.ranges = plan.topic.ranges.max(rng.pick(&[2, 2, 3]));
    let (sizes, ranges) = (&mut plan.sizes, plan.topic.ranges as u8);
    sizes.kafka_members = rng.pick(&[2, 2, 3, MAX_MEMBERS as u8]);
    sizes.routers = sizes.routers.max(rng.pick(&[1, 2, 2, 3]));
    // Each range needs records, and the oracle needs a final read of each.
    (sizes.producers, sizes.consumers) = (sizes.producers.max(ranges), ranges);
    plan.stretch(MIN_FAULTS_US);
    let (nodes, all) = (plan.sizes.index(Proc::Router(0)), plan.drift.len());
    for drift in &mut plan.drift[nodes.min(all)..] {
        drift.0 = drift.0.clamp(-MAX_DRIFT_PPM, MAX_DRIFT_PPM);
    }
    if mode != FaultMode::None {
        for _ in 0..rng.between(1, 6) {
            let at = rng.between(500 * MS, plan.heal_at_us - 300 * MS);
            let fault = match rng.percent(50) {
                true => draw_fault(plan.sizes, rng),
                false => draw_silence(plan, members, rng),
            };
            plan.faults.push((at, fault));
        }
        plan.faults.sort_by_key(|(at, _)| *at);
    }
}

/// Silences a member or a router, for a time that may or may not cost a session.
fn draw_silence(plan: &Plan, members: MembersPlan, rng: &mut Rng) -> Fault {
    let sizes = plan.sizes;
    let routers = Vec::from_iter((0..sizes.routers).map(Proc::Router));
    let member = Proc::Client(sizes.sdk_clients() + rng.below(sizes.kafka_members.into()) as u8);
    let router = rng.pick(&routers);
    let who = rng.pick(&[member, member, router]);
    let for_us = members.session_us() * rng.pick(&[2, 9, 11, 13, 18]) / 10;
    match rng.below(5) {
        0 | 1 => Fault::Pause { who, for_us },
        2 | 3 => Fault::Crash {
            who,
            down_us: for_us,
            after_effects: None,
        },
        _ => Fault::Cut {
            from: vec![member],
            to: routers,
            one_way: rng.percent(50),
            for_us,
        },
    }
}
