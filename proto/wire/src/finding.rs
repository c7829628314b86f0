//! The codes and severities of what `seam status` finds (ADR 89). `docs/reference/findings.md`
//! explains each code. Scripts and alerts match on the names, so a released name never changes.

use serde::Serialize;
use strum::{Display, EnumString, IntoStaticStr, VariantArray};

/// How urgent a finding is, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Display, IntoStaticStr)]
#[serde(into = "&'static str")]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// The cluster is at work, or follows an operator's choice.
    Info,
    /// A part has failed or is at risk.
    Warning,
    /// Requests fail, or records are lost.
    Critical,
}

/// A kind of finding. Findings of one severity are shown in this order, so causes come first.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Display,
    EnumString,
    IntoStaticStr,
    VariantArray,
)]
#[serde(into = "&'static str")]
#[strum(serialize_all = "kebab-case")]
pub enum FindingCode {
    MemberDown,
    NoLeader,
    NotAuthorized,
    NodeRefused,
    NoNodes,
    NodeDead,
    DiskFailed,
    NodeSilent,
    NodeUnreachable,
    DiskFull,
    RouterDown,
    RouterCutOff,
    LinkDown,
    TokensRefused,
    IssuerFailing,
    StorageQuotaFull,
    RecordsLost,
    RangeStuck,
    RangeUnserved,
    SegmentsUnreadable,
    RecoveryFailing,
    RecoveryWaiting,
    RollFailing,
    NoPlacement,
    TooFewNodes,
    DrainBlocksReplica,
    ReservedNodeNeeded,
    CopiesDiffer,
    RepairBlocked,
    RepairFailing,
    ZoneFull,
    VerificationOverdue,
    BucketSuperseded,
    ObjectsRefused,
    BucketFailing,
    BucketReadOnly,
    BucketBehind,
    #[strum(serialize = "objects-damaged")]
    ObjectsCorrupt,
    BucketPublic,
    ObjectsOrphaned,
    NodeRemoved,
    CompactionOverdue,
    ManySegments,
    ManyTransactionalIds,
    BulkUnreachable,
    MemberBehind,
    NodeFilling,
    UnderReplicated,
    DiskLow,
    ClockWrong,
    #[strum(serialize = "rules-not-enforced")]
    AclsNotEnforced,
    PrincipalUnmatchable,
    AdminsMisconfigured,
    ZoneIndispensable,
    DiskFilling,
    Waiting,
    RepairDelayed,
    Verifying,
    NodeLeaving,
    SegmentsCrowded,
    InventoryPending,
    SingleCopy,
    MixedReleases,
    UpgradeUnfinished,
}

impl FindingCode {
    pub const ALL: &[FindingCode] = Self::VARIANTS;

    /// Returns the severity of such a finding if it has no worse consequence.
    pub fn severity(self) -> Severity {
        use FindingCode::*;
        match self {
            NoLeader | NodeRefused | NoNodes | DiskFull | RecordsLost | RangeStuck
            | RangeUnserved | SegmentsUnreadable | RecoveryFailing | BucketSuperseded
            | ObjectsRefused | TokensRefused => Severity::Critical,
            MemberDown | NotAuthorized | NodeDead | DiskFailed | NodeSilent | NodeUnreachable
            | RouterDown | RouterCutOff | LinkDown | RecoveryWaiting | RollFailing
            | NoPlacement | TooFewNodes | DrainBlocksReplica | ReservedNodeNeeded
            | CopiesDiffer | RepairBlocked | RepairFailing | ZoneFull | VerificationOverdue
            | CompactionOverdue | MemberBehind | UnderReplicated | DiskLow | ClockWrong
            | AclsNotEnforced | AdminsMisconfigured | ZoneIndispensable | DiskFilling
            | BucketFailing | BucketReadOnly | BucketBehind | ObjectsCorrupt | BucketPublic
            | NodeRemoved | ManySegments | ManyTransactionalIds | BulkUnreachable
            | PrincipalUnmatchable | IssuerFailing | StorageQuotaFull | Waiting => {
                Severity::Warning
            }
            ObjectsOrphaned | NodeFilling | RepairDelayed | Verifying | NodeLeaving
            | SegmentsCrowded | InventoryPending | SingleCopy | MixedReleases
            | UpgradeUnfinished => Severity::Info,
        }
    }
}
