//! Serves the SDK's members, and the offsets of its transactions. Any router can.

use super::Groups;
use super::request::{MemberCall, Request};
use crate::groups::transactions::check;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use crate::tenants::charges::Paid;
use bytes::Bytes;
use futures::future::BoxFuture;
use seamlog_group::admin::{GroupAction, GroupAnswer, GroupRequest, LogId};
use seamlog_group::kafka::PendingCommits;
use seamlog_group::log::group_of;
use seamlog_group::member::{Caller, MemberAction, MemberAnswer, MemberRequest, Refusal};
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::{ErrorCode, WireError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A decoded request takes at most this many times its bytes.
const DECODED_EXPANSION: usize = 8;
/// A `Watch` ends after this time, because its client may be gone.
const WATCH_LIMIT: Duration = Duration::from_secs(60);

impl Groups {
    /// Takes an encoded [`GroupRequest`], and returns the encoded [`GroupAnswer`]. A change that
    /// fails with a retryable error may have applied.
    pub fn serve_native<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        _: Paid,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, WireError>> {
        Box::pin(async move {
            let sent_bytes = request.len();
            let _held = client.keep_open(DECODED_EXPANSION * sent_bytes)?;
            let GroupRequest { log, action } = GroupRequest::decode(&request)?;
            let answer = match action {
                GroupAction::Member(request) => {
                    self.serve_member(client, log, request, sent_bytes).await?
                }
                action => client.manage_group(&log, action, sent_bytes).await?,
            };
            let answer = answer.encode();
            client.requests().charge(answer.len());
            Ok(client.keep_open(answer.len())?.attach_to(answer.into()))
        })
    }

    async fn serve_member(
        self: &Arc<Self>,
        client: &Session,
        log: LogId,
        request: MemberRequest,
        sent_bytes: usize,
    ) -> Result<GroupAnswer, WireError> {
        let Some(name) = group_of(&log.topic) else {
            let detail = "only Kafka clients can join a group of this name";
            return Err(WireError::refused(ErrorCode::InvalidArgument, detail));
        };
        client.check(Operation::Read, Resource::Group(name))?;
        let is_watch = matches!(request.action, MemberAction::Watch { .. });
        if !is_watch {
            client.wait_for_group_quota(sent_bytes).await;
        }
        let asking = self.call(client, name, MemberCall::Sdk(log.id, request));
        let answer = tokio::select! {
            biased;
            answer = asking => answer,
            () = tokio::time::sleep(WATCH_LIMIT), if is_watch => Ok(MemberAnswer::Done),
        };
        match answer {
            Err(error) if error.code == ErrorCode::TopicDeleted => Ok(GroupAnswer::Gone),
            answer => answer.map(GroupAnswer::Member),
        }
    }

    /// Adds offsets to a transaction of the SDK. The caller has checked the permissions of
    /// `client`, and has created the group. Without `member` the group must have no members.
    pub(crate) async fn add_offsets(
        self: &Arc<Self>,
        client: &Session,
        group: &str,
        member: Option<(String, u64)>,
        offsets: PendingCommits,
    ) -> Result<(), WireError> {
        let Some((id, epoch)) = member else {
            let (reply, outcome) = oneshot::channel();
            self.send_native(client, group, Request::AddOffsets(offsets, reply))?;
            return check(group, outcome.await.ok());
        };
        let from = Caller {
            id,
            instance: None,
            epoch,
        };
        let answer = self.call(client, group, MemberCall::Pending(from, offsets));
        let MemberAnswer::Refused(refusal) = answer.await? else {
            return Ok(());
        };
        let (code, why) = match refusal {
            Refusal::AskAgain => return Err(unavailable("the group has just changed")),
            Refusal::Full(what) => (ErrorCode::InvalidArgument, format!("has too many {what}")),
            Refusal::ProducerFenced => {
                let why = "knows that this transaction has ended";
                (ErrorCode::ProducerFenced, why.to_owned())
            }
            Refusal::UnknownMember
            | Refusal::FencedEpoch
            | Refusal::Replaced
            | Refusal::InstanceInUse
            | Refusal::NotOwner
            | Refusal::ClassicMembers
            | Refusal::OldMembers => {
                let why = "has taken these ranges from the member; abort the transaction";
                (ErrorCode::TransactionState, why.to_owned())
            }
        };
        let detail = format!("the group {group:?} {why}");
        Err(WireError::refused(code, detail))
    }

    async fn call(
        self: &Arc<Self>,
        client: &Session,
        name: &str,
        call: MemberCall,
    ) -> Result<MemberAnswer, WireError> {
        let (reply, answer) = oneshot::channel();
        self.send_native(client, name, Request::Member(call, reply))?;
        let lost = |_| Err(unavailable("the group's coordinator has started again"));
        answer.await.unwrap_or_else(lost)
    }

    fn send_native(
        self: &Arc<Self>,
        client: &Session,
        name: &str,
        request: Request,
    ) -> Result<(), WireError> {
        self.send(client, name, request).map_err(|_| {
            let detail = "the group has too many requests, or its principal too little memory";
            WireError::retry(ErrorCode::Overloaded, detail)
        })
    }
}
