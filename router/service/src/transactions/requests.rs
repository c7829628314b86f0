//! Takes the requests of Kafka clients and of the SDK to the coordinator. It first checks the
//! client's permissions, and counts the request against its quota.

use super::coordinator::TxnCoordinator;
use super::log;
use crate::session::handle::Session;
use crate::state_log::{STEP_LIMIT, TRANSFERS};
use crate::tenants::quotas::REQUEST_BYTES;
use futures::future::{BoxFuture, try_join_all};
use router_core::txn::{
    Answer, Entry, IdState, LOG_RANGES, MAX_TIMEOUT_MS, Participants, Request, TopicRanges,
    Transactions, draw_producer, index_of,
};
use seamlog_group::kafka::MAX_NAME_BYTES;
use seamlog_wire::access::Resource;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::{TopicConfig, is_internal};
use seamlog_wire::txn::{Instance, Origin, Outcome, TransactionInfo};
use seamlog_wire::{ErrorCode, RangeId, Tick, WireError, codec};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::timeout;

/// The router charges a client's quota this much for each marker.
const MARKER_BYTES: usize = 1 << 10;

type Call<'a, T> = BoxFuture<'a, Result<T, WireError>>;

/// The ranges and groups that a client has been allowed to add to a transaction.
#[derive(Default)]
pub struct Additions(Participants);

impl Additions {
    /// Adds the range with this index. Fails if the client may not write to it, or it is unknown.
    pub fn add_range(
        &mut self,
        client: &Session,
        topic: &str,
        index: u32,
    ) -> Result<(), WireError> {
        client.check(Operation::Write, Resource::Topic(topic))?;
        if is_internal(topic) {
            let detail = "no transaction writes to an internal topic";
            return Err(WireError::refused(ErrorCode::UnknownTopic, detail));
        }
        let chains = client.cluster.metadata.read();
        chains.resolve(topic, None, index)?;
        self.insert(chains.find_topic(topic, None)?, index);
        Ok(())
    }

    /// Adds a group that the client may join. Creates its log, replicated like `model`.
    pub fn add_group<'a>(
        &'a mut self,
        client: &'a Session,
        group: &'a str,
        model: &'a TopicConfig,
    ) -> Call<'a, ()> {
        Box::pin(async move {
            client.check(Operation::Read, Resource::Group(group))?;
            let range = client.own().log_of_group(client, group, model).await?;
            let chains = client.cluster.metadata.read();
            let gone = || WireError::retry(ErrorCode::Unavailable, "the group was just deleted");
            self.insert(chains.topic_of(range).ok_or_else(gone)?, 0);
            Ok(())
        })
    }

    fn insert(&mut self, topic: &TopicView, index: u32) {
        let ranges = self.0.entry(topic.id).or_insert_with(|| TopicRanges {
            name: topic.name.clone(),
            indices: BTreeSet::new(),
        });
        ranges.indices.insert(index);
    }
}

