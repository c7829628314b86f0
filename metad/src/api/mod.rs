//! What a member serves: the gRPC services for `nodes` and routers, for `admin` requests and for
//! `backups`, and the pages that Prometheus `scrape`s. The other modules check callers and build
//! refusals for all of them.

mod access;
pub mod admin;
pub mod backups;
mod history;
pub mod intake;
mod member_list;
pub mod nodes;
pub mod scrape;
mod status;
