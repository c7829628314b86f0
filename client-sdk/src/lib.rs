//! The Rust client of Seamlog, a distributed log.
//!
//! Start with a [`Client`]: [`Client::producer`] writes, [`Client::consumer`] reads, and
//! [`Client::admin`] manages topics and inspects the cluster. The client reconnects after
//! failures. Its errors ([`SendError`], [`ConsumeError`], [`Error`]) name the cause and say whether
//! a write may have taken effect.
//!
//! In the examples, `client` is a [`Client`], and `topic` names a topic whose only range holds the
//! values `a`, `b` and `c`. The crate's folder `examples` has whole programs.
//!
//! The crate `seamlog-sdk-core` makes the decisions; this crate does the I/O.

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
mod gauges;
mod group;
mod linger;
mod metrics;
mod producer;
mod query;
mod record;
mod runtime_watch;
mod stall;
mod transaction;

pub use admin::{
    AcceptedLoss, Admin, AlterTopic, NodeInfo, NodeOrphans, NodeStatus, RangeInfo, RangeRoll,
    RecoveryInfo, RollAnnouncement, RollPause, RollRecord, RollRecovery, SegmentInfo,
    SegmentStatus, Status, TopicInfo,
};
pub use client::{Client, Offsets};
pub use config::{Certificates, ClientConfig, ClientConfigBuilder, DevConfig, Peer};
pub use consumer::{BatchConsumer, ConsumedBatch, Consumer, ConsumerBuilder, ReadFrom};
pub use error::{ConsumeError, Error, GroupAdminError};
pub use group::{
    Assignment, GroupConsumer, GroupConsumerBuilder, GroupEvent, GroupInfo, GroupMember,
    GroupRange, GroupRecord, GroupTopic, Groups, OtherRange, ResetTo,
};
pub use metrics::ClientMetrics;
pub use producer::{Completion, FlushError, MAX_IN_FLIGHT, Producer, ProducerBuilder, SendHandle};
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// let _unacknowledged = futures::StreamExt::next(&mut consumer).await;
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
/// consumer.pause(0)?;
/// client.groups().delete(group, true).await?;
/// let end = consumer.next().await;
/// assert!(matches!(end, Some(Err(ConsumeError::Group(GroupError::Deleted { .. })))));
/// # Ok(()) });
/// ```
pub use seamlog_sdk_core::group::GroupError;
pub use seamlog_sdk_core::{Record, SendError};
/// The core of a producer's range. Public only so that the simulator can check its invariants.
#[doc(hidden)]
pub type ProducerCore = seamlog_sdk_core::producer::RangeProducer<producer::OutcomeReceiver>;
pub use record::{Ack, ConsumedRecord};
pub use seamlog_transport::quic::QuicConfig;
pub use seamlog_transport::{TlsPaths, TlsPem};
/// Sets up logs and traces from environment variables, for programs without a tracer provider.
/// The export of traces needs the feature `otlp`.
///
/// ```
/// # seamlog::example::run(async |_, _| {
/// use seamlog::telemetry::{TelemetryError, TelemetryGuard, has_collector, init};
/// let guard: Result<TelemetryGuard, TelemetryError> = init("billing", "billing-1");
/// tracing::info!(exports_traces = has_collector(), "started");
/// guard?.shutdown().await;
/// # Ok(()) });
/// ```
pub mod telemetry {
    pub use seamlog_transport::telemetry::{TelemetryError, TelemetryGuard, has_collector, init};
}
pub use seamlog_wire::batch::Compression;
pub use seamlog_wire::bucket::{
    BucketHealth, BucketNode, BucketUse, KeptBackup, Object as BucketObject, OrphanObjects,
    TopicBucket, Verification,
};
pub use seamlog_wire::compaction::CompactionInfo;
pub use seamlog_wire::health::{
    CheckAnswer, CheckFor, ClusterHealth, CopyCondition, CopyHealth, HealthState, HolderInfo,
    NodeCheck, NodeCopies, RangeHealth, SegmentCopies, Wait,
};
pub use seamlog_wire::loss::{LossConsent, SealedLoss, SegmentLoss};
pub use seamlog_wire::members::{MemberInfo, MemberState};
pub use seamlog_wire::routers::{CutFrom, RouterCut, RouterLoad, RouterView};
pub use seamlog_wire::space::{DiskSpace, SpaceLevel, TopicBytes};
pub use seamlog_wire::topic::kafka::KafkaSettings;
pub use seamlog_wire::topic::{
    AckMode, AlterDefaults, Anticipation, BucketMode, Cleanup, NewTopic, Placement, Timestamps,
    TopicConfig, TopicOptions, is_internal,
};
pub use seamlog_wire::txn::{Instance, Isolation, Status as TransactionStatus, TransactionInfo};
pub use seamlog_wire::{Certainty, ErrorCode, Offset, WireError};
pub use transaction::{Transaction, TransactionalBuilder, TransactionalProducer, Transactions};

/// ACLs, users, quotas and the mode, for [`Admin::change_policy`].
pub mod policy {
    pub use seamlog_transport::scram::{draw_password, new_user};
    pub use seamlog_wire::policy::{
        AccessInfo, Acl, AclFilter, ByteRate, EVERYBODY, Effect, InvalidPolicy, MAX_CHANGES, Mode,
        Operation, Pattern, PolicyChange, PolicyChanged, Quota, ResourceType, ScramHash, User,
        WouldRefuse,
    };
}

/// Compiles the Rust examples of these pages as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
#[doc = include_str!("../../docs/guides/connect.md")]
#[doc = include_str!("../../docs/guides/produce.md")]
#[doc = include_str!("../../docs/guides/consume.md")]
#[doc = include_str!("../../docs/guides/transactions.md")]
struct DocPages;
