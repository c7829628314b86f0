//! Takes batches to their primaries. A batch passes `appender`, `verify`, `range` and `upstream`.

pub mod appender;
pub mod range;
pub mod ranges;
mod recent_acks;
mod spans;
mod stamped;
mod times;
mod upstream;
mod verify;
