//! Answers ListGroups, DescribeGroups, ConsumerGroupDescribe and DeleteGroups, for the groups that
//! this router coordinates.

use super::convert::{code, hold, text};
use crate::requests::context::Context;
use crate::requests::rights::authorized_operations;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DeleteGroupsRequest,
    DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse, GroupId,
    ListGroupsRequest, ListGroupsResponse, consumer_group_describe_response,
};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::consumer::{describe, describe_as_classic};
use router_kafka_core::group::{Description, Outcome, metadata_for};
use router_service::Session;
use router_service::coordination::{Copied, Described, Reply, Request};
use seamlog_transport::pool::Held;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use std::collections::BTreeSet;
use tokio::task::coop::consume_budget;

/// How many groups one request opens side by side.
const GROUPS_AT_ONCE: usize = 16;
/// Kafka's names for the state of a group that does not exist, and of one that cannot be read.
const DEAD: &str = "Dead";
const UNKNOWN: &str = "Unknown";

/// Asks each group as `session`. Returns the answers in the order of `names`, and their memory.
async fn ask_all<T>(
    cx: &Context,
    session: &Session,
    names: &[String],
    request: fn(Reply<Copied<T>>) -> Request,
) -> (Vec<Outcome<T>>, Vec<Held>) {
    let (mut outcomes, mut held) = (Vec::new(), Vec::new());
    for some in names.chunks(GROUPS_AT_ONCE) {
        let mut asked = Vec::new();
        for name in some {
            asked.push(cx.groups.ask(session, name, request));
        }
        for copied in futures::future::join_all(asked).await {
            outcomes.push(hold(copied, &mut held));
        }
    }
    (outcomes, held)
}

pub async fn list_groups(cx: &Context, request: ListGroupsRequest) -> ListGroupsResponse {
    let mut response = ListGroupsResponse::default();
    let mut names = match cx.groups.names().await {
        Ok(names) => names,
        Err(error) => return response.with_error_code(error.code()),
    };
    if !cx.session.may(Operation::Describe, Resource::Cluster) {
        names.retain(|name| cx.session.may(Operation::Describe, Resource::Group(name)));
    }
    names.shrink_to_fit();
    let bytes = names
        .iter()
        .map(|name| size_of::<ListedGroup>() + name.len());
    let Ok(_names) = cx.session.keep_open(bytes.sum()) else {
        return response.with_error_code(ResponseError::CoordinatorLoadInProgress.code());
    };
    let asker = cx.groups.own_session().paid_by(&cx.session);
    let (outcomes, _held) = ask_all(cx, &asker, &names, Request::List).await;
    let is_state = filter(&request.states_filter);
    let is_type = filter(&request.types_filter);
    for (name, outcome) in names.into_iter().zip(outcomes) {
        let (state, protocol_type, group_type) = match outcome {
            Ok(Some(it)) if it.is_classic => (it.state.name(), it.protocol_type, "classic"),
            Ok(Some(it)) => (it.state.name(), it.protocol_type, "consumer"),
            Ok(None) => continue,
            Err(_) => (UNKNOWN, String::new(), "unknown"),
        };
        if is_state(state) && is_type(group_type) {
            response.groups.push(
                ListedGroup::default()
                    .with_group_id(GroupId(text(name)))
                    .with_protocol_type(text(protocol_type))
                    .with_group_state(state.into())
                    .with_group_type(group_type.into()),
            );
        }
    }
    response
}

/// Returns the test for a list of wanted names, in any case. An empty list wants all.
fn filter(wanted: &[StrBytes]) -> impl Fn(&str) -> bool {
    let wanted = BTreeSet::from_iter(wanted.iter().map(|it| it.trim().to_lowercase()));
    move |name| wanted.is_empty() || wanted.contains(&name.to_lowercase())
}

/// Drops repeated names, because a small request that repeats a large group would get a huge
/// answer.
fn distinct(groups: &[GroupId]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let first = groups.iter().filter(|it| seen.insert(*it));
    first.map(|it| it.as_str().to_owned()).collect()
}

