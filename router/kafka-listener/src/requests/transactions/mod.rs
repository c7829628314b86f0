//! Answers the requests about transactions. These files only translate between Kafka's messages
//! and the coordinator. `TxnOffsetCommit` goes to its group.

mod describe;
mod producer;
mod producers;

pub use describe::{describe, list};
pub use producer::{add_offsets, add_partitions, end, init_producer_id};
pub use producers::describe_producers;
