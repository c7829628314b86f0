//! Tests commits, also in transactions and across a change of the protocol.

use super::*;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use router_core::txn::{LOG_RANGES, index_of};
use seamlog_wire::meta::SegmentState;
use seamlog_wire::txn::LOG_TOPIC;
use seamlog_wire::{NodeId, Offset};

/// A producer with an open transaction that has added the group.
struct Transaction(kafka::InitProducerIdResponse);

fn transactional_id() -> kafka::TransactionalId {
    kafka::TransactionalId("job".into())
}

impl Group {
    /// Also makes the log of transactions, with a segment in the one range that the id needs.
    async fn begin(&mut self) -> Transaction {
        self.publish_topic(9, LOG_TOPIC, LOG_RANGES.into()).await;
        let mut head = World::view(2, SegmentState::Open { start: Offset(0) }, NodeId(1));
        let range = RangeId(900 + u64::from(index_of("job")));
        (head.spec.topic, head.spec.range, head.spec.prior) = (TopicId(9), range, None);
        self.world.node.add(2, Some(0));
        self.world.publish(MetaItem::from(head)).await;
        let init = kafka::InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id()))
            .with_transaction_timeout_ms(LONG_MS);
        let producer = self.client.call(4, &init).await;
        outcome(producer.error_code).unwrap();
        let add = kafka::AddOffsetsToTxnRequest::default()
            .with_transactional_id(transactional_id())
            .with_producer_id(producer.producer_id)
            .with_producer_epoch(producer.producer_epoch)
            .with_group_id(name());
        outcome(self.client.call(3, &add).await.error_code).unwrap();
        Transaction(producer)
    }

    /// Adds the offset 7.
    async fn commit_in(&mut self, open: &Transaction, by: &Member, partition: i32) -> Outcome<()> {
        let place = TxnOffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(7);
        let orders = TxnOffsetCommitRequestTopic::default()
            .with_name(topic("orders"))
            .with_partitions(vec![place]);
        let request = kafka::TxnOffsetCommitRequest::default()
            .with_transactional_id(transactional_id())
            .with_producer_id(open.0.producer_id)
            .with_producer_epoch(open.0.producer_epoch)
            .with_group_id(name())
            .with_member_id(by.id.clone())
            .with_generation_id_or_member_epoch(by.epoch)
            .with_topics(vec![orders]);
        outcome(self.client.call(3, &request).await.topics[0].partitions[0].error_code)
    }

    async fn end(&mut self, open: Transaction, commits: bool) {
        let end = kafka::EndTxnRequest::default()
            .with_transactional_id(transactional_id())
            .with_producer_id(open.0.producer_id)
            .with_producer_epoch(open.0.producer_epoch)
            .with_committed(commits);
        outcome(self.client.call(3, &end).await.error_code).unwrap();
    }
}

fn nobody() -> Member {
    Member {
        epoch: -1,
        ..Member::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_earlier_epoch_commits_only_in_the_partitions_that_have_stayed() {
    let mut group = Group::start().await;
    let earlier = group.join(join("a")).await.unwrap();
    let (a, b) = group.pair(join("a")).await;
    assert!(earlier.epoch < a.epoch);
    group.commit(&earlier, 0, 5).await.unwrap();
    group.commit(&b, 1, 6).await.unwrap();
    let stale = Err(ResponseError::StaleMemberEpoch);
    assert_eq!(group.commit(&earlier, 1, 1).await, stale);
    let ahead = Member {
        epoch: a.epoch + 100,
        ..a.clone()
    };
    assert_eq!(group.commit(&ahead, 0, 1).await, stale);
    assert_eq!(group.committed(&ahead, 0).await.map(drop), stale);
    group.leave(&a, -1).await.unwrap();
    let unknown = Err(ResponseError::UnknownMemberId);
    assert_eq!(group.commit(&a, 0, 1).await, unknown);
    assert_eq!(group.commit(&nobody(), 0, 1).await, unknown);
    assert_eq!(group.committed(&a, 0).await.map(drop), unknown);
    assert_eq!(group.committed(&nobody(), 0).await, Ok(5));
    assert_eq!(group.committed(&b, 1).await, Ok(6));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_owner_waits_for_pending_offsets_and_starts_at_their_outcome() {
    for (commits, due) in [(true, 7), (false, 3)] {
        let mut group = Group::start().await;
        let mut a = group.join(join("a")).await.unwrap();
        let earlier = a.clone();
        group.commit(&a, 1, 3).await.unwrap();
        let open = group.begin().await;
        group.commit_in(&open, &a, 1).await.unwrap();
        let mut b = group.join(join("b")).await.unwrap();
        group.settle([&mut a, &mut b]).await;
        assert_eq!((a.owned.len(), b.owned.len()), (1, 0));
        let unstable = Err(ResponseError::UnstableOffsetCommit);
        assert_eq!(group.committed(&b, 1).await, unstable);

        group.commit_in(&open, &earlier, 0).await.unwrap();
        let moved = group.commit_in(&open, &earlier, 1).await;
        assert_eq!(moved, Err(ResponseError::IllegalGeneration));
        group.leave(&a, -1).await.unwrap();
        let gone = group.commit_in(&open, &a, 0).await;
        assert_eq!(gone, Err(ResponseError::UnknownMemberId));

        group.end(open, commits).await;
        group.until_owns(&mut b, 2).await;
        assert_eq!(group.committed(&b, 1).await, Ok(due));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_that_names_no_member_commits_beside_the_members() {
    let mut group = Group::start().await;
    let mut a = group.join(join("a")).await.unwrap();
    let open = group.begin().await;
    group.commit_in(&open, &nobody(), 0).await.unwrap();
    group.end(open, true).await;
    wait_for("the commit", async || group.committed(&a, 0).await == Ok(7)).await;
    group.beat(&mut a).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_empty_group_changes_its_protocol_and_it_keeps_its_offsets() {
    let mut group = Group::start().await;
    for offset in [10, 20] {
        let classic = group.join_classic().await.unwrap();
        let before = if offset == 10 { -1 } else { 11 };
        assert_eq!(group.committed(&nobody(), 0).await, Ok(before));
        group.commit(&classic, 0, offset).await.unwrap();
        let error = ResponseError::GroupIdNotFound;
        (group.assert_refuses(join("a"), error, "classic protocol")).await;
        assert_eq!(group.describe().await, Err(error));
        let leave = kafka::LeaveGroupRequest::default()
            .with_group_id(name())
            .with_member_id(classic.id);
        outcome(group.client.call(0, &leave).await.error_code).unwrap();

        let a = group.join(join("a")).await.unwrap();
        assert_eq!(group.committed(&a, 0).await, Ok(offset));
        group.commit(&a, 0, offset + 1).await.unwrap();
        let refused = group.join_classic().await;
        assert_eq!(refused, Err(ResponseError::InconsistentGroupProtocol));
        group.leave(&a, -1).await.unwrap();
    }
}