/// A request that fails with a retryable error, or gets the answer `Busy`, may have applied.
impl TxnCoordinator {
    /// Returns the range of the log that keeps `id`, if the client may do `operation` on that id.
    pub fn range_of<'a>(
        &'a self,
        client: &'a Session,
        operation: Operation,
        id: &'a str,
    ) -> Call<'a, RangeId> {
        Box::pin(async move {
            client.check(operation, Resource::TransactionalId(id))?;
            if !(1..=MAX_NAME_BYTES).contains(&id.len()) {
                let detail = format!("a transactional id needs 1 to {MAX_NAME_BYTES} bytes");
                return Err(WireError::refused(ErrorCode::InvalidArgument, detail));
            }
            log::ensure(&self.own, index_of(id)).await
        })
    }

    pub fn init<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        id: &'a str,
        timeout_ms: u32,
        current: Option<Instance>,
    ) -> Call<'a, Answer> {
        if !(1..=MAX_TIMEOUT_MS).contains(&timeout_ms) {
            let detail = "a transaction's timeout must be between 1 ms and 1 h";
            let refusal = WireError::refused(ErrorCode::InvalidArgument, detail);
            return Box::pin(std::future::ready(Err(refusal)));
        }
        let principal = client.principal().user.to_string();
        let request = Request::Init {
            drawn: draw_producer(&principal, id, rand::random()),
            principal,
            timeout_ms,
            current,
        };
        self.request(client, id, request, None)
    }

    pub fn add<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        id: &'a str,
        by: Instance,
        origin: Origin,
        Additions(participants): Additions,
    ) -> Call<'a, Answer> {
        let raise = log::needed_raise(&self.own, &participants);
        let markers: usize = participants.values().map(|it| it.indices.len()).sum();
        client.requests().charge(markers * MARKER_BYTES);
        let request = Request::Add {
            by,
            origin,
            participants,
        };
        Box::pin(async move {
            let answer = self.request(client, id, request, None).await?;
            if let Some(raise) = raise.filter(|_| answer == Answer::Applied) {
                self.raise_copies(raise);
            }
            Ok(answer)
        })
    }

    /// `connected` is when the connection of a Kafka client began.
    pub fn end<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        id: &'a str,
        by: Instance,
        origin: Origin,
        connected: Option<Tick>,
        outcome: Outcome,
    ) -> Call<'a, Answer> {
        let request = Request::End {
            by,
            origin,
            outcome,
        };
        self.request(client, id, request, connected)
    }

    fn request<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        id: &'a str,
        request: Request,
        connected: Option<Tick>,
    ) -> Call<'a, Answer> {
        let entry = Entry::Request {
            id: id.to_owned(),
            seen: None,
            request,
        };
        self.change(client, id, entry, connected)
    }

    /// Appends an entry for `id`, and repeats it while the previous transaction is still ending.
    pub(super) fn change<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        id: &'a str,
        entry: Entry,
        connected: Option<Tick>,
    ) -> Call<'a, Answer> {
        Box::pin(async move {
            self.range_of(client, Operation::Write, id).await?;
            let bytes = codec::store(&entry).len();
            let _held = client.keep_open(REQUEST_BYTES + TRANSFERS * bytes)?;
            let asking = async {
                loop {
                    client.requests().charge(TRANSFERS * bytes);
                    match self
                        .submit(index_of(id), entry.clone(), connected, None)
                        .await?
                    {
                        Answer::Busy => {}
                        answer => return Ok(answer),
                    }
                }
            };
            timeout(STEP_LIMIT, asking)
                .await
                .unwrap_or(Ok(Answer::Busy))
        })
    }

    /// Describes those of `ids` that exist, and that the client may describe.
    pub fn describe<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
        ids: BTreeSet<String>,
    ) -> Call<'a, Vec<TransactionInfo>> {
        let indices = BTreeSet::from_iter(ids.iter().map(|id| index_of(id)));
        let ids = Arc::new(ids);
        let select = move |id: &str, _: &IdState| ids.contains(id);
        Box::pin(self.collect(client, Vec::from_iter(indices), select))
    }

    /// Describes the transactional ids that this router coordinates for Kafka clients.
    pub fn list_led<'a>(
        self: &'a Arc<Self>,
        client: &'a Session,
    ) -> Call<'a, Vec<TransactionInfo>> {
        Box::pin(self.collect(client, self.led_indices(), |_, _| true))
    }

    /// Describes the ids with an open or an unfinished transaction, or `all`.
    pub(super) async fn list(
        self: &Arc<Self>,
        client: &Session,
        all: bool,
    ) -> Result<Vec<TransactionInfo>, WireError> {
        let select = move |_: &str, it: &IdState| all || it.open.is_some() || it.decided.is_some();
        self.collect(client, (0..LOG_RANGES).collect(), select)
            .await
    }

    async fn collect(
        self: &Arc<Self>,
        client: &Session,
        indices: Vec<u32>,
        select: impl Fn(&str, &IdState) -> bool + Clone + Send + Sync + 'static,
    ) -> Result<Vec<TransactionInfo>, WireError> {
        if indices.is_empty() || !log::exists(&self.own.paid_by(client)).await? {
            return Ok(Vec::new());
        }
        let look = |index| {
            let select = select.clone();
            let asker = client.clone();
            let is_shown = move |id: &str, it: &IdState| {
                select(id, it) && asker.may(Operation::Describe, Resource::TransactionalId(id))
            };
            let describe = move |state: &Transactions| {
                let shown = state.ids().iter().filter(|(id, it)| is_shown(id, it));
                Vec::from_iter(shown.map(|(id, it)| it.describe(id)))
            };
            async move {
                client.pay_for_call().await;
                let mut found = self.look(index, describe).await?;
                found.iter_mut().for_each(|it| hide_topics(client, it));
                let held = client.keep_open(codec::store(&found).len())?;
                Ok::<_, WireError>((found, held))
            }
        };
        let parts = try_join_all(Vec::from_iter(indices.into_iter().map(look))).await?;
        let mut all = Vec::from_iter(parts.into_iter().flat_map(|(found, _)| found));
        all.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(all)
    }
}

/// Leaves out the topics and the groups that the client may not describe.
pub(super) fn hide_topics(client: &Session, info: &mut TransactionInfo) {
    let sees = |topic: &str| client.may(Operation::Describe, Resource::Topic(topic));
    info.ranges.retain(|topic, _| sees(topic));
}
