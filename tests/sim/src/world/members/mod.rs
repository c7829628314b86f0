//! The members whose ranges routers assign (ADR 120): those of the `sdk`, and those of `kafka` with
//! KIP-848.
//!
//! They take the place of the classic members, so they have the same group, topic and faults. Each
//! is a process of its own. The drill `workers` later runs transactions in these processes.

mod kafka;
mod observe;
pub mod plan;
mod sdk;
pub mod workers;

pub use observe::SentRequest;

use super::MS;
use super::clients::wait_until;
use super::process::Proc;
use super::servers::draw;
use super::settle::Stage;
use super::world;
use crate::host;
use plan::{Kind, MembersPlan};

/// Runs one member after another in the process `who`, until the final stage.
pub async fn run(who: Proc, index: u8) {
    if world(|world| world.stage == Stage::Drill) {
        return workers::work(who).await;
    }
    let settings = settings();
    let client = super::clients::connect(who);
    host::sleep_us(draw(who, |rng| rng.below(settings.join_us))).await;
    while world(|world| world.stage != Stage::FinalRead) {
        match settings.kinds[usize::from(index)] {
            Kind::Sdk(style) => sdk::run(who, &client, style).await,
            Kind::Kafka => kafka::run(who).await,
        }
    }
    world(|world| world.group.finished += 1);
}

/// Returns when the member must leave: in the final stage, or by chance during the faults.
async fn until_it_leaves(who: Proc) {
    let percent = settings().leave_percent;
    if draw(who, |rng| rng.percent(percent)) {
        host::sleep_us(draw(who, |rng| rng.below(2_500 * MS))).await;
        if world(|world| world.stage == Stage::Faults) {
            return;
        }
    }
    wait_until(|world| world.stage == Stage::FinalRead).await;
}

/// Lets a member spend some time on its records. During the faults it may outlast a hand-over.
async fn process(who: Proc) {
    let may_stall = world(|world| world.stage == Stage::Faults);
    let most_us = match may_stall && draw(who, |rng| rng.percent(2)) {
        true => 2 * settings().session_us(),
        false => 4 * MS,
    };
    host::sleep_us(draw(who, |rng| rng.below(most_us))).await;
}

fn settings() -> MembersPlan {
    super::plan().members.expect("the plan has such members")
}
