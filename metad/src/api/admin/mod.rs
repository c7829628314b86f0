//! The gRPC service `Admin`, for operators and clients.
//!
//! Changes go to the planner. Reads are linearizable: the leader answers them from its state after
//! a read barrier.

mod audit;
mod check_ins;
mod groups;
mod members;
mod policy;
pub mod quota;
mod upgrade;
pub mod views;

use crate::api::access::{Caller, needed_for};
use crate::api::intake::shortened;
use crate::api::status::{bad_request, name_leader, not_leader, read_failed, rejection};
use crate::engine::{Engine, EngineGuard};
use crate::log::Log;
use audit::AuditLine;
use check_ins::{CheckIns, page_ranges};
use metad_core::{Answer, Input};
use metad_log::raft::Dialer;
use seamlog_grpc::admin_server::Admin;
use seamlog_grpc::{AdminMessage, StatusRequest, StatusResponse};
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_service::throttle::Throttles;
use seamlog_wire::access::{Action, Resource};
use seamlog_wire::admin::{AcceptedLoss, AdminChange, AdminRequest, RangeRoll, TopicInfo, request};
use seamlog_wire::bucket::MAX_QUESTION_NAMES;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::members::MemberAddr;
use seamlog_wire::meta::TopicView;
use seamlog_wire::routers::{CheckIn, CheckedIn};
use seamlog_wire::{ErrorCode, TopicId, WireError};
use std::sync::Arc;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use views::{
    cluster_health, node_infos, recent_segments, topic_info, topic_infos, topic_summaries,
    traced_rolls,
};

/// One metad member's implementation of the service.
pub struct AdminService {
    pub engine: Arc<Engine>,
    /// The name of this member.
    pub name: String,
    /// An answer about topics lists about this many segments at most.
    pub listed_segments: usize,
    pub log: Log,
    pub memory: MemoryLimit,
    /// The members in the settings, including this one.
    pub members: Vec<MemberAddr>,
    /// Connects to another member.
    pub dialer: Dialer,
    /// Limits the rate of changes of each tenant, that is, each client that is not an admin.
    pub changes: Throttles,
    /// Limits for how long the queries of each tenant hold the lock.
    pub queries: Throttles,
    pub check_ins: CheckIns,
}

