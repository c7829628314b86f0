//! Answers the requests about groups and their offsets. These files only translate between Kafka's
//! messages and a group's task.

mod admin;
mod commit;
mod committed;
mod members;

pub use admin::{delete_groups, describe_groups, list_groups};
pub use commit::{offset_commit, offset_delete};
pub use committed::offset_fetch;
pub use members::{heartbeat, join_group, leave_group, sync_group};

use super::Context;
use crate::kafka::groups::Copied;
use kafka_core::group::{Identity, Outcome};
use kafka_protocol::protocol::StrBytes;
use seam_transport::pool::Held;

fn code<T>(outcome: &Outcome<T>) -> i16 {
    outcome.as_ref().err().map_or(0, |error| error.code())
}

/// Returns the copy, and adds its memory to `held`.
fn hold<T>(copied: Outcome<Copied<T>>, held: &mut Vec<Held>) -> Outcome<T> {
    let (copy, memory) = copied?;
    held.push(memory);
    Ok(copy)
}

fn text(text: String) -> StrBytes {
    StrBytes::from_string(text)
}

fn identity(member: &str, instance: Option<&str>) -> Identity {
    Identity {
        member: member.to_owned(),
        instance: instance.map(str::to_owned),
    }
}
