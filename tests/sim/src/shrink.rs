//! Reduces a failing plan: removes faults, clients, nodes and time while the same rule still fails.
//!
//! Each process and each pair of processes has its own random generator, so removing one of them
//! does not change what the others draw.

use crate::campaign::run_plan;
use crate::scenario::rule_of;
use crate::world::fault::Fault;
use crate::world::plan::Plan;
use crate::world::process::Proc;
use crate::world::trace::TraceMode;
use std::mem::discriminant;

const MAX_RUNS: usize = 1_500;
const MS: u64 = 1_000;

/// The smallest failing plan that the search found.
pub struct Shrunk {
    pub plan: Plan,
    /// The panic message with which `plan` fails.
    pub message: String,
    /// The number of simulations that the search ran.
    pub runs: usize,
}

/// Reduces `plan`. Returns `None` if the plan violates no rule.
pub fn shrink(plan: Plan) -> Option<Shrunk> {
    let message = run_plan(plan.clone(), TraceMode::Off).err()?.what;
    let rule = rule_of(&message);
    let mut shrunk = Shrunk {
        plan,
        message,
        runs: 1,
    };
    loop {
        let mut smaller = false;
        for step in [
            episodes,
            classes,
            single_faults,
            calmer,
            clients,
            nodes,
            time,
        ] {
            while shrunk.take_first(step, &rule) {
                smaller = true;
            }
        }
        if !smaller || shrunk.runs >= MAX_RUNS {
            return Some(shrunk);
        }
    }
}

impl Shrunk {
    /// Adopts the first plan from `step` that still violates `rule`. Returns whether one did.
    fn take_first(&mut self, step: fn(&Plan) -> Vec<Plan>, rule: &str) -> bool {
        for plan in step(&self.plan) {
            if self.runs >= MAX_RUNS {
                return false;
            }
            self.runs += 1;
            if let Err(violation) = run_plan(plan.clone(), TraceMode::Off)
                && rule_of(&violation.what) == rule
            {
                (self.plan, self.message) = (plan, violation.what);
                return true;
            }
        }
        false
    }
}

fn changed(plan: &Plan, change: impl FnOnce(&mut Plan)) -> Plan {
    let mut plan = plan.clone();
    change(&mut plan);
    plan
}

