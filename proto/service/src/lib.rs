//! The runtime of a Seamlog server. The SDK does not depend on this crate.
//!
//! | modules | purpose |
//! | --- | --- |
//! | `start`, [`descriptors`] | the threads, signals and limits of a process |
//! | [`disk_restart`] | restarts a process whose disk has failed, with a backoff |
//! | [`settings`] | reads a settings file and `--set`, derives defaults, and lists all mistakes |
//! | [`metrics`] | `/metrics`, `/healthz`, `/readyz` and `/status` |
//! | [`audit`] | logs logins and refusals, and counts their repeats |
//! | [`ready`] | tells systemd that a process is ready, and asks whether another is |
//! | [`alloc`], [`memory_limit`] | the allocator, and whether a process uses too much memory |
//! | [`throttle`] | makes a principal wait for the rates of its quota |

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod alloc;
pub mod audit;
pub mod cgroup;
pub mod descriptors;
pub mod disk_restart;
pub mod memory_limit;
pub mod metrics;
pub mod ready;
pub mod settings;
mod start;
pub mod throttle;

use seamlog_features as _;
pub use start::{STOP_LIMIT, init, runtime, start_again};
