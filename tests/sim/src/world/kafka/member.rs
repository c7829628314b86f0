//! A member of the Kafka group, by the classic protocol. After each rebalance it starts from the
//! group's commits. It keeps its generation when it changes to another coordinator.

use super::client::{KafkaClient, back_off, topic_name};
use super::fetch::Positions;
use super::visitor::assert_reader_goes_on;
use super::{GROUP, settings};
use crate::host;
use crate::world::coverage::Situation;
use crate::world::oracle::CommitId;
use crate::world::process::Proc;
use crate::world::servers::draw;
use crate::world::settle::Stage;
use crate::world::{plan, world};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, OffsetCommitRequest,
    OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::Offset;

/// The time limit of a session and of a rebalance. A router accepts no shorter session.
const TIMEOUT_MS: i32 = 1_000;

struct Member {
    client: KafkaClient,
    /// Empty until a coordinator has given it one.
    id: StrBytes,
    generation: i32,
    /// The assigned partitions. `None` while the member must join.
    positions: Option<Positions>,
}

/// Why a step has failed.
enum Setback {
    /// The member must look for its coordinator again.
    Coordinator,
    /// The member must join again.
    Generation,
}

/// Runs client `n` until the final stage, in which it asks for the commits once more.
pub async fn run(n: u8) {
    let mut member = Member {
        client: KafkaClient::new(Proc::Client(n)),
        id: StrBytes::default(),
        generation: -1,
        positions: None,
    };
    loop {
        if let Some(router) = member.client.find_coordinator(GROUP).await
            && member.work_with(router).await.is_ok()
        {
            return world(|world| world.group.finished += 1);
        }
        back_off().await;
    }
}

fn group_id() -> GroupId {
    GroupId(GROUP.into())
}

impl Member {
    async fn work_with(&mut self, router: Proc) -> Result<(), Setback> {
        while world(|world| world.stage != Stage::FinalRead) {
            match self.step(router).await {
                Ok(()) => {}
                Err(Setback::Generation) => self.positions = None,
                Err(Setback::Coordinator) => return Err(Setback::Coordinator),
            }
        }
        self.fetch_commits(router).await.map(drop)
    }

    async fn step(&mut self, router: Proc) -> Result<(), Setback> {
        let Some(positions) = &mut self.positions else {
            return self.join(router).await;
        };
        if !self.client.fetch(positions).await {
            back_off().await;
        }
        let who = self.client.who;
        let positions = positions.clone();
        let chance = |percent| draw(who, |rng| rng.percent(percent));
        if !positions.is_empty() && chance(settings().commit_percent) {
            self.commit(router, &positions).await
        } else if chance(15) {
            self.fetch_commits(router).await.map(drop)
        } else {
            self.heartbeat(router).await
        }
    }

    /// Turns a coordinator's error code into the member's reaction. Panics at a fatal one.
    fn check(&mut self, error_code: i16) -> Result<(), Setback> {
        use ResponseError::*;
        match ResponseError::try_from_code(error_code) {
            None => Ok(()),
            Some(RebalanceInProgress | IllegalGeneration | MemberIdRequired) => {
                Err(Setback::Generation)
            }
            Some(UnknownMemberId) => {
                world(|world| world.reached(Situation::KafkaMemberDropped, true));
                self.id = StrBytes::default();
                Err(Setback::Generation)
            }
            Some(error) if error.is_retriable() => Err(Setback::Coordinator),
            Some(error) => panic!("protocol: a member gets the fatal error {error:?}"),
        }
    }

    async fn join(&mut self, router: Proc) -> Result<(), Setback> {
        let protocol = JoinGroupRequestProtocol::default().with_name("rotate".into());
        let request = JoinGroupRequest::default()
            .with_group_id(group_id())
            .with_member_id(self.id.clone())
            .with_session_timeout_ms(TIMEOUT_MS)
            .with_rebalance_timeout_ms(TIMEOUT_MS)
            .with_protocol_type("sim".into())
            .with_protocols(vec![protocol]);
        let joined = self.client.call(router, 7, &request).await;
        let joined = joined.ok_or(Setback::Coordinator)?;
        self.id = joined.member_id.clone();
        self.check(joined.error_code)?;
        self.generation = joined.generation_id;

        let request = SyncGroupRequest::default()
            .with_group_id(group_id())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation)
            .with_assignments(assign(&joined));
        let synced = self.client.call(router, 5, &request).await;
        let synced = synced.ok_or(Setback::Coordinator)?;
        self.check(synced.error_code)?;
        world(|world| world.reached(Situation::KafkaRebalance, self.generation > 1));

