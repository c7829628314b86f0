//! Tests metad through its gRPC services, with three real members and the real client.

#![allow(clippy::unwrap_used)]

mod cluster;
mod copies;
mod memory;
mod million;
mod nodes;
mod oldest_level;
mod policy;
mod process;
mod roles;
mod rolls;
mod sessions;
mod speed;
mod turns;
mod upgrade;
mod watching;
