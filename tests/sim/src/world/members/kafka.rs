//! A Kafka client with `group.protocol=consumer` (KIP-848).
//!
//! As in the real clients, one task sends the heartbeats while another fetches and commits. Each
//! looks for the coordinator by itself. The epoch in which the client first hears of a partition
//! stands for the fencing token.

use super::{process, settings, until_it_leaves};
use crate::host;
use crate::world::coverage::Situation;
use crate::world::kafka::client::{KafkaClient, back_off, topic_name};
use crate::world::kafka::fetch::Positions;
use crate::world::kafka::visitor::assert_reader_goes_on;
use crate::world::kafka::{self, GROUP};
use crate::world::oracle::{Answered, Term};
use crate::world::process::Proc;
use crate::world::servers::draw;
use crate::world::{MS, plan, world};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId, OffsetCommitRequest,
    OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::Offset;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;

/// No run keeps a revoked partition for this long.
const LONG_REBALANCE_MS: u64 = 600_000;
const LEAVE_EPOCH: i32 = -1;

struct Member {
    who: Proc,
    id: StrBytes,
    /// It is 0 while the member must join.
    epoch: Cell<i32>,
    held: RefCell<BTreeMap<u32, Hold>>,
    /// Has the topic's id, once an assignment has named it.
    topic: RefCell<TopicPartitions>,
}

#[derive(Clone, Copy)]
struct Hold {
    token: u64,
    is_revoked: bool,
    /// `None` until the member has read the partition's commit.
    position: Option<Offset>,
}

/// Runs one member until it leaves.
pub async fn run(who: Proc) {
    let member = Member {
        who,
        id: format!("{who:?} at {}", host::now_us()).into(),
        epoch: Cell::new(0),
        held: RefCell::default(),
        topic: RefCell::default(),
    };
    tokio::select! {
        biased;
        () = until_it_leaves(who) => {}
        never = member.send_heartbeats() => match never {},
        never = member.consume() => match never {},
    }
    world(|world| world.oracle.members.leaves(&member.id));
    let mut client = KafkaClient::new(who);
    if let Some(router) = client.find_coordinator(GROUP).await {
        let leave = member.heartbeat().with_member_epoch(LEAVE_EPOCH);
        client.call(router, 1, &leave).await;
    }
}

fn group_id() -> GroupId {
    GroupId(GROUP.into())
}

/// Returns `None` if the request has failed. Panics at an error at which real clients give up.
fn check(error_code: i16) -> Option<()> {
    use ResponseError::*;
    match ResponseError::try_from_code(error_code) {
        None => Some(()),
        Some(UnknownMemberId | FencedMemberEpoch | StaleMemberEpoch) => None,
        Some(error) if error.is_retriable() => None,
        Some(error) => panic!("protocol: a member gets the fatal error {error:?}"),
    }
}