pub async fn describe_groups(
    cx: &Context,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let names = distinct(&request.groups);
    let (outcomes, _held) = ask_all(cx, &cx.session, &names, Request::Describe).await;
    let sees = |topic: &str| cx.session.may(Operation::Describe, Resource::Topic(topic));
    let mut response = DescribeGroupsResponse::default();
    for (name, outcome) in names.into_iter().zip(outcomes) {
        consume_budget().await;
        let mut group = match outcome {
            Ok(Some(Described::Classic(description))) => described(description),
            Ok(Some(Described::Consumer(members))) => describe_as_classic(&members, sees),
            Ok(None) => DescribedGroup::default().with_group_state(text(DEAD.to_owned())),
            Err(error) => DescribedGroup::default().with_error_code(error.code()),
        };
        if request.include_authorized_operations && group.error_code == 0 {
            group.authorized_operations =
                authorized_operations(&cx.session, Resource::Group(&name));
        }
        group.group_id = GroupId(text(name));
        response.groups.push(group);
    }
    response
}

/// A client that gets `GroupIdNotFound` here asks again with DescribeGroups.
pub async fn consumer_describe(
    cx: &Context,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let names = distinct(&request.group_ids);
    let (outcomes, _held) = ask_all(cx, &cx.session, &names, Request::Describe).await;
    let sees = |topic: &str| cx.session.may(Operation::Describe, Resource::Topic(topic));
    let failed = |error: ResponseError, why: Option<&'static str>| {
        consumer_group_describe_response::DescribedGroup::default()
            .with_error_code(error.code())
            .with_error_message(why.map(StrBytes::from))
    };
    let not_found = |why| failed(ResponseError::GroupIdNotFound, Some(why));
    let mut response = ConsumerGroupDescribeResponse::default();
    for (name, outcome) in names.into_iter().zip(outcomes) {
        consume_budget().await;
        let mut group = match outcome {
            Ok(Some(Described::Consumer(it))) if it.topics().values().all(|it| sees(&it.name)) => {
                describe(&it, |id| cx.session.topic_uuid(id))
            }
            Ok(Some(Described::Consumer(_))) => failed(
                ResponseError::TopicAuthorizationFailed,
                Some("the group reads a topic that this client may not describe"),
            ),
            Ok(Some(Described::Classic(_))) => not_found("the group has the classic protocol"),
            Ok(None) => not_found("there is no such group"),
            Err(error) => failed(error, None),
        };
        if request.include_authorized_operations && group.error_code == 0 {
            group.authorized_operations =
                authorized_operations(&cx.session, Resource::Group(&name));
        }
        group.group_id = GroupId(text(name));
        response.groups.push(group);
    }
    response
}

fn described(Description { state, round }: Description) -> DescribedGroup {
    let members = Vec::from_iter(round.members.into_iter().map(|member| {
        DescribedGroupMember::default()
            .with_member_metadata(metadata_for(&member, round.protocol.as_deref()))
            .with_member_id(text(member.id))
            .with_group_instance_id(member.instance.map(text))
            .with_client_id(text(member.client_id))
            .with_client_host(text(member.client_host))
            .with_member_assignment(member.assignment)
    }));
    DescribedGroup::default()
        .with_group_state(text(state.name().to_owned()))
        .with_protocol_type(text(round.protocol_type))
        .with_protocol_data(text(round.protocol.unwrap_or_default()))
        .with_members(members)
}

pub async fn delete_groups(cx: &Context, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut results = Vec::new();
    for group in request.groups_names {
        let outcome = cx
            .groups
            .ask(&cx.session, group.as_str(), Request::Delete)
            .await;
        let result = DeletableGroupResult::default().with_group_id(group);
        results.push(result.with_error_code(code(&outcome)));
    }
    DeleteGroupsResponse::default().with_results(results)
}
