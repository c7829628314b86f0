//! Answers JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//!
//! It copies the bytes that a group keeps, because a slice would keep its whole frame in memory. A
//! join and a sync drop their request before they wait, because the memory budget does not count it
//! meanwhile.

use super::convert::{code, identity, text};
use crate::requests::context::Context;
use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use router_kafka_core::group::{Join, JoinAnswer, Joined, SyncRequest, metadata_for};
use router_service::coordination::Request;
use seamlog_group::kafka::KafkaMember;

/// From this version on, LeaveGroup has a list of members.
const FIRST_BATCHED_LEAVE: i16 = 3;

pub async fn join_group(cx: &Context, request: JoinGroupRequest) -> JoinGroupResponse {
    let join = join_of(cx, &request);
    let group = request.group_id.as_str().to_owned();
    let member = join.member.id.clone();
    drop(request);
    let ask = |reply| Request::Join(join, reply);
    let (error, member) = match cx.groups.ask(&cx.session, &group, ask).await {
        Ok(JoinAnswer::Joined(joined)) => return joined_response(joined),
        Ok(JoinAnswer::UseId(id)) => (ResponseError::MemberIdRequired, id),
        Err(error) => (error, member),
    };
    JoinGroupResponse::default()
        .with_error_code(error.code())
        .with_member_id(text(member))
}

fn join_of(cx: &Context, request: &JoinGroupRequest) -> Join {
    let session_timeout_ms = u64::try_from(request.session_timeout_ms).unwrap_or(0);
    // Version 0 has no rebalance timeout, and decodes with -1.
    let rebalance_timeout_ms = u64::try_from(request.rebalance_timeout_ms);
    let offers = request.protocols.iter();
    let offers = offers.map(|it| (it.name.to_string(), Bytes::copy_from_slice(&it.metadata)));
    Join {
        member: KafkaMember {
            id: request.member_id.to_string(),
            instance: request.group_instance_id.as_deref().map(str::to_owned),
            client_id: cx.client_id.to_string(),
            client_host: format!("/{}", cx.peer.ip()),
            session_timeout_ms,
            rebalance_timeout_ms: rebalance_timeout_ms.unwrap_or(session_timeout_ms),
            protocols: offers.collect(),
            assignment: Bytes::new(),
        },
        protocol_type: request.protocol_type.to_string(),
        version: cx.version,
        nonce: rand::random(),
    }
}

fn joined_response(joined: Joined) -> JoinGroupResponse {
    let round = joined.round;
    let members = Vec::from_iter(round.members.into_iter().map(|member| {
        JoinGroupResponseMember::default()
            .with_metadata(metadata_for(&member, round.protocol.as_deref()))
            .with_member_id(text(member.id))
            .with_group_instance_id(member.instance.map(text))
    }));
    JoinGroupResponse::default()
        .with_generation_id(round.generation)
        .with_protocol_type(Some(text(round.protocol_type)))
        .with_protocol_name(round.protocol.map(text))
        .with_leader(text(round.leader.unwrap_or_default()))
        .with_skip_assignment(joined.skip_assignment)
        .with_member_id(text(joined.member))
        .with_members(members)
}

pub async fn sync_group(cx: &Context, request: SyncGroupRequest) -> SyncGroupResponse {
    let group = request.group_id.as_str().to_owned();
    let sync = sync_of(&request);
    drop(request);
    let ask = |reply| Request::Sync(sync, reply);
    match cx.groups.ask(&cx.session, &group, ask).await {
        Ok(synced) => SyncGroupResponse::default()
            .with_protocol_type(Some(text(synced.protocol_type)))
            .with_protocol_name(synced.protocol.map(text))
            .with_assignment(synced.assignment),
        Err(error) => SyncGroupResponse::default().with_error_code(error.code()),
    }
}

fn sync_of(request: &SyncGroupRequest) -> SyncRequest {
    let assignments = request.assignments.iter().map(|it| {
        let assignment = Bytes::copy_from_slice(&it.assignment);
        (it.member_id.to_string(), assignment)
    });
    SyncRequest {
        who: identity(&request.member_id, request.group_instance_id.as_deref()),
        generation: request.generation_id,
        protocol_type: request.protocol_type.as_deref().map(str::to_owned),
        protocol: request.protocol_name.as_deref().map(str::to_owned),
        assignments: assignments.collect(),
    }
}

pub async fn heartbeat(cx: &Context, request: HeartbeatRequest) -> HeartbeatResponse {
    let ask = |reply| Request::Heartbeat {
        who: identity(&request.member_id, request.group_instance_id.as_deref()),
        generation: request.generation_id,
        reply,
    };
    let outcome = cx
        .groups
        .ask(&cx.session, request.group_id.as_str(), ask)
        .await;
    HeartbeatResponse::default().with_error_code(code(&outcome))
}

pub async fn leave_group(cx: &Context, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let is_batched = cx.version >= FIRST_BATCHED_LEAVE;
    let leaving = if is_batched {
        let members = request.members.iter();
        Vec::from_iter(members.map(|it| identity(&it.member_id, it.group_instance_id.as_deref())))
    } else {
        vec![identity(&request.member_id, None)]
    };
    let ask = |reply| Request::Leave(leaving, reply);
    let response = LeaveGroupResponse::default();
    let outcomes = match cx
        .groups
        .ask(&cx.session, request.group_id.as_str(), ask)
        .await
    {
        Ok(outcomes) if is_batched => outcomes,
        Ok(outcomes) => return response.with_error_code(code(&outcomes[0])),
        Err(error) => return response.with_error_code(error.code()),
    };
    let members = request.members.into_iter().zip(outcomes);
    let members = members.map(|(member, outcome)| {
        MemberResponse::default()
            .with_member_id(member.member_id)
            .with_group_instance_id(member.group_instance_id)
            .with_error_code(code(&outcome))
    });
    response.with_members(members.collect())
}
