//! A Kafka client that sends what a drill tells it to. It commits in partition 0, and is its
//! group's only member if it joins.

use super::client::{KafkaClient, back_off, topic_name};
use crate::world::process::Proc;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    GroupId, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

/// No session ends during a drill.
const SESSION_MS: i32 = 600_000;

pub fn assert_reader_goes_on(error_code: i16) {
    assert!(
        error_code != ResponseError::CoordinatorNotAvailable.code(),
        "protocol: librdkafka gives up its partitions at this answer to OffsetFetch"
    );
}

pub struct Visitor {
    client: KafkaClient,
    group: GroupId,
    id: StrBytes,
    generation: i32,
}

impl Visitor {
    pub fn new(who: Proc, group: &str) -> Self {
        Visitor {
            client: KafkaClient::new(who),
            group: GroupId(group.to_owned().into()),
            id: StrBytes::default(),
            generation: -1,
        }
    }

    pub async fn coordinator(&mut self) -> Proc {
        loop {
            back_off().await;
            if let Some(router) = self.client.find_coordinator(&self.group).await {
                return router;
            }
        }
    }

    /// Tries until a router has confirmed the commit, and returns that router.
    pub async fn commit(&mut self, offset: i64, as_member: bool) -> Proc {
        loop {
            let router = self.coordinator().await;
            if (!as_member || self.join_at(router).await.is_some())
                && self.commit_at(router, offset).await
            {
                return router;
            }
        }
    }

    /// Tries until a router has told the commit, which is -1 if the group has none.
    pub async fn committed(&mut self) -> i64 {
        loop {
            let router = self.coordinator().await;
            if let Some(offset) = self.committed_at(router).await {
                return offset;
            }
        }
    }

    async fn join_at(&mut self, router: Proc) -> Option<()> {
        let protocol = JoinGroupRequestProtocol::default().with_name("alone".into());
        let request = JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(std::mem::take(&mut self.id))
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(1_000)
            .with_protocol_type("sim".into())
            .with_protocols(vec![protocol]);
        let joined = self.client.call(router, 3, &request).await;
        let joined = joined.filter(|it| it.error_code == 0)?;
        (self.id, self.generation) = (joined.member_id, joined.generation_id);
        let request = SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation);
        let synced = self.client.call(router, 5, &request).await?;
        (synced.error_code == 0).then_some(())
    }

    pub async fn commit_at(&mut self, router: Proc, offset: i64) -> bool {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name());
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let answer = self.client.call(router, 8, &request).await;
        answer.is_some_and(|it| it.topics[0].partitions[0].error_code == 0)
    }

    pub async fn committed_at(&mut self, router: Proc) -> Option<i64> {
        let topic = OffsetFetchRequestTopic::default().with_name(topic_name());
        let request = OffsetFetchRequest::default()
            .with_group_id(self.group.clone())
            .with_topics(Some(vec![topic.with_partition_indexes(vec![0])]));
        let answer = self.client.call(router, 7, &request).await?;
        assert_reader_goes_on(answer.error_code);
        let found = &answer.topics[0].partitions[0];
        (found.error_code == 0).then_some(found.committed_offset)
    }
}
