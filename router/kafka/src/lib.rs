//! The decisions of the router's Kafka listener. This crate does no I/O and reads no clock.
//!
//! | module | decides |
//! | --- | --- |
//! | `apis`, `guard` | which requests the router offers, and which bytes it may decode |
//! | `sasl` | what the messages of a login say |
//! | `acls` | which rules Kafka's ACLs stand for |
//! | `leaders` | which router leads a partition or coordinates a group |
//! | `produce` | which error a failed batch gets |
//! | `fetch` | what a fetch reads, and how long it waits |
//! | `group` | how a group rebalances |
//! | `configs` | what Kafka's settings mean for a topic |

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod acls;
pub mod apis;
pub mod configs;
pub mod fetch;
pub mod group;
pub mod guard;
pub mod leaders;
pub mod produce;
pub mod sasl;
