//! What Seamlog's own tools and tests need beyond the stable API. Most of these types are those of
//! the wire, so any release may change them (ADR 123).

pub use crate::admin::Operator;
pub use crate::config::{DevConfig, NO_SECRET};
pub use crate::transaction::Transactions;
pub use seamlog_grpc::StatusResponse as Status;
pub use seamlog_transport::quic::QuicConfig;
pub use seamlog_wire::admin::{
    AcceptedLoss, NodeInfo, NodeOrphans, NodeStatus, RangeInfo, RangeRoll, RecoveryInfo,
    SegmentInfo, SegmentStatus, TopicInfo,
};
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
pub use seamlog_wire::roll::{
    Announcement as RollAnnouncement, RecoveryStats as RollRecovery, RollPause, RollRecord,
};
pub use seamlog_wire::routers::{CutFrom, RouterCut, RouterLoad, RouterView};
pub use seamlog_wire::space::{DiskSpace, SpaceLevel, TopicBytes};
pub use seamlog_wire::topic::{
    AckMode, AlterDefaults, AlterTopic, Anticipation, BucketMode, Cleanup, NewTopic, Placement,
    Timestamps, TopicConfig, TopicOptions, is_internal,
};
pub use seamlog_wire::txn::{Status as TransactionStatus, TransactionInfo};

/// The core of a producer's range, whose invariants the simulator checks.
pub type ProducerCore = seamlog_sdk_core::producer::RangeProducer<crate::producer::OutcomeReceiver>;

/// ACLs, users, quotas and the mode, for [`Operator::change_policy`].
pub mod policy {
    pub use seamlog_transport::scram::{draw_password, new_user};
    pub use seamlog_wire::policy::{
        AccessInfo, Acl, AclFilter, ByteRate, CertificateNames, EVERYBODY, Effect, InvalidPolicy,
        MAX_CHANGES, Mode, Operation, Pattern, PolicyChange, PolicyChanged, Quota, ResourceType,
        ScramHash, User, WouldRefuse,
    };
}