        let mut positions = self.fetch_commits(router).await?;
        positions.retain(|partition, _| synced.assignment.contains(&(*partition as u8)));
        self.positions = Some(positions);
        Ok(())
    }

    async fn heartbeat(&mut self, router: Proc) -> Result<(), Setback> {
        let request = HeartbeatRequest::default()
            .with_group_id(group_id())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation);
        let answer = self.client.call(router, 4, &request).await;
        self.check(answer.ok_or(Setback::Coordinator)?.error_code)?;
        world(|world| world.note_heartbeat(self.client.who));
        Ok(())
    }

    /// Commits `positions`. The metadata of each partition is the oracle's id of that commit.
    async fn commit(&mut self, router: Proc, positions: &Positions) -> Result<(), Setback> {
        let mut ids = Vec::new();
        let mut topic = OffsetCommitRequestTopic::default();
        for (&partition, &offset) in positions {
            let now = host::now_us();
            let generation = self.generation;
            let id = world(|world| {
                world
                    .oracle
                    .commits
                    .sent(now, generation, partition, offset)
            });
            ids.push(id);
            topic.partitions.push(
                OffsetCommitRequestPartition::default()
                    .with_partition_index(partition as i32)
                    .with_committed_offset(offset.0 as i64)
                    .with_committed_metadata(Some(id.encode().into())),
            );
        }
        let request = OffsetCommitRequest::default()
            .with_group_id(group_id())
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_topics(vec![topic.with_name(topic_name())]);
        let answer = self.client.call(router, 8, &request).await;
        world(|world| world.reached(Situation::KafkaCommitUnanswered, answer.is_none()));
        let answer = answer.ok_or(Setback::Coordinator)?;
        for (id, partition) in ids.into_iter().zip(&answer.topics[0].partitions) {
            self.check(partition.error_code)?;
            world(|world| world.note_commit(router, id));
        }
        Ok(())
    }

    /// Returns the commit of every partition, or 0 where the group has none.
    async fn fetch_commits(&mut self, router: Proc) -> Result<Positions, Setback> {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name())
            .with_partition_indexes(Vec::from_iter(0..plan().topic.ranges as i32));
        let request = OffsetFetchRequest::default()
            .with_group_id(group_id())
            .with_topics(Some(vec![topic]));
        let asked_at = host::now_us();
        let mut positions = Positions::new();
        let answer = self.client.call(router, 7, &request).await;
        let answer = answer.ok_or(Setback::Coordinator)?;
        assert_reader_goes_on(answer.error_code);
        self.check(answer.error_code)?;
        for found in &answer.topics[0].partitions {
            self.check(found.error_code)?;
            let partition = found.partition_index as u32;
            let offset = u64::try_from(found.committed_offset).ok().map(Offset);
            let metadata = found.metadata.as_deref().unwrap_or_default();
            let commit = offset.map(|offset| (CommitId::decode(metadata), offset));
            world(|world| {
                world.oracle.commits.check_read(asked_at, partition, commit);
                world.reached(Situation::KafkaCommitRead, commit.is_some());
            });
            positions.insert(partition, offset.unwrap_or_default());
        }
        Ok(positions)
    }
}

/// Deals the partitions out, one byte for each, and moves them on with each generation. Only the
/// leader's answer lists any members.
fn assign(joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let count = joined.members.len();
    let shift = joined.generation_id as usize;
    let assignments = joined.members.iter().enumerate().map(|(index, member)| {
        let all = 0..plan().topic.ranges as u8;
        let own = all.filter(|partition| (usize::from(*partition) + shift) % count == index);
        SyncGroupRequestAssignment::default()
            .with_member_id(member.member_id.clone())
            .with_assignment(own.collect())
    });
    assignments.collect()
}
