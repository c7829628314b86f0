//! Pairs each admin request with the type of its answer.
//!
//! A client sends one of these types and decodes its [`Request::Answer`], and metad encodes the
//! same type. Only [`AdminRequest`] goes on the wire, and its variants say what each request does.

use super::{
    AcceptedLoss, AdminChange, AdminRequest, GroupNeeds, NodeInfo, NodeOrphans, RecentSegments,
    TopicInfo, TopicSummary, TracedRoll,
};
use crate::bucket::{GarbageAnswer, GarbageQuestion};
use crate::gauges::RangeSpan;
use crate::health::{CheckFor, ClusterHealth, NodeCheck};
use crate::loss::{self, LossConsent};
use crate::members::{MemberAddr, MemberInfo, MembersRequest};
use crate::policy::{
    AccessInfo, AccessRequest, Acl, AclFilter, PolicyChange, PolicyChanged, Quota, RouterReport,
    StorageUse,
};
use crate::routers::{CheckIn, CheckedIn, RouterRegistration, RouterView};
use crate::topic;
use crate::{NodeId, Offset, SegmentId, TopicId};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// An admin request that names the type of its answer.
pub trait Request: Into<AdminRequest> {
    /// What metad returns if the request succeeds.
    type Answer: Serialize + DeserializeOwned;
}

/// Declares a struct and its [`Request`] for each row: `name { fields } -> answer = wire form;`.
macro_rules! requests {
    (@struct $name:ident) => {
        #[derive(Debug)]
        pub struct $name;
    };
    (@struct $name:ident $($field:ident: $type:ty),+) => {
        #[derive(Debug)]
        pub struct $name {
            $(pub $field: $type),+
        }
    };
    ($($name:ident $({ $($field:ident: $type:ty),+ })? -> $answer:ty = $wire:expr;)+) => {$(
        requests!(@struct $name $($($field: $type),+)?);

        impl Request for $name {
            type Answer = $answer;
        }

        impl From<$name> for AdminRequest {
            fn from($name { $($($field),+)? }: $name) -> Self {
                $wire
            }
        }
    )+};
}

