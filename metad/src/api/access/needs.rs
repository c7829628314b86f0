//! Names the permission that each admin request needs. The `match` is exhaustive, so a new request
//! without a rule does not compile. Some rules depend on the access mode: `off`, `warn` or
//! `enforce`.

use seamlog_wire::access::Resource::{self, Cluster, Group, ProcessName, Topic};
use seamlog_wire::access::{Action, Role};
use seamlog_wire::admin::{AdminChange, AdminRequest, GroupNeeds, LogModel};
use seamlog_wire::members::MembersRequest;
use seamlog_wire::policy::Operation::{self, Alter, AlterConfigs, Create, Delete, Describe, Read};
use seamlog_wire::policy::{AccessRequest, PolicyChange};
use seamlog_wire::topic::{is_group_log, is_internal};
use seamlog_wire::txn;

/// What a caller needs. An admin that dials metad has all of these but `Role`.
pub enum Need<'a> {
    /// A service's certificate.
    Role(Action, Resource<'a>),
    /// ACLs that allow all of these. If the list is empty, every client is allowed.
    Acls(Vec<(Operation, Resource<'a>)>),
    /// An admin. In `off` and `warn`, each client that dials metad is allowed.
    Operate,
    /// `Alter` on the cluster in `enforce`. The other modes need an admin, or any client could
    /// plant ACLs.
    ChangePolicy,
    /// An admin, in every mode.
    SetMode,
}

impl<'a> Need<'a> {
    pub fn acl(operation: Operation, resource: Resource<'a>) -> Self {
        Need::Acls(vec![(operation, resource)])
    }
}

/// Returns what a caller with this `role` needs for `request`.
pub fn needed_for(request: &AdminRequest, role: Role) -> Need<'_> {
    match request {
        // A Kafka coordinator looks after its group's log also when no client asks.
        AdminRequest::Change(
            AdminChange::AlterTopic { name, .. } | AdminChange::DeleteTopic { name, .. },
        ) if role == Role::Router && is_internal(name) => Need::Role(Action::ActAsRouter, Cluster),
        AdminRequest::Change(AdminChange::CreateTopic { name, .. })
            if role == Role::Router && name == txn::LOG_TOPIC =>
        {
            Need::Role(Action::ActAsRouter, Cluster)
        }
        // Only a router knows where a snapshot lets a group's log start.
        AdminRequest::Change(AdminChange::DeleteRecords { name, .. }) if is_group_log(name) => {
            Need::Role(Action::ActAsRouter, Cluster)
        }
        AdminRequest::CheckIn(it) => Need::Role(Action::ActAsRouter, ProcessName(&it.router)),
        AdminRequest::FindGarbage(_) => Need::Role(Action::ActAsNode, Cluster),
        AdminRequest::EnsureGroup(needs) => needed_for_group(needs),
        AdminRequest::Change(change) => needed_for_change(change),
        AdminRequest::Access(request) => needed_for_access(request),
        AdminRequest::Members(MembersRequest::Add(_) | MembersRequest::Remove(_))
        | AdminRequest::FinishUpgrade => Need::Operate,
        // The answer lists only what the caller may describe.
        AdminRequest::ListTopics
        | AdminRequest::SummarizeTopics
        | AdminRequest::WorstRolls { .. } => Need::Acls(Vec::new()),
        AdminRequest::ClusterTime | AdminRequest::TopicDefaults => Need::Acls(Vec::new()),
        AdminRequest::Members(MembersRequest::List)
        | AdminRequest::ListNodes
        | AdminRequest::ListRouters
        | AdminRequest::ListOrphans
        | AdminRequest::CheckZone(_)
        | AdminRequest::CheckHost(_)
        | AdminRequest::Health => Need::acl(Describe, Cluster),
        AdminRequest::DescribeHeads(name) if role != Role::Client => {
            Need::Role(Action::DescribeHeads, Topic(name))
        }
        AdminRequest::DescribeRecent(span) => Need::acl(Describe, Topic(&span.topic)),
        AdminRequest::DescribeTopic(name)
        | AdminRequest::DescribeHeads(name)
        | AdminRequest::SealedLoss { name, .. }
        | AdminRequest::RollHistory { name, .. } => Need::acl(Describe, Topic(name)),
    }
}

fn needed_for_group(needs: &GroupNeeds) -> Need<'_> {
    let group = Group(&needs.group);
    let mut all = vec![(Read, group)];
    if let LogModel::Topic(name) = &needs.model {
        all.push((Describe, Topic(name)));
    }
    // An expiry has metad delete the group.
    all.extend(needs.expire_ms.map(|_| (Delete, group)));
    Need::Acls(all)
}

fn needed_for_change(change: &AdminChange) -> Need<'_> {
    match change {
        AdminChange::CreateTopic { name, .. } => Need::acl(Create, Topic(name)),
        AdminChange::AlterTopic { name, .. } | AdminChange::AlterKafkaSettings { name, .. } => {
            Need::acl(AlterConfigs, Topic(name))
        }
        AdminChange::AddRanges { name, .. }
        | AdminChange::RollTopic { name, .. }
        | AdminChange::CompactTopic { name } => Need::acl(Alter, Topic(name)),
        AdminChange::DeleteTopic { name, .. } | AdminChange::DeleteRecords { name, .. } => {
            Need::acl(Delete, Topic(name))
        }
        AdminChange::AlterTopicDefaults(_) => Need::acl(AlterConfigs, Cluster),
        AdminChange::CheckNode { reserve: false, .. } => Need::acl(Describe, Cluster),
        AdminChange::RegisterRouter(router) => {
            Need::Role(Action::ActAsRouter, ProcessName(&router.name))
        }
        AdminChange::CheckNode { reserve: true, .. }
        | AdminChange::DrainNode { .. }
        | AdminChange::RemoveNode { .. }
        | AdminChange::RemoveRouter(_)
        | AdminChange::EndReservation { .. }
        | AdminChange::AcceptLoss { .. }
        | AdminChange::AcceptSealedLoss { .. }
        | AdminChange::AdoptBucket { .. }
        | AdminChange::VerifyBucket { .. }
        | AdminChange::DeleteOrphanObjects
        | AdminChange::AcknowledgeLosses => Need::Operate,
    }
}

fn needed_for_access(request: &AccessRequest) -> Need<'_> {
    let sets_mode = |change: &PolicyChange| {
        matches!(
            change,
            PolicyChange::SetMode(_) | PolicyChange::SetCertificateNames(_)
        )
    };
    match request {
        AccessRequest::Change(changes) if changes.iter().any(sets_mode) => Need::SetMode,
        AccessRequest::Change(_) => Need::ChangePolicy,
        AccessRequest::ListAcls(_)
        | AccessRequest::ListUsers
        | AccessRequest::ListQuotas
        | AccessRequest::ListStorageUse
        | AccessRequest::Describe => Need::acl(Describe, Cluster),
        AccessRequest::Version => Need::Role(Action::ActAsRouter, Cluster),
        AccessRequest::Report(report) => {
            Need::Role(Action::ActAsRouter, ProcessName(&report.router))
        }
    }
}
