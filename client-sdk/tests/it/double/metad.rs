//! A metad double that knows [`TOPIC`] and the groups' logs, and gives fixed answers otherwise.

use super::{FaultPlan, FaultPoint, Groups, TOPIC};
use seamlog_grpc::{self as rpc, admin_server::Admin};
use seamlog_wire::admin::{
    AdminChange, AdminRequest, LogModel, RangeInfo, SegmentInfo, SegmentStatus, TopicInfo,
    TracedRoll,
};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub struct MetadDouble {
    /// The number of ranges of [`TOPIC`].
    pub ranges: u32,
    /// The consumer groups' logs, shared with the routers. `EnsureGroup` adds one.
    pub groups: Arc<Groups>,
    /// Decides whether each call hangs, is delayed or fails.
    pub plan: Arc<FaultPlan>,
}

impl MetadDouble {
    async fn fail_as_planned(&self) -> Result<(), Status> {
        let survived = self.plan.survives(FaultPoint::Metad).await.then_some(());
        survived.ok_or(Status::unavailable("on purpose"))
    }

    fn topic(&self, name: String) -> TopicInfo {
        let config = seamlog::unstable::TopicConfig {
            ranges: self.ranges,
            placement: seamlog::unstable::Placement::Sticky,
            anticipation: seamlog::unstable::Anticipation::AtOpen,
            segment_bytes: 1 << 20,
            segment_records: 5,
            max_age_ms: 6,
            retention_bytes: 7,
            retention_ms: 8,
            ..Default::default()
        };
        let segment = SegmentInfo {
            id: 9,
            state: SegmentStatus::Open,
            start: Some(seamlog::Offset(4)),
            replicas: vec![3, 1, 2],
            ack_quorum: 2,
            ..Default::default()
        };
        let range = RangeInfo {
            id: 7,
            start: seamlog::Offset(4),
            segments: vec![segment],
            ..Default::default()
        };
        TopicInfo {
            bucket: None,
            copies: Default::default(),
            id: self
                .plan
                .topic_id
                .load(std::sync::atomic::Ordering::Relaxed),
            name,
            config,
            ranges: vec![range],
        }
    }
}

#[tonic::async_trait]
impl Admin for MetadDouble {
    async fn call(
        &self,
        request: Request<rpc::AdminMessage>,
    ) -> Result<Response<rpc::AdminMessage>, Status> {
        self.fail_as_planned().await?;
        Ok(Response::new(match request.get_ref().unpack()? {
            AdminRequest::Change(AdminChange::CreateTopic { name, config, .. }) => {
                if name == TOPIC {
                    return Err(Status::already_exists(format!("topic {name:?} exists")));
                }
                let topic = self.topic(name);
                rpc::AdminMessage::pack(&TopicInfo { config, ..topic })
            }
            AdminRequest::DescribeTopic(name) | AdminRequest::DescribeHeads(name) => {
                let mut topic = self.topic(name.clone());
                if self.groups.has(&name) {
                    topic.config.ranges = 1;
                } else if name != TOPIC {
                    return Err(Status::not_found(format!("no topic {name:?}")));
                }
                rpc::AdminMessage::pack(&topic)
            }
            AdminRequest::EnsureGroup(needs) => {
                if matches!(&needs.model, LogModel::Topic(name) if name != TOPIC) {
                    return Err(Status::not_found("the group's topic does not exist"));
                }
                if needs.may_create {
                    let name = seamlog_group::log::topic_of(&needs.group);
                    self.groups.create(name);
                }
                rpc::AdminMessage::pack(&())
            }
            AdminRequest::ClusterTime => rpc::AdminMessage::pack(&None::<u64>),
            AdminRequest::ListTopics => {
                rpc::AdminMessage::pack(&vec![self.topic("b".into()), self.topic("a".into())])
            }
            AdminRequest::RollHistory { .. } => {
                let mut roll = TracedRoll::default();
                roll.0.gate.gate_us = 77;
                rpc::AdminMessage::pack(&vec![roll])
            }
            _ => return Err(Status::unimplemented("not in the double")),
        }))
    }

    async fn status(
        &self,
        _: Request<rpc::StatusRequest>,
    ) -> Result<Response<rpc::StatusResponse>, Status> {
        self.fail_as_planned().await?;
        let (name, leader) = ("metad-1".to_owned(), "metad-1".to_owned());
        Ok(Response::new(rpc::StatusResponse {
            name,
            leader,
            term: 3,
            version: 8,
            ..Default::default()
        }))
    }
}
