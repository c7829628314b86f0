//! Simulated applications that speak Kafka's protocol to the routers' shipped listener (ADR 82).
//!
//! They use the same topic as the SDK's clients. A `producer` writes to one partition, and each
//! `member` of the one group fetches and commits. Both send through a `client`, and report what
//! they see to the oracle. `plan` draws them and their faults, and `progress` ends their run.
//! Some runs end with a `long_cut`, which checks who leads.

pub(super) mod client;
pub mod drills;
pub(super) mod fetch;
mod long_cut;
mod member;
pub mod plan;
mod producer;
pub mod progress;
pub mod transactions;
pub mod visitor;

use super::clients::wait_until;
use super::process::Proc;
use crate::host;
use plan::KafkaPlan;
use std::net::SocketAddr;

pub const GROUP: &str = "g";
/// The topic that holds the log of [`GROUP`].
pub const GROUP_LOG: &str = "seam.group.g";

/// Returns the address at which `router` serves Kafka clients.
pub fn addr(router: Proc) -> SocketAddr {
    SocketAddr::new(host::addr(router).ip(), 9092)
}

/// Runs client `n`, which comes after the SDK's clients. The producers come before the members.
pub async fn run(n: u8) {
    wait_until(|world| !world.ranges().is_empty()).await;
    let sizes = super::plan().sizes;
    let index = n - sizes.sdk_clients();
    if index < sizes.kafka_producers {
        producer::run(n, index.is_multiple_of(2)).await;
    } else if super::plan().members.is_some() {
        super::members::run(Proc::Client(n), index - sizes.kafka_producers).await;
    } else {
        member::run(n).await;
    }
}

pub(super) fn settings() -> KafkaPlan {
    super::plan().kafka.expect("the plan has Kafka clients")
}
