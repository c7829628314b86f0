//! Answers the requests about groups and their offsets. These files only translate between Kafka's
//! messages and a group's task.

mod admin;
mod commit;
mod committed;
mod consumer;
mod convert;
mod members;

pub use admin::{consumer_describe, delete_groups, describe_groups, list_groups};
pub use commit::{offset_commit, offset_delete, txn_offset_commit};
pub use committed::offset_fetch;
pub use consumer::consumer_heartbeat;
pub use members::{heartbeat, join_group, leave_group, sync_group};