/// Returns one plan for each kind of fault, without that kind.
fn classes(plan: &Plan) -> Vec<Plan> {
    let mut kinds = Vec::new();
    for (_, fault) in &plan.faults {
        let kind = discriminant(fault);
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    let without = |kind| {
        changed(plan, |plan| {
            plan.faults.retain(|(_, fault)| discriminant(fault) != kind)
        })
    };
    kinds.into_iter().map(without).collect()
}

/// Returns plans that each lack one episode, or one fault of an episode.
fn episodes(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for (episode, faults) in plan.episodes.iter().enumerate() {
        plans.push(changed(plan, |plan| drop(plan.episodes.remove(episode))));
        for index in 0..faults.len() {
            plans.push(changed(plan, |plan| {
                drop(plan.episodes[episode].remove(index))
            }));
        }
    }
    plans
}

fn single_faults(plan: &Plan) -> Vec<Plan> {
    (0..plan.faults.len())
        .map(|index| changed(plan, |plan| drop(plan.faults.remove(index))))
        .collect()
}

/// Returns plans that each lack one source of noise, such as jitter, clock drift or retention.
fn calmer(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    let unchanged = format!("{plan:?}");
    let mut add = |change: fn(&mut Plan)| {
        let plan = changed(plan, change);
        if format!("{plan:?}") != unchanged {
            plans.push(plan);
        }
    };
    add(|plan| plan.drift.clear());
    add(|plan| (plan.net.ordered, plan.net.loss_ppm, plan.net.dup_ppm) = (true, 0, 0));
    add(|plan| plan.net.break_ppm = 0);
    add(|plan| plan.net.slow_ppm = 0);
    add(|plan| plan.net.jitter_us = 0);
    add(|plan| plan.disk.slow_ppm = 0);
    add(|plan| plan.metad.retained = 4096);
    add(|plan| plan.segd_limits.clear());
    add(|plan| plan.rebalance = false);
    add(|plan| plan.delete_after_us = None);
    add(|plan| plan.bucket.iter_mut().for_each(|it| it.switches_us.clear()));
    add(|plan| {
        plan.bucket
            .iter_mut()
            .for_each(|it| it.hangs_at_probes = false)
    });
    add(|plan| plan.members.iter_mut().for_each(|it| it.leave_percent = 0));
    add(|plan| plan.candidates = 4);
    add(|plan| plan.load.tail_step_us = 0);
    add(|plan| plan.load.rolls_by_hand = 0);
    add(|plan| plan.load.slowdowns.clear());
    add(|plan| plan.load.warm_up = None);
    add(|plan| plan.load.max_records = 1);
    add(|plan| plan.load.in_flight = 1);
    add(|plan| plan.topic.max_age_ms = 0);
    add(|plan| (plan.topic.retention_bytes, plan.topic.retention_ms) = (0, 0));
    plans
}

fn clients(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    let sizes = plan.sizes;
    let mut add = |change: fn(&mut Plan)| {
        let mut plan = changed(plan, change);
        // Faults name only Kafka clients, which come last. Those that remain may get other roles.
        (plan.sizes.clients()..sizes.clients()).for_each(|n| forget(&mut plan, Proc::Client(n)));
        plans.extend((plan.sizes.clients() < sizes.clients()).then_some(plan));
    };
    add(|plan| {
        (plan.kafka, plan.members) = (None, None);
        (plan.sizes.kafka_producers, plan.sizes.kafka_members) = (0, 0);
    });
    add(|plan| plan.sizes.kafka_members = plan.sizes.kafka_members.min(1));
    add(|plan| plan.sizes.kafka_producers = 0);
    add(|plan| plan.sizes.producers = 1);
    add(|plan| plan.sizes.consumers = 1);
    if plan.topic.ranges > 1 {
        plans.push(changed(plan, |plan| plan.topic.ranges = 1));
    }
    plans
}

/// Removes all that names a process which the plan no longer has.
fn forget(plan: &mut Plan, gone: Proc) {
    plan.drift.clear();
    for (_, fault) in &mut plan.faults {
        if let Fault::Cut { from, to, .. } = fault {
            from.retain(|who| *who != gone);
            to.retain(|who| *who != gone);
        }
    }
    for faults in plan.episodes.iter_mut().chain([&mut plan.faults]) {
        faults.retain(|(_, fault)| !fault.targets(gone));
    }
}

/// Returns plans that each lack the last server of one kind, and the faults that target it.
fn nodes(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    let sizes = plan.sizes;
    let mut without = |gone: Proc, change: fn(&mut Plan)| {
        plans.push(changed(plan, |plan| {
            change(plan);
            forget(plan, gone);
        }));
    };
    if sizes.segds > plan.topic.replicas {
        without(Proc::Segd(sizes.segds - 1), |plan| plan.sizes.segds -= 1);
    }
    if sizes.routers > 1 {
        without(Proc::Router(sizes.routers - 1), |plan| {
            plan.sizes.routers -= 1
        });
    }
    if sizes.metads > 1 {
        without(Proc::Metad(sizes.metads - 1), |plan| plan.sizes.metads -= 1);
    }
    plans
}

/// Returns plans with fewer batches or an earlier end of the faults.
fn time(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    let all = plan.load.batches;
    for batches in [all / 2, all * 3 / 4, all.saturating_sub(1)] {
        if batches > 0 && batches < plan.load.batches {
            plans.push(changed(plan, |plan| plan.load.batches = batches));
        }
    }
    if plan.load.probe_batches > 1 {
        plans.push(changed(plan, |plan| plan.load.probe_batches = 1));
    }
    let last = plan.faults.last().map_or(0, |(at, _)| *at);
    for heal_at_us in [last.max(300 * MS) + 10 * MS, plan.heal_at_us * 3 / 4] {
        if heal_at_us + 10 * MS < plan.heal_at_us {
            plans.push(changed(plan, |plan| {
                plan.heal_at_us = heal_at_us;
                plan.faults.retain(|(at, _)| *at < heal_at_us);
            }));
        }
    }
    plans
}