impl Member {
    fn heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group_id())
            .with_member_id(self.id.clone())
            .with_member_epoch(self.epoch.get())
    }

    async fn send_heartbeats(&self) -> Infallible {
        let mut client = KafkaClient::new(self.who);
        let mut last_router = None;
        loop {
            if let Some(router) = client.find_coordinator(GROUP).await {
                let mut told = None;
                while let Some(pause_us) = self.beat(&mut client, router, &mut told).await {
                    let has_moved = last_router.replace(router).is_some_and(|it| it != router);
                    let keeps = has_moved && !self.held.borrow().is_empty();
                    world(|world| world.reached(Situation::MemberChangesRouter, keeps));
                    host::sleep_us(pause_us).await;
                }
            }
            back_off().await;
        }
    }

    /// Sends only what has changed since it `told` this router its partitions. Returns the pause
    /// until the next heartbeat, or `None` after a failure.
    async fn beat(
        &self,
        client: &mut KafkaClient,
        router: Proc,
        told: &mut Option<Vec<i32>>,
    ) -> Option<u64> {
        let mut request = self.heartbeat();
        if told.is_none() {
            let settings = settings();
            let short_ms = settings.expels.then_some(settings.session_ms / 2);
            request.rebalance_timeout_ms = short_ms.unwrap_or(LONG_REBALANCE_MS) as i32;
            request.subscribed_topic_names = Some(vec![topic_name()]);
        }
        let held = Vec::from_iter(self.held.borrow().keys().map(|it| *it as i32));
        if told.replace(held.clone()).as_ref() != Some(&held) {
            let topic = self.topic.borrow().clone().with_partitions(held);
            let listed = (!topic.partitions.is_empty()).then_some(topic);
            request.topic_partitions = Some(Vec::from_iter(listed));
        }
        let sent_at = host::now_us();
        let answer = client.call(router, 1, &request).await?;
        match ResponseError::try_from_code(answer.error_code) {
            Some(ResponseError::UnknownMemberId | ResponseError::FencedMemberEpoch) => {
                world(|world| world.see_member_turned_away(&self.id));
                self.epoch.set(0);
                self.held.take();
                return None;
            }
            // The answer asks the operator to finish the upgrade.
            Some(ResponseError::InvalidRequest) if plan().upgrade_at_us.is_some() => return None,
            _ => check(answer.error_code)?,
        }
        self.take(sent_at, &answer);
        Some(answer.heartbeat_interval_ms as u64 * MS)
    }

    fn take(&self, sent_at: u64, answer: &ConsumerGroupHeartbeatResponse) {
        self.epoch.set(answer.member_epoch);
        let mut held = self.held.borrow_mut();
        if let Some(assignment) = &answer.assignment {
            let mut assigned = Vec::new();
            for topic in &assignment.topic_partitions {
                self.topic.borrow_mut().topic_id = topic.topic_id;
                assigned.extend(topic.partitions.iter().map(|it| *it as u32));
            }
            for (partition, hold) in held.iter_mut() {
                hold.is_revoked |= !assigned.contains(partition);
            }
            for partition in assigned {
                held.entry(partition).or_insert(Hold {
                    token: answer.member_epoch as u64,
                    is_revoked: false,
                    position: None,
                });
            }
        }
        let answered = Answered {
            who: self.who,
            id: &self.id,
            is_kafka: true,
            sent_at,
            is_logged: answer.assignment.is_some(),
            terms: held.iter().map(|(it, hold)| (*it, hold.token)).collect(),
        };
        world(|world| world.see_member_answered(answered));
    }

    async fn consume(&self) -> Infallible {
        let mut client = KafkaClient::new(self.who);
        loop {
            if let Some(router) = client.find_coordinator(GROUP).await {
                while self.step(&mut client, router).await.is_some() {}
            }
            back_off().await;
        }
    }

    /// Changes a hold, unless the member has lost the partition since it had `token` there.
    fn update(&self, partition: u32, token: u64, position: Offset) -> Option<()> {
        let mut held = self.held.borrow_mut();
        let hold = held.get_mut(&partition).filter(|it| it.token == token)?;
        hold.position = Some(position);
        Some(())
    }

    async fn step(&self, client: &mut KafkaClient, router: Proc) -> Option<()> {
        let held = self.held.borrow().clone();
        if held.values().any(|it| it.is_revoked) {
            let committed = self.commit(client, router).await;
            for (&range, hold) in held.iter().filter(|it| it.1.is_revoked) {
                let is_it = |it: &u32, now: &mut Hold| (*it, now.token) == (range, hold.token);
                if self.held.borrow_mut().extract_if(.., is_it).count() > 0 {
                    world(|world| world.see_member_release(&self.id, range));
                }
            }
            return committed;
        }
        if held.values().any(|it| it.position.is_none()) {
            return self.fetch_commits(client, router, &held).await;
        }
        let known = held
            .iter()
            .filter_map(|(it, hold)| Some((*it, hold.position?)));
        let from = Positions::from_iter(known);
        let mut positions = from.clone();
        if !client.fetch(&mut positions).await {
            back_off().await;
        }
        for (range, to) in positions.into_iter().filter(|(it, to)| from[it] < *to) {
            let token = held[&range].token;
            if self.update(range, token, to).is_some() {
                world(|world| world.see_member_deliver(self.who, range, token, from[&range]..to));
            }
        }
        process(self.who).await;
        let percent = kafka::settings().commit_percent;
        if draw(self.who, |rng| rng.percent(percent)) {
            self.commit(client, router).await?;
        }
        Some(())
    }

    async fn commit(&self, client: &mut KafkaClient, router: Proc) -> Option<()> {
        let mut commits = Vec::new();
        let mut topic = OffsetCommitRequestTopic::default().with_name(topic_name());
        for (&range, hold) in self.held.borrow().iter() {
            let Some(offset) = hold.position else {
                continue;
            };
            let term = Term {
                range,
                number: hold.token,
            };
            commits.push(world(|it| it.see_member_commit(&self.id, term, offset)));
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(range as i32)
                .with_committed_offset(offset.0 as i64);
            topic.partitions.push(partition);
        }
        if commits.is_empty() {
            return Some(());
        }
        let request = OffsetCommitRequest::default()
            .with_group_id(group_id())
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(self.epoch.get())
            .with_topics(vec![topic]);
        let answer = client.call(router, 9, &request).await?;
        for (commit, partition) in commits.into_iter().zip(&answer.topics[0].partitions) {
            check(partition.error_code)?;
            world(|world| {
                world
                    .oracle
                    .members
                    .commit_confirmed(host::now_us(), commit)
            });
        }
        Some(())
    }

    /// Starts each of the `held` partitions that has no position yet.
    async fn fetch_commits(
        &self,
        client: &mut KafkaClient,
        router: Proc,
        held: &BTreeMap<u32, Hold>,
    ) -> Option<()> {
        let new = held.iter().filter(|(_, it)| it.position.is_none());
        let topic = OffsetFetchRequestTopics::default()
            .with_name(topic_name())
            .with_partition_indexes(new.map(|(it, _)| *it as i32).collect());
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(group_id())
            .with_member_id(Some(self.id.clone()))
            .with_member_epoch(self.epoch.get())
            .with_topics(Some(vec![topic]));
        let request = OffsetFetchRequest::default()
            .with_groups(vec![group])
            .with_require_stable(true);
        let asked_at = host::now_us();
        let answer = client.call(router, 9, &request).await?;
        assert_reader_goes_on(answer.groups[0].error_code);
        check(answer.groups[0].error_code)?;
        for found in &answer.groups[0].topics[0].partitions {
            check(found.error_code)?;
            let range = found.partition_index as u32;
            let offset = u64::try_from(found.committed_offset).ok().map(Offset);
            world(|world| world.oracle.members.check_read(asked_at, range, offset));
            self.update(range, held[&range].token, offset.unwrap_or_default());
        }
        Some(())
    }
}