requests! {
    ListTopics -> Vec<TopicInfo> = Self::ListTopics;
    DescribeTopic { name: String } -> TopicInfo = Self::DescribeTopic(name);
    DescribeHeads { name: String } -> TopicInfo = Self::DescribeHeads(name);
    SummarizeTopics -> Vec<TopicSummary> = Self::SummarizeTopics;
    DescribeRecent { span: RangeSpan } -> RecentSegments = Self::DescribeRecent(span);
    CreateTopic { name: String, topic: topic::NewTopic } -> TopicInfo
        = Self::Change(AdminChange::create_topic(name, topic));
    TopicDefaults -> topic::TopicOptions = Self::TopicDefaults;
    AlterTopicDefaults { change: topic::AlterDefaults } -> topic::TopicOptions
        = Self::Change(AdminChange::AlterTopicDefaults(change));
    AlterTopic { name: String, patch: topic::AlterTopic } -> TopicInfo
        = Self::Change(AdminChange::AlterTopic { name, patch });
    AlterKafkaSettings { name: String, edits: topic::kafka::KafkaEdits } -> TopicInfo
        = Self::Change(AdminChange::AlterKafkaSettings { name, edits });
    DeleteTopic { name: String } -> () = Self::Change(AdminChange::DeleteTopic { name, id: None });
    DeleteGroupLog { name: String, id: TopicId } -> ()
        = Self::Change(AdminChange::DeleteTopic { name, id: Some(id) });
    AddRanges { name: String, total: u32 } -> TopicInfo
        = Self::Change(AdminChange::AddRanges { name, total });
    DeleteRecords { name: String, id: TopicId, starts: Vec<(u32, Offset)> } -> ()
        = Self::Change(AdminChange::DeleteRecords { name, id, starts });
    RollTopic { name: String, range_index: Option<u32> } -> Vec<u64>
        = Self::Change(AdminChange::RollTopic { name, range_index });
    CompactTopic { name: String } -> () = Self::Change(AdminChange::CompactTopic { name });
    RollHistory { name: String, last: u32 } -> Vec<TracedRoll> = Self::RollHistory { name, last };
    WorstRolls { since_unix_ms: u64, count: u32 } -> Vec<super::RangeRoll>
        = Self::WorstRolls { since_unix_ms, count };
    EnsureGroup { needs: GroupNeeds } -> () = Self::EnsureGroup(needs);

    ListNodes -> Vec<NodeInfo> = Self::ListNodes;
    ListOrphans -> Vec<NodeOrphans> = Self::ListOrphans;
    DrainNode { node: NodeId, drain: bool } -> ()
        = Self::Change(AdminChange::DrainNode { node, drain });
    RemoveNode { node: NodeId } -> () = Self::Change(AdminChange::RemoveNode { node });
    CheckNode { node: NodeId, purpose: CheckFor, reserve: bool } -> NodeCheck
        = Self::Change(AdminChange::CheckNode { node, purpose, reserve });
    CheckZone { zone: String } -> NodeCheck = Self::CheckZone(zone);
    CheckHost { host: String } -> NodeCheck = Self::CheckHost(host);
    EndReservation { node: NodeId } -> () = Self::Change(AdminChange::EndReservation { node });

    ListRouters -> Vec<RouterView> = Self::ListRouters;
    RegisterRouter { router: RouterRegistration } -> ()
        = Self::Change(AdminChange::RegisterRouter(router));
    CheckInRouter { check_in: CheckIn } -> CheckedIn = Self::CheckIn(check_in);
    RemoveRouter { name: String } -> () = Self::Change(AdminChange::RemoveRouter(name));

    ChangePolicy { changes: Vec<PolicyChange> } -> PolicyChanged
        = Self::Access(AccessRequest::Change(changes));
    ListAcls { filter: AclFilter } -> Vec<Acl> = Self::Access(AccessRequest::ListAcls(filter));
    ListUsers -> Vec<String> = Self::Access(AccessRequest::ListUsers);
    ListQuotas -> Vec<(String, Quota)> = Self::Access(AccessRequest::ListQuotas);
    ListStorageUse -> Vec<(String, StorageUse)> = Self::Access(AccessRequest::ListStorageUse);
    DescribeAccess -> AccessInfo = Self::Access(AccessRequest::Describe);
    PolicyVersion -> u64 = Self::Access(AccessRequest::Version);
    ReportAccess { report: RouterReport } -> () = Self::Access(AccessRequest::Report(report));

    ClusterTime -> Option<u64> = Self::ClusterTime;
    Health -> ClusterHealth = Self::Health;
    SealedLoss { name: String, range_index: u32 } -> loss::SealedLoss
        = Self::SealedLoss { name, range_index };
    AcceptLoss { name: String, range_index: u32, segment: SegmentId } -> AcceptedLoss
        = Self::Change(AdminChange::AcceptLoss { name, range_index, segment });
    AcceptSealedLoss { name: String, range_index: u32, consent: LossConsent } -> ()
        = Self::Change(AdminChange::AcceptSealedLoss { name, range_index, consent });
    AcknowledgeLosses -> () = Self::Change(AdminChange::AcknowledgeLosses);

    AdoptBucket { force: bool } -> () = Self::Change(AdminChange::AdoptBucket { force });
    VerifyBucket { read: bool } -> () = Self::Change(AdminChange::VerifyBucket { read });
    DeleteOrphanObjects -> () = Self::Change(AdminChange::DeleteOrphanObjects);
    FindGarbage { question: GarbageQuestion } -> GarbageAnswer = Self::FindGarbage(question);

    ListMembers -> Vec<MemberInfo> = Self::Members(MembersRequest::List);
    AddMember { member: MemberAddr } -> () = Self::Members(MembersRequest::Add(member));
    RemoveMember { name: String } -> () = Self::Members(MembersRequest::Remove(name));
    FinishUpgrade -> u32 = Self::FinishUpgrade;
}
