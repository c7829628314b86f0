//! Tests with real processes. Each test starts a cluster, drives it through the SDK, the `lab`
//! crate and the commands, and removes it whatever happens. Tests check what applications,
//! `/metrics` and the roll history show. They wait for conditions, with a time limit.
//!
//! Build the programs first: `cargo build --release --locked --workspace --exclude sim --bins`.
//! Only one cluster runs at a time. `SEAM_FULL=1` selects the long variants.

mod bad_input;
mod certificates;
mod disk_space;
mod docs;
mod explain;
mod faults;
mod group_stories;
mod groups;
mod identity;
mod links_and_disks;
mod loss;
mod many_ranges;
mod members;
mod metad_paused;
mod moves;
mod names;
mod observe;
mod old_reads;
mod on_etcd;
mod pipes;
mod recoveries;
mod repairs;
mod replay;
mod restarts;
mod retention;
mod rig;
mod scale;
mod sealed_loss;
mod settings;
mod shell;
mod soft_mark;
mod starts;
mod strangers;
mod time;
mod traces;
mod upgrade;
