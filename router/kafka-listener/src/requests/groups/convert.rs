//! The conversions that the handlers for groups share.

use kafka_protocol::protocol::StrBytes;
use router_kafka_core::group::{Identity, Outcome};
use router_service::coordination::Copied;
use seamlog_transport::pool::Held;

pub fn code<T>(outcome: &Outcome<T>) -> i16 {
    outcome.as_ref().err().map_or(0, |error| error.code())
}

/// Returns the copy of a group's state, and keeps its memory reservation in `held`.
pub fn hold<T>(copied: Outcome<Copied<T>>, held: &mut Vec<Held>) -> Outcome<T> {
    let (copy, memory) = copied?;
    held.push(memory);
    Ok(copy)
}

pub fn text(text: String) -> StrBytes {
    StrBytes::from_string(text)
}

pub fn identity(member: &str, instance: Option<&str>) -> Identity {
    Identity {
        member: member.to_owned(),
        instance: instance.map(str::to_owned),
    }
}