impl AdminService {
    /// Locks the state once it includes every committed command. Fails unless this member leads.
    pub async fn lock_current(&self) -> Result<EngineGuard<'_>, Status> {
        let barrier = self.engine.log().barrier().await;
        barrier.map_err(|why| read_failed(&self.engine, &why))?;
        let guard = Some(self.engine.lock()).filter(|guard| guard.planner().leads());
        guard.ok_or_else(|| not_leader(&self.engine))
    }

    /// Hands a change to the planner and waits for the outcome.
    pub async fn change(
        &self,
        caller: &Caller,
        change: AdminChange,
    ) -> Result<AdminMessage, Status> {
        let tenant = self.wait_for_quota(caller, &change).await?;
        // These may be answered without a commit, which a deposed leader must not do.
        if let AdminChange::CheckNode { .. }
        | AdminChange::EndReservation { .. }
        | AdminChange::VerifyBucket { .. }
        | AdminChange::RemoveRouter(_) = change
        {
            drop(self.lock_current().await?);
        }
        if (self.memory.is_short() || self.log.is_disk_full()) && self.adds_ranges(&change).await? {
            // The state must not outgrow the disk space that is reserved for its snapshot.
            if !self.memory.is_short() {
                let why = format!("disk full on {}: free space there first", self.name);
                return Err(Status::failed_precondition(why));
            }
            let why = format!(
                "{} has no memory for another topic or range; raise its limits.memory_bytes, or \
                 free some with `seam topic delete`",
                self.name
            );
            let error = WireError::refused(ErrorCode::InvalidArgument, why);
            return Err(rejection(&self.engine, Answer::Failed(error)));
        }
        let request = change.clone();
        let answer = self.engine.ask(|reply| Input::Admin {
            request,
            tenant,
            reply,
        });
        self.encode_outcome(caller, &change, answer.await)
    }

    /// Returns whether `change` asks for a topic that does not exist yet, or for more ranges.
    async fn adds_ranges(&self, change: &AdminChange) -> Result<bool, Status> {
        if let AdminChange::CreateTopic { name, .. } = change {
            let guard = self.lock_current().await?;
            return Ok(guard.meta().topic_named(name).is_none());
        }
        Ok(matches!(change, AdminChange::AddRanges { .. }))
    }

    /// Turns the planner's answer into the one that `change` names, or into an error.
    fn encode_outcome(
        &self,
        caller: &Caller,
        change: &AdminChange,
        answer: Answer,
    ) -> Result<AdminMessage, Status> {
        use AdminChange::*;
        Ok(match (change, answer) {
            (CreateTopic { .. }, Answer::Topic(id)) => {
                answer_to::<request::CreateTopic>(&caller.readable(self.describe(id)?))
            }
            (AlterTopic { .. }, Answer::Topic(id)) => {
                answer_to::<request::AlterTopic>(&caller.readable(self.describe(id)?))
            }
            (AlterKafkaSettings { .. }, Answer::Topic(id)) => {
                answer_to::<request::AlterKafkaSettings>(&caller.readable(self.describe(id)?))
            }
            (AddRanges { .. }, Answer::Topic(id)) => {
                answer_to::<request::AddRanges>(&caller.readable(self.describe(id)?))
            }
            (AlterTopicDefaults(_), Answer::Recorded) => answer_to::<request::AlterTopicDefaults>(
                &self.engine.lock().meta().topic_defaults(),
            ),
            (DeleteRecords { .. }, Answer::Recorded) => answer_to::<request::DeleteRecords>(&()),
            (CompactTopic { .. }, Answer::Recorded) => answer_to::<request::CompactTopic>(&()),
            (DeleteTopic { .. }, Answer::Recorded) => answer_to::<request::DeleteTopic>(&()),
            (RollTopic { .. }, Answer::Rolling(heads)) => {
                answer_to::<request::RollTopic>(&heads.iter().map(|head| head.0).collect())
            }
            (DrainNode { .. }, Answer::Recorded) => answer_to::<request::DrainNode>(&()),
            (RemoveNode { .. }, Answer::Recorded) => answer_to::<request::RemoveNode>(&()),
            (RegisterRouter(_), Answer::Recorded) => answer_to::<request::RegisterRouter>(&()),
            (RemoveRouter(name), Answer::Recorded) => {
                self.engine.access.routers.forget(name);
                self.check_ins.forget(name);
                answer_to::<request::RemoveRouter>(&())
            }
            (CheckNode { .. }, Answer::Checked(check)) => answer_to::<request::CheckNode>(&check),
            (EndReservation { .. }, Answer::Recorded) => answer_to::<request::EndReservation>(&()),
            (AcceptLoss { .. }, Answer::LossAccepted { epoch, candidate }) => {
                tracing::warn!(?change, %epoch, %candidate, "an operator accepted a loss");
                let epoch = epoch.0;
                let candidate = candidate.0;
                answer_to::<request::AcceptLoss>(&AcceptedLoss { epoch, candidate })
            }
            (AcceptSealedLoss { .. }, Answer::Recorded) => {
                tracing::warn!(?change, "an operator accepted the loss of sealed records");
                answer_to::<request::AcceptSealedLoss>(&())
            }
            (AcknowledgeLosses, Answer::Recorded) => answer_to::<request::AcknowledgeLosses>(&()),
            (VerifyBucket { .. }, Answer::Recorded) => answer_to::<request::VerifyBucket>(&()),
            (DeleteOrphanObjects, Answer::Recorded) => {
                tracing::warn!("an operator gave the bucket's orphan objects up");
                answer_to::<request::DeleteOrphanObjects>(&())
            }
            (AdoptBucket { .. }, Answer::Recorded) => answer_to::<request::AdoptBucket>(&()),
            (_, answer) => return Err(rejection(&self.engine, answer)),
        })
    }

    /// Searches a copy of the state in a blocking task, because that reads all roll records.
    async fn worst_rolls(
        &self,
        caller: &Caller,
        since_unix_ms: u64,
        count: u32,
    ) -> Result<Vec<RangeRoll>, Status> {
        let meta = self.lock_for(caller).await?.meta().clone();
        if meta.format_level().number < LEVEL_OF_0_4 {
            let why = "metad records the pauses of rolls only after `seam cluster finish-upgrade`";
            let error = WireError::refused(ErrorCode::InvalidArgument, why);
            return Err(rejection(&self.engine, Answer::Failed(error)));
        }
        let count = count.min(RangeRoll::MAX_LISTED) as usize;
        let caller = caller.clone();
        let found = seamlog_work::blocking(move || {
            meta.worst_rolls(since_unix_ms, count, |it| caller.sees(meta.policy(), it))
        });
        found.await.map_err(|why| Status::internal(why.to_string()))
    }

    /// Describes a topic that the planner has just created or altered.
    fn describe(&self, id: TopicId) -> Result<TopicInfo, Status> {
        let guard = self.engine.lock();
        let missing = || Status::internal(format!("{id} is missing: this is a bug"));
        let topic = guard.meta().topic(id).ok_or_else(missing)?;
        Ok(topic_info(&guard, topic, self.listed_segments))
    }
}

