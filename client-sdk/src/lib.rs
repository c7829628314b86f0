//! The Rust client of Seamlog, a distributed log.
//!
//! Start with a [`Client`]: [`Client::producer`] writes, [`Client::consumer`] reads, and
//! [`Client::admin`] manages topics and access. The client reconnects after failures. Its errors
//! ([`SendError`], [`ConsumeError`], [`Error`]) name the cause and say whether a write may have
//! taken effect.
//!
//! In the examples, `client` is a [`Client`], and `topic` names a topic whose only range holds the
//! values `a`, `b` and `c`. The crate's folder `examples` has whole programs.
//!
//! # Stability
//!
//! What this documentation shows follows semantic versioning. Any release may change the hidden
//! items, which serve Seamlog's own tools, and the crates `seamlog-*`.

#![deny(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admin;
mod client;
mod clock;
mod config;
mod connection;
mod consumer;
mod error;
#[doc(hidden)]
pub mod example;
mod group;
mod linger;
mod metrics;
mod modes;
mod producer;
mod query;
mod record;
mod runtime_watch;
mod stall;
pub mod telemetry;
mod transaction;
#[doc(hidden)]
pub mod unstable;

pub use admin::{Acl, Admin, PolicyChanged, Quota, TopicInfo, TopicOptions};
pub use bytes::Bytes;
pub use client::{Client, Offsets};
pub use config::{Certificates, ClientConfig, ClientConfigBuilder, Login, Peer, TokenError};
pub use consumer::{BatchConsumer, ConsumedBatch, Consumer, ConsumerBuilder, ReadFrom};
pub use error::{ConsumeError, Error, GroupAdminError, RequestError};
pub use group::{
    Assignment, GroupConsumer, GroupConsumerBuilder, GroupEvent, GroupInfo, GroupMember,
    GroupRange, GroupRecord, GroupTopic, Groups, InputBatch, ManualAcks, ResetTo,
    TransactionalConsumer,
};
pub use metrics::ClientMetrics;
pub use modes::{Compression, Isolation};
pub use producer::{Completion, FlushError, MAX_IN_FLIGHT, Producer, ProducerBuilder, SendHandle};
pub use record::{Ack, ConsumedRecord};
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// let _unacknowledged = futures::StreamExt::next(&mut consumer.manual_acks()).await;
/// assert!(matches!(consumer.close().await, Err(seamlog::CommitError::Unfinished { .. })));
/// # Ok(()) });
/// ```
pub use seamlog_sdk_core::group::CommitError;
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use seamlog::{ConsumeError, GroupError};
///
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// consumer.pause(topic, 0)?;
/// client.groups().delete(group, true).await?;
/// let end = consumer.next().await;
/// assert!(matches!(end, Some(Err(ConsumeError::Group(GroupError::Deleted { .. })))));
/// # Ok(()) });
/// ```
pub use seamlog_sdk_core::group::GroupError;
pub use seamlog_sdk_core::{ErrorCode, Record, SendError};
pub use seamlog_transport::{TlsPaths, TlsPem};
pub use seamlog_wire::{Certainty, Offset};
pub use transaction::{Transaction, TransactionalBuilder, TransactionalProducer};

/// Compiles the Rust examples of these pages as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
#[doc = include_str!("../../README.md")]
#[doc = include_str!("../../docs/guides/connect.md")]
#[doc = include_str!("../../docs/guides/produce.md")]
#[doc = include_str!("../../docs/guides/consume.md")]
#[doc = include_str!("../../docs/guides/transactions.md")]
struct DocPages;
