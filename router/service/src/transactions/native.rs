//! Serves the SDK's requests about transactions. Any router can, because the log orders them.

use super::coordinator::TxnCoordinator;
use super::requests::{Additions, hide_topics};
use crate::cluster::range_name::RangeName;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use crate::tenants::charges::Paid;
use bytes::Bytes;
use futures::future::BoxFuture;
use router_core::txn::{Answer, Entry};
use seamlog_group::entry::Subscription;
use seamlog_group::kafka::{PendingCommits, RangeCommit, TopicCommits};
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::txn::{Origin, Outcome, TransactionName, TxnAnswer, TxnRequest};
use seamlog_wire::{ErrorCode, Offset, WireError, codec};
use std::sync::Arc;

/// A decoded request takes at most this many times its bytes.
const DECODED_EXPANSION: usize = 16;

impl TxnCoordinator {
    /// Takes an encoded [`TxnRequest`], and returns the encoded [`TxnAnswer`]. A change that fails
    /// with a retryable error may have applied.
    pub fn serve_native<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        _: Paid,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, WireError>> {
        Box::pin(async move {
            let _held = client.keep_open(DECODED_EXPANSION * request.len())?;
            let answer = self.answer(client, TxnRequest::decode(&request)?).await?;
            let answer = codec::store(&answer);
            client.requests().charge(answer.len());
            Ok(client.keep_open(answer.len())?.attach_to(answer.into()))
        })
    }

    async fn answer(
        self: &Arc<Self>,
        client: &Session,
        request: TxnRequest,
    ) -> Result<TxnAnswer, WireError> {
        match request {
            TxnRequest::List { all } => self.list(client, all).await.map(TxnAnswer::Found),
            TxnRequest::Describe { id } => {
                client.check(Operation::Describe, Resource::TransactionalId(&id))?;
                self.describe(client, [id].into())
                    .await
                    .map(TxnAnswer::Found)
            }
            TxnRequest::Blocking { topic, range } => {
                self.blocking(client, RangeName::new(topic, None, range))
                    .await
            }
            TxnRequest::Abort { id, number } => {
                let entry = Entry::Expire {
                    id: id.clone(),
                    number,
                };
                native(self.change(client, &id, entry, None).await?)
            }
            TxnRequest::Init {
                id,
                timeout_ms,
                current,
            } => native(self.init(client, &id, timeout_ms, current).await?),
            TxnRequest::Add {
                to,
                topic,
                range,
                more,
            } => {
                let mut added = Additions::default();
                let origin = Origin::Counted(to.count);
                added.add_range(client, &topic, range)?;
                for (topic, range) in &more {
                    added.add_range(client, topic, *range)?;
                }
                let done = native(self.add(client, &to.id, to.by, origin, added).await?)?;
                Ok(if more.is_empty() {
                    done
                } else {
                    TxnAnswer::AddedAll
                })
            }
            TxnRequest::AddOffsets {
                to,
                group,
                topic,
                offsets,
                member,
            } => {
                self.add_offsets(client, to, (&group, member), &topic, offsets)
                    .await
            }
            TxnRequest::Commit(TransactionName { id, by, count }) => {
                let origin = Origin::Counted(count);
                native(
                    self.end(client, &id, by, origin, None, Outcome::Commit)
                        .await?,
                )
            }
            TxnRequest::StableOffsets { group, topic } => {
                client.check(Operation::Describe, Resource::Group(&group))?;
                let topic = client.topic_view(Operation::Describe, &topic)?;
                let offsets = self.own.stable_offsets(client, &group, &topic).await;
                offsets.map(TxnAnswer::Offsets)
            }
        }
    }

    async fn blocking(
        self: &Arc<Self>,
        client: &Session,
        name: RangeName,
    ) -> Result<TxnAnswer, WireError> {
        let range = client.resolve(Operation::Describe, name)?;
        let mut found = match self.open_transactions(range).await?.first() {
            Some(oldest) => Vec::from_iter(self.closer_of(oldest.clone()).await?),
            None => Vec::new(),
        };
        found.retain(|it| client.may(Operation::Describe, Resource::TransactionalId(&it.id)));
        found.iter_mut().for_each(|it| hide_topics(client, it));
        Ok(TxnAnswer::Found(found))
    }

    async fn add_offsets(
        self: &Arc<Self>,
        client: &Session,
        TransactionName { id, by, count }: TransactionName,
        (group, member): (&str, Option<(String, u64)>),
        topic: &str,
        offsets: Vec<(u32, Offset)>,
    ) -> Result<TxnAnswer, WireError> {
        self.range_of(client, Operation::Write, &id).await?;
        let view = client.topic_view(Operation::Read, topic)?;
        let ranges = view.ranges.len() as u32;
        if offsets.is_empty() || offsets.iter().any(|(range, _)| *range >= ranges) {
            let detail = format!(
                "give offsets in the ranges 0 to {} of {topic:?}",
                ranges - 1
            );
            return Err(WireError::refused(ErrorCode::UnknownRange, detail));
        }
        client.check(Operation::Read, Resource::Group(group))?;
        if member.is_some() && !client.own().has_group(client, group).await? {
            let detail = format!("the group {group:?} was deleted; abort the transaction");
            return Err(WireError::refused(ErrorCode::TransactionState, detail));
        }
        let mut added = Additions::default();
        let origin = Origin::Counted(count);
        added.add_group(client, group, &view.config).await?;
        native(self.add(client, &id, by, origin, added).await?)?;

        let commits = Vec::from_iter(offsets.into_iter().map(|(range, offset)| RangeCommit {
            range,
            offset: Some(offset),
            metadata: String::new(),
        }));
        let topic = Subscription {
            topic: view.name,
            id: view.id,
            ranges,
        };
        let topics = vec![TopicCommits::new(topic, commits)];
        let pending = PendingCommits {
            by,
            origin,
            number: None,
            topics,
        };
        let written = self.groups.add_offsets(client, group, member, pending);
        written.await.map(|()| TxnAnswer::Done)
    }
}

fn native(answer: Answer) -> Result<TxnAnswer, WireError> {
    let (code, detail) = match answer {
        Answer::Applied => return Ok(TxnAnswer::Done),
        Answer::Initialized(instance) => return Ok(TxnAnswer::Started(instance)),
        Answer::Outdated | Answer::AskAgain => {
            return Err(unavailable("the transactional id has just changed"));
        }
        Answer::Busy => {
            let detail = "the log of transactions, or a range of the last transaction, takes no \
                          writes; see `seam status`";
            return Err(WireError::unknown(ErrorCode::Unavailable, detail));
        }
        Answer::Fenced | Answer::UnknownProducer => (
            ErrorCode::ProducerFenced,
            "another producer has taken this transactional id, or the transaction has timed out \
             or was aborted; build a new producer",
        ),
        Answer::WrongState => (ErrorCode::TransactionState, "the transaction is not open"),
        Answer::Full => (
            ErrorCode::InvalidArgument,
            "this principal's open transactions have too many ranges; end some first",
        ),
    };
    Err(WireError::refused(code, detail))
}