/// Encodes the answer to `R`, which must have the type that the client decodes.
pub fn answer_to<R: request::Request>(answer: &R::Answer) -> AdminMessage {
    AdminMessage::pack(answer)
}

fn find_topic(guard: &EngineGuard<'_>, name: &str) -> Result<TopicView, Status> {
    let topic = guard.meta().topic_named(name);
    topic.ok_or_else(|| Status::not_found(format!("topic {name:?} does not exist")))
}

impl AdminService {
    /// Carries out `request` for a `caller` that may make it.
    async fn serve(&self, caller: &Caller, request: AdminRequest) -> Result<AdminMessage, Status> {
        Ok(match request {
            AdminRequest::Change(change) => self.change(caller, change).await?,
            AdminRequest::Access(request) => self.serve_access(request).await?,
            AdminRequest::Members(request) => self.serve_members(request).await?,
            AdminRequest::EnsureGroup(needs) => {
                self.ensure_group(caller, needs).await?;
                answer_to::<request::EnsureGroup>(&())
            }
            AdminRequest::FinishUpgrade => {
                answer_to::<request::FinishUpgrade>(&self.finish_upgrade().await?)
            }
            AdminRequest::ListTopics => {
                let guard = self.lock_for(caller).await?;
                let topics = topic_infos(&guard, caller, self.listed_segments).into_iter();
                answer_to::<request::ListTopics>(&topics.map(|it| caller.readable(it)).collect())
            }
            AdminRequest::DescribeTopic(name) => {
                let guard = self.lock_for(caller).await?;
                let topic = topic_info(&guard, find_topic(&guard, &name)?, self.listed_segments);
                answer_to::<request::DescribeTopic>(&caller.readable(topic))
            }
            AdminRequest::DescribeHeads(name) => {
                let guard = self.lock_for(caller).await?;
                let topic = topic_info(&guard, find_topic(&guard, &name)?, 0);
                answer_to::<request::DescribeHeads>(&caller.readable(topic))
            }
            AdminRequest::TopicDefaults => {
                let defaults = self.lock_for(caller).await?.meta().topic_defaults();
                answer_to::<request::TopicDefaults>(&defaults)
            }
            AdminRequest::ListNodes => {
                let guard = self.lock_for(caller).await?;
                answer_to::<request::ListNodes>(&node_infos(&guard))
            }
            AdminRequest::ListRouters => {
                let guard = self.lock_for(caller).await?;
                answer_to::<request::ListRouters>(&guard.meta().routers().to_vec())
            }
            AdminRequest::CheckIn(mut check_in) => {
                let mut pauses = std::mem::take(&mut check_in.pauses);
                if !pauses.is_empty() {
                    pauses.truncate(CheckIn::MAX_PAUSES);
                    self.engine.handle(Input::Pauses(pauses));
                }
                let (from, wants_loads) = (check_in.ranges_from, check_in.wants_loads);
                let routers = self.check_ins.exchange(Instant::now(), check_in);
                // A leader that is cut off together with the router must not answer.
                let guard = self.lock_current().await?;
                let count = page_ranges(guard.meta().routers().len());
                let page = |from| {
                    guard
                        .planner()
                        .range_page(guard.now, guard.meta(), from, count)
                };
                let ranges = from.map(page).unwrap_or_default();
                drop(guard);
                let loads = wants_loads.then(|| self.check_ins.loads(Instant::now()));
                answer_to::<request::CheckInRouter>(&CheckedIn {
                    routers,
                    ranges,
                    loads,
                })
            }
            AdminRequest::ClusterTime => {
                // Only the leader has the nodes' clocks.
                drop(self.lock_current().await?);
                let time = self.engine.node_clocks.cluster_time();
                answer_to::<request::ClusterTime>(&time.agreed.then_some(time.unix_ms))
            }
            AdminRequest::Health => {
                let guard = self.lock_for(caller).await?;
                let mut health = cluster_health(&guard);
                drop(guard);
                let cuts = |kind| self.check_ins.cuts(Instant::now(), &health.nodes, kind);
                health.router_cuts = cuts(|it| &it.cuts);
                health.bulk_cuts = cuts(|it| &it.bulk_cuts);
                health.routers = self.check_ins.loads(Instant::now());
                answer_to::<request::Health>(&health)
            }
            AdminRequest::CheckZone(zone) => {
                let guard = self.lock_for(caller).await?;
                let check = guard.planner().check_zone(guard.now, guard.meta(), &zone);
                drop(guard);
                answer_to::<request::CheckZone>(
                    &check.map_err(|why| rejection(&self.engine, Answer::Failed(why)))?,
                )
            }
            AdminRequest::CheckHost(host) => {
                let guard = self.lock_for(caller).await?;
                let check = guard.planner().check_host(guard.now, guard.meta(), &host);
                drop(guard);
                answer_to::<request::CheckHost>(
                    &check.map_err(|why| rejection(&self.engine, Answer::Failed(why)))?,
                )
            }
            AdminRequest::FindGarbage(question) => {
                if question.names.len() > MAX_QUESTION_NAMES {
                    let why = format!("a question may have {MAX_QUESTION_NAMES} names");
                    return Err(bad_request(&self.engine, why));
                }
                drop(self.lock_current().await?);
                // A page may cover all segments, so a blocking task uses a copy of the state.
                let meta = self.engine.state();
                let answer = seamlog_work::blocking(move || meta.find_garbage(&question)).await;
                let answer = answer.map_err(|why| Status::internal(why.to_string()))?;
                answer_to::<request::FindGarbage>(&answer)
            }
            AdminRequest::ListOrphans => {
                let guard = self.lock_for(caller).await?;
                answer_to::<request::ListOrphans>(&guard.planner().orphans(guard.meta()))
            }
            AdminRequest::SealedLoss { name, range_index } => {
                let guard = self.lock_for(caller).await?;
                let loss = guard
                    .planner()
                    .sealed_loss(guard.now, guard.meta(), &name, range_index);
                drop(guard);
                answer_to::<request::SealedLoss>(
                    &loss.map_err(|why| rejection(&self.engine, Answer::Failed(why)))?,
                )
            }
            AdminRequest::RollHistory { name, last } => {
                let guard = self.lock_for(caller).await?;
                let rolls = traced_rolls(&guard, &find_topic(&guard, &name)?, last as usize);
                answer_to::<request::RollHistory>(&rolls)
            }
            AdminRequest::WorstRolls {
                since_unix_ms,
                count,
            } => {
                let rolls = self.worst_rolls(caller, since_unix_ms, count).await?;
                answer_to::<request::WorstRolls>(&rolls)
            }
            AdminRequest::SummarizeTopics => {
                let guard = self.lock_for(caller).await?;
                let topics = topic_summaries(&guard, caller);
                drop(guard);
                answer_to::<request::SummarizeTopics>(&topics)
            }
            AdminRequest::DescribeRecent(span) => {
                let guard = self.lock_for(caller).await?;
                let recent =
                    recent_segments(&guard, caller, find_topic(&guard, &span.topic)?, &span);
                drop(guard);
                answer_to::<request::DescribeRecent>(&recent)
            }
        })
    }
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn call(&self, call: Request<AdminMessage>) -> Result<Response<AdminMessage>, Status> {
        let caller = Caller::of(&self.engine, &call)?;
        let request: AdminRequest = call.get_ref().unpack_request().or_else(|status| {
            caller.check(&self.engine, Action::Administer, Resource::Cluster)?;
            Err(bad_request(&self.engine, status.message()))
        })?;
        caller.check_release(&self.engine)?;
        let audit = {
            let need = needed_for(&request, caller.principal.role);
            caller.require(&self.engine, &need).map_err(shortened)?;
            AuditLine::begin(&caller, &request, &need)
        };
        let answer = self.serve(&caller, request).await.map_err(shortened);
        if let Some(audit) = audit {
            audit.end(answer.as_ref().err());
        }
        let mut response = Response::new(answer?);
        name_leader(&self.engine, response.metadata_mut());
        Ok(response)
    }

    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let caller = Caller::of(&self.engine, &request)?;
        caller.check_status(&self.engine)?;
        let log = self.engine.log().status();
        let known = self.engine.log().leadership().borrow().clone();
        // A member that is cut off from etcd still sees its own name in the leader key.
        let leader = known
            .leader
            .filter(|it| known.is_leader || *it != self.name);
        let (version, counters, mode, unmatchable_principals) = {
            let guard = self.engine.lock();
            let meta = guard.meta();
            let mode = meta.policy().mode();
            let unmatchable = meta.policy().unmatchable_principals(8);
            (meta.version(), meta.counters(), mode, unmatchable)
        };
        let time = self.engine.node_clocks.cluster_time();
        let mut response = Response::new(StatusResponse {
            name: self.name.clone(),
            leader: leader.unwrap_or_default(),
            term: log.term,
            unix_ms: seamlog_transport::clock::unix_ms(),
            node_clocks: self.engine.node_clocks.list(),
            version,
            log_bytes: log.log_bytes,
            disk_free_bytes: self.log.disk().map(|(free, _)| free),
            disk_full: self.log.is_disk_full(),
            disk_full_in_s: self.log.disk().and_then(|(_, disk)| disk.full_in_s),
            candidates_made: counters.made,
            candidates_used: counters.used,
            candidates_reclaimed: counters.reclaimed,
            candidates_open: counters.open,
            members: Vec::from_iter(self.current_members().into_iter().map(|member| member.name)),
            format_level: self.engine.releases.level.borrow().number,
            releases: self.engine.releases.list(&self.name),
            unreached_nodes: self.engine.node_clocks.unreached(),
            cluster_unix_ms: if time.agreed { time.unix_ms } else { 0 },
            admins: self.engine.access.config.sorted_admins(),
            access_mode: mode.to_string(),
            unmatchable_principals,
            joining: matches!(&self.log, Log::Raft(log) if !log.votes()),
        });
        name_leader(&self.engine, response.metadata_mut());
        Ok(response)
    }
}
