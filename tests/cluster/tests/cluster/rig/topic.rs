//! A topic as a test sees it through the SDK. Questions about segments refer to its first range.
//! Helpers panic on errors, and polling helpers after 60 seconds; `what` names the awaited event.

use super::{Cluster, eventually, find};
use seamlog::unstable::{NodeStatus, RangeInfo, RollRecord, SegmentStatus};
use seamlog::unstable::{SegmentInfo, TopicConfig};
use seamlog::{Client, Consumer, Producer, ReadFrom, Record};

#[derive(Clone)]
pub struct Topic {
    pub client: Client,
    pub name: &'static str,
}

/// Returns the process name of a segment's primary.
pub fn primary(segment: &SegmentInfo) -> String {
    format!("segd-{}", segment.replicas[0])
}

/// Sends one record, waits for its ack, and returns its offset.
pub async fn send(producer: &Producer, record: Record) -> u64 {
    let ack = producer.send(record).await.expect("accepted");
    ack.await.expect("acknowledged").offset.0
}

impl Cluster {
    /// Creates a topic through a new client.
    pub async fn create(&self, name: &'static str, config: TopicConfig) -> Topic {
        let client = self.client();
        client
            .operator()
            .create_topic(name, config)
            .await
            .expect(name);
        Topic { client, name }
    }

    /// Waits until metad lists every node as live.
    pub async fn await_all_live(&self) {
        let admin = self.client().operator();
        let all_live = async || {
            let nodes = admin.list_nodes().await;
            nodes.is_ok_and(|nodes| nodes.iter().all(|node| node.state == NodeStatus::Live))
        };
        eventually("all nodes to be live", all_live).await;
    }

    /// Kills the head's primary, waits for the recovery, and returns that segment as it was before
    /// the kill. The node stays down. If the head rolled just before the kill, restarts the node
    /// and tries again, five times in all.
    pub async fn kill_primary(&self, topic: &Topic) -> SegmentInfo {
        for _ in 0..5 {
            let head = topic.head().await;
            self.kill(&primary(&head));
            if topic.await_roll_of(&head).await.by_recovery {
                return head;
            }
            self.restart(&primary(&head)).await;
            self.await_all_live().await;
        }
        panic!("the head rolled before each of five kills");
    }
}

impl Topic {
    pub async fn producer(&self) -> Producer {
        let producer = self.client.producer(self.name);
        producer.build().await.expect("a producer")
    }

    /// Writes `records` one by one with a new producer. Returns the offset of the last, or 0 if
    /// there is none.
    pub async fn write(&self, records: impl IntoIterator<Item = Record>) -> u64 {
        let producer = self.producer().await;
        let mut last = 0;
        for record in records {
            last = send(&producer, record).await;
        }
        producer.close().await.expect("all acknowledged");
        last
    }

    /// Returns a consumer that waits for new records.
    pub async fn follow(&self, from: ReadFrom) -> Consumer {
        let consumer = self.client.consumer(self.name).from(from);
        consumer.build().await.expect("a consumer")
    }

    /// Returns a consumer that stops at the current end.
    pub async fn read_to_end(&self, from: ReadFrom) -> Consumer {
        let consumer = self.client.consumer(self.name).from(from).follow(false);
        consumer.build().await.expect("a consumer")
    }

    /// Asks metad for the first range.
    pub async fn range(&self) -> RangeInfo {
        let described = self.client.operator().describe_topic(self.name).await;
        described.expect("metad answers").ranges.remove(0)
    }

    /// Polls the range until `condition` holds, and returns it. Tolerates errors from metad.
    pub async fn await_range(
        &self,
        what: &str,
        condition: impl Fn(&RangeInfo) -> bool,
    ) -> RangeInfo {
        let look = async || {
            let described = self.client.operator().describe_topic(self.name).await;
            Some(described.ok()?.ranges.remove(0)).filter(&condition)
        };
        find(what, look).await
    }

    /// Returns the sealed segments in order, followed by the head.
    pub async fn chain(&self) -> Vec<SegmentInfo> {
        self.range().await.chain().cloned().collect()
    }

    /// Returns the segments outside the chain that are not reclaimed yet, mostly candidates.
    pub async fn off_chain(&self) -> Vec<SegmentInfo> {
        let mut segments = self.range().await.segments;
        segments.retain(|segment| {
            !matches!(
                segment.state,
                SegmentStatus::Sealed | SegmentStatus::Open | SegmentStatus::Reclaimed
            )
        });
        segments
    }

    pub async fn head(&self) -> SegmentInfo {
        self.chain().await.pop().expect("a range has a head")
    }

    /// Asserts that the chain starts at offset 0, has no gap and ends in an open head. Returns it.
    pub async fn assert_continuous(&self) -> Vec<SegmentInfo> {
        let chain = self.chain().await;
        let head = chain.last().expect("a range has a head");
        assert_eq!(
            (&head.state, head.end),
            (&SegmentStatus::Open, None),
            "{head:?}"
        );
        assert_eq!(chain[0].start, Some(seamlog::Offset(0)), "{chain:?}");
        for (segment, next) in chain.iter().zip(&chain[1..]) {
            let link = (&segment.state, segment.next, segment.end);
            assert_eq!(
                link,
                (&SegmentStatus::Sealed, Some(next.id), next.start),
                "{chain:?}"
            );
        }
        chain
    }

    /// Requests a roll of every range, and does not wait for it.
    pub async fn roll(&self) {
        let admin = self.client.operator();
        admin.roll_topic(self.name, None).await.expect("requested");
    }

    /// Returns the rolls and recoveries of all ranges, oldest first.
    pub async fn rolls(&self) -> Vec<RollRecord> {
        let rolls = self.client.operator().roll_history(self.name, 0).await;
        rolls.expect("metad answers")
    }

    /// Waits until the history has at least `total` rolls, and returns it. Tolerates errors from
    /// metad.
    pub async fn await_rolls(&self, total: usize) -> Vec<RollRecord> {
        let look = async || {
            let rolls = self.client.operator().roll_history(self.name, 0).await;
            rolls.ok().filter(|rolls| rolls.len() >= total)
        };
        find("more rolls", look).await
    }

    /// Waits for the roll or recovery that ends `segment`.
    pub async fn await_roll_of(&self, segment: &SegmentInfo) -> RollRecord {
        let ends_it = |roll: &RollRecord| roll.segment.0 == segment.id;
        let look = async || self.rolls().await.into_iter().find(ends_it);
        find("the segment to be sealed", look).await
    }
}
