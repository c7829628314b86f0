//! Passes each request to its handler.

mod context;
mod fetch;
mod find_coordinator;
mod groups;
mod list_offsets;
mod metadata;
mod offsets_topic;
mod policy;
mod produce;
mod rights;
mod sasl;
mod steer;
mod topics;
mod transactions;

pub use context::Context;
pub use produce::Produced;

use crate::budget::RequestMemory;
use crate::frames::Response;
use crate::metrics::KafkaMetrics;
use fetch::Fetches;
use futures::future::BoxFuture;
use kafka_protocol::messages::RequestHeader;
use policy::{acls, quotas, users};
use produce::Producing;
use router_kafka_core::apis::{self, Request};
use std::future::ready;
use steer::Steer;

/// When a request gets its answer.
pub enum Reply {
    Now(Box<dyn Response>),
    AfterAcks(Produced),
    /// The request is a Produce with `acks=0`.
    Never(Produced),
}

/// What the handlers keep for one connection.
pub struct Handlers {
    cx: Context,
    steer: Steer,
    producing: Producing,
    /// `None` before the first fetch.
    fetches: Option<Fetches>,
}

impl Handlers {
    pub fn new(cx: Context, metrics: &KafkaMetrics) -> Self {
        Handlers {
            steer: Steer::new(&cx.session, metrics.steering.clone()),
            cx,
            producing: Producing::default(),
            fetches: None,
        }
    }

    pub fn context(&self) -> &Context {
        &self.cx
    }

    pub fn has_fetched(&self) -> bool {
        self.fetches.is_some()
    }

    /// Sets the context for the next request. Copies the client id, because a slice would keep the
    /// whole frame in memory.
    pub fn begin(&mut self, version: i16, header: RequestHeader) {
        self.cx.version = version;
        self.cx.client_id.clear();
        self.cx
            .client_id
            .push_str(header.client_id.as_deref().unwrap_or_default());
    }

    /// Carries out `request`. The future is boxed, or each connection would need memory for the
    /// largest handler's future.
    pub fn serve<'a>(
        &'a mut self,
        request: Request,
        part: &'a mut RequestMemory<'_>,
    ) -> BoxFuture<'a, Reply> {
        let cx = &self.cx;
        let session = &self.cx.session;
        match request {
            Request::Produce(it) => {
                let acks = it.acks;
                let producing = &mut self.producing;
                let steer = self.steer.begin(cx);
                Box::pin(async move {
                    let produced = producing.send(cx, steer, it).await;
                    match acks {
                        0 => Reply::Never(produced),
                        _ => Reply::AfterAcks(produced),
                    }
                })
            }
            Request::Fetch(it) => {
                let fetches = self.fetches.get_or_insert_with(|| Fetches::new(session));
                let steer = self.steer.begin(cx);
                reply(fetches.serve(session, steer, cx.version, it, part))
            }
            Request::ListOffsets(it) => reply(list_offsets::serve(session, it)),

            Request::ApiVersions(_) => reply(ready(apis::offered())),
            Request::UnknownApiVersions => reply(ready(apis::ask_again())),
            Request::SaslHandshake(_) => reply(ready(sasl::handshake())),
            Request::SaslAuthenticate(_) => reply(ready(sasl::authenticate())),
            Request::Metadata(it) => reply(metadata::metadata(cx, it)),
            Request::DescribeCluster(it) => reply(metadata::describe_cluster(cx, it)),
            Request::FindCoordinator(it) => reply(find_coordinator::find_coordinator(cx, it)),

            Request::JoinGroup(it) => reply(groups::join_group(cx, it)),
            Request::SyncGroup(it) => reply(groups::sync_group(cx, it)),
            Request::Heartbeat(it) => reply(groups::heartbeat(cx, it)),
            Request::LeaveGroup(it) => reply(groups::leave_group(cx, it)),
            Request::ConsumerGroupHeartbeat(it) => reply(groups::consumer_heartbeat(cx, it)),
            Request::OffsetCommit(it) => reply(groups::offset_commit(cx, it)),
            Request::OffsetFetch(it) => reply(groups::offset_fetch(cx, it)),
            Request::OffsetDelete(it) => reply(groups::offset_delete(cx, it)),
            Request::ListGroups(it) => reply(groups::list_groups(cx, it)),
            Request::DescribeGroups(it) => reply(groups::describe_groups(cx, it)),
            Request::ConsumerGroupDescribe(it) => reply(groups::consumer_describe(cx, it)),
            Request::DeleteGroups(it) => reply(groups::delete_groups(cx, it)),

            Request::InitProducerId(it) => reply(transactions::init_producer_id(cx, it)),
            Request::AddPartitionsToTxn(it) => reply(transactions::add_partitions(cx, it)),
            Request::AddOffsetsToTxn(it) => reply(transactions::add_offsets(cx, it)),
            Request::TxnOffsetCommit(it) => reply(groups::txn_offset_commit(cx, it)),
            Request::EndTxn(it) => reply(transactions::end(cx, it)),
            Request::ListTransactions(it) => reply(transactions::list(cx, it)),
            Request::DescribeTransactions(it) => reply(transactions::describe(cx, it)),
            Request::DescribeProducers(it) => reply(transactions::describe_producers(session, it)),

            Request::CreateTopics(it) => reply(topics::create::serve(cx, it)),
            Request::DeleteTopics(it) => reply(topics::delete::serve(cx, it)),
            Request::CreatePartitions(it) => reply(topics::create_partitions::serve(cx, it)),
            Request::DeleteRecords(it) => reply(topics::delete_records::serve(cx, it)),
            Request::DescribeConfigs(it) => reply(topics::describe_configs::serve(cx, it)),
            Request::IncrementalAlterConfigs(it) => reply(topics::alter_configs::edit(cx, it)),
            Request::AlterConfigs(it) => reply(topics::alter_configs::replace(cx, it)),
            Request::AlterPartitionReassignments(it) => reply(topics::reassign::alter(cx, it)),
            Request::ListPartitionReassignments(it) => {
                reply(ready(topics::reassign::list(session, &it)))
            }
            Request::DescribeLogDirs(it) => reply(topics::log_dirs::serve(cx, it)),

            Request::DescribeAcls(it) => reply(acls::describe(cx, it)),
            Request::CreateAcls(it) => reply(acls::create(cx, it)),
            Request::DeleteAcls(it) => reply(acls::delete(cx, it)),
            Request::DescribeClientQuotas(it) => reply(ready(quotas::describe(session, &it))),
            Request::AlterClientQuotas(it) => reply(quotas::alter(session, it)),
            Request::DescribeUserScramCredentials(it) => reply(ready(users::describe(session, it))),
            Request::AlterUserScramCredentials(it) => reply(users::alter(session, it)),
        }
    }
}

fn reply<'a, R: Response + 'static>(
    handler: impl Future<Output = R> + Send + 'a,
) -> BoxFuture<'a, Reply> {
    Box::pin(async move { Reply::Now(Box::new(handler.await)) })
}
