//! Adds Kafka clients to a finished plan, with the faults that aim at them and their coordinator.

use super::drills::Drill;
use super::long_cut::LongCut;
use crate::world::MS;
use crate::world::draw_faults::draw_losses;
use crate::world::fault::Fault;
use crate::world::plan::{FaultMode, Plan, Sizes};
use crate::world::process::Proc;
use crate::world::rng::Rng;
use serde::{Deserialize, Serialize};

/// A group needs about a second to form, and another to drop a silent member.
const MIN_FAULTS_US: u64 = 3_000 * MS;

/// How the Kafka clients behave. The producers also follow the plan's load.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct KafkaPlan {
    /// How long a client waits for an answer before it closes the connection.
    pub request_timeout_us: u64,
    /// The most bytes that a fetch asks of one partition.
    pub fetch_bytes: i32,
    /// Whether the members use fetch sessions.
    pub fetch_sessions: bool,
    /// The chance that a member commits after a fetch.
    pub commit_percent: u32,
    /// The number of times that an operator rolls the group's log.
    pub log_rolls: u32,
    /// Whether the members search for the timestamps of some records that they fetch.
    #[serde(default)]
    pub searches: bool,
    /// Whether the idempotent producer's first batch gets lost, while those after it arrive.
    #[serde(default)]
    pub loses_first_batch: bool,
    /// The cut that follows the probes.
    #[serde(default)]
    pub long_cut: Option<LongCut>,
    #[serde(default)]
    pub drill: Option<Drill>,
    /// Whether the run skips the usual load and its checks, and begins with the drill.
    #[serde(default)]
    pub only_drill: bool,
}

pub fn draw(plan: &mut Plan, mode: FaultMode, rng: &mut Rng) {
    plan.kafka = Some(KafkaPlan {
        request_timeout_us: rng.pick(&[1_500 * MS, 6_000 * MS]),
        fetch_bytes: rng.pick(&[1, 600, 1 << 20]),
        fetch_sessions: rng.percent(50),
        commit_percent: rng.pick(&[20, 60]),
        log_rolls: rng.pick(&[0, 1, 3]),
        searches: plan.upgrade_at_us.is_none() && plan.seed.is_multiple_of(3),
        loses_first_batch: mode != FaultMode::None && plan.seed % 3 == 1,
        long_cut: None,
        drill: Drill::draw(plan, mode),
        only_drill: false,
    });
    let sizes = &mut plan.sizes;
    sizes.kafka_producers = 2;
    sizes.kafka_members = rng.pick(&[1, 2, 2, 3]);
    sizes.routers = sizes.routers.max(rng.pick(&[1, 2, 2, 3]));
    // The Kafka producers take the place of all but one of the SDK's, so the load stays the same.
    // A plan with a warm-up needs all its busy ranges.
    if plan.load.warm_up.is_none() {
        sizes.producers = 1;
    }
    // The oracle needs a final read of each range.
    sizes.consumers = sizes.consumers.max(plan.topic.ranges as u8);
    plan.stretch(MIN_FAULTS_US);
    if mode != FaultMode::None {
        for _ in 0..rng.below(5) {
            let at = rng.between(700 * MS, plan.heal_at_us - 300 * MS);
            plan.faults.push((at, draw_fault(plan.sizes, rng)));
        }
        // Without these further chances, too few seeds would fetch across an accepted loss.
        for _ in 0..3 {
            if plan.episodes.is_empty() && plan.operator_us.is_none() {
                draw_losses(plan, rng);
            }
        }
        plan.faults.sort_by_key(|(at, _)| *at);
        super::long_cut::draw(plan, &mut Rng::new(plan.seed, 86));
    }
}

pub(in crate::world) fn draw_fault(sizes: Sizes, rng: &mut Rng) -> Fault {
    let routers = Vec::from_iter((0..sizes.routers).map(Proc::Router));
    let clients = Vec::from_iter((sizes.sdk_clients()..sizes.clients()).map(Proc::Client));
    let router = rng.pick(&routers);
    let client = rng.pick(&clients);
    let member = rng.pick(&clients[sizes.kafka_producers.into()..]);
    let who = rng.pick(&[router, member]);
    let for_us = rng.between(100 * MS, 2_000 * MS);
    let cut_from = |to, one_way| Fault::Cut {
        from: vec![router],
        to,
        one_way,
        for_us,
    };
    match rng.below(9) {
        // Two routers then coordinate the group, and the member can reach only one of them.
        0 | 1 => cut_from([routers, vec![member]].concat(), false),
        2 => cut_from(sizes.servers(), false),
        // The requests arrive, and their answers do not.
        3 => cut_from(clients, true),
        4 => Fault::BreakPipes {
            who: client,
            percent: 100,
        },
        5 => Fault::Crash {
            who,
            down_us: for_us,
            after_effects: None,
        },
        // The router keeps one node, which may go on believing that it is a primary.
        6 => {
            let from = vec![router, Proc::Segd(rng.below(sizes.segds.into()) as u8)];
            let others = sizes.servers().into_iter().filter(|it| !from.contains(it));
            Fault::Cut {
                to: others.chain([member]).collect(),
                from,
                one_way: false,
                for_us,
            }
        }
        _ => Fault::Pause { who, for_us },
    }
}
