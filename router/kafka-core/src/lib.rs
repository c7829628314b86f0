//! The decisions of the router's Kafka listener. This crate does no I/O and reads no clock.
//!
//! | module | decides |
//! | --- | --- |
//! | `apis`, `guard` | which requests the router offers, and which bytes it may decode |
//! | `sasl` | what the messages of a login say |
//! | `acls` | which of our ACLs a Kafka client's bindings stand for |
//! | `leaders` | which router leads a partition or coordinates a group |
//! | `history`, `steering` | when a client is sent to another router |
//! | `idle` | how long a connection may be silent |
//! | `produce` | which error a failed batch gets |
//! | `resume` | where a forgotten producer may go on |
//! | `fetch` | what a fetch reads, and how long it waits |
//! | `group` | how a classic group rebalances |
//! | `consumer` | what the messages of KIP-848 ask for and answer |
//! | `txn` | which error a request about a transaction gets |
//! | `configs` | which settings a client sees, and what its edits ask for |
//! | `reassign` | how many replicas a reassignment asks for |
//! | `quotas` | which quotas Kafka's entities and keys stand for |

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod acls;
pub mod apis;
pub mod configs;
pub mod consumer;
pub mod fetch;
pub mod group;
pub mod guard;
pub mod history;
pub mod idle;
pub mod leaders;
pub mod produce;
pub mod quotas;
pub mod reassign;
pub mod resume;
pub mod sasl;
pub mod steering;
pub mod txn;
