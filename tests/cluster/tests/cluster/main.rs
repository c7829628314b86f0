//! Tests with real processes. Each test starts a cluster, drives it through the SDK, the `lab`
//! crate and the commands, and removes it whatever happens. Tests check what applications,
//! `/metrics` and the roll history show. They wait for conditions, with a time limit.
//!
//! `tests/cluster/suites.txt` divides the modules among the suites of `deploy/verify`. To run
//! one test, type `cargo build --all-targets && cargo test --test cluster NAME`. `SEAM_FULL=1`
//! selects the long variants, and `SEAM_PROGRAMS` names a folder with other programs to test.
//!
//! Tests share the machine with other clusters. A goal for a rate or a latency therefore belongs
//! to a benchmark in `loadgen/bench`.

mod bad_input;
mod bucket;
mod bulk;
mod certificates;
mod compaction;
mod credentials;
mod deletions;
mod disk_space;
mod docs;
mod erasure;
mod exactly_once;
mod explain;
mod failed_disks;
mod faults;
mod full_disks;
mod greedy_tenants;
mod group_members;
mod group_rewind;
mod group_stories;
mod groups;
mod healing;
mod host_names;
mod hosts;
mod identity;
mod kafka_brokers;
mod kafka_client;
mod kafka_groups;
mod kafka_tools;
mod last_records;
mod links_and_disks;
mod loss;
mod many_ranges;
mod members;
mod merges;
mod metad_paused;
mod moves;
mod names;
mod observe;
mod old_reads;
mod oldest_level;
mod on_etcd;
mod one_address;
mod pipes;
mod ready;
mod recoveries;
mod repairs;
mod replay;
mod reshape;
mod restarts;
mod retention;
mod rig;
mod scale;
mod sealed_loss;
mod settings;
mod shell;
mod slow_group;
mod soft_mark;
mod spread;
mod stalled_readers;
mod starts;
mod strangers;
mod tenants;
mod threads;
mod time;
mod traces;
mod transactions;
mod upgrade;
mod wide_transactions;
