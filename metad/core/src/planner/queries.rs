//! Passes the shell's questions to the parts of the planner that can answer them. No question
//! causes a proposal.

use super::Planner;
use super::nodes::NodeReport;
use super::requests::invalid;
use crate::Meta;
use seamlog_wire::admin::NodeOrphans;
use seamlog_wire::bucket::BucketHealth;
use seamlog_wire::compaction::CompactionInfo;
use seamlog_wire::error::WireError;
use seamlog_wire::health::{
    CheckFor, CopyHealth, HealthState, NodeCheck, NodeCopies, RangeHealth, SegmentCopies,
};
use seamlog_wire::loss::SealedLoss;
use seamlog_wire::meta::TopicView;
use seamlog_wire::routers::{DegradedRange, RangePage};
use seamlog_wire::space::TopicBytes;
use seamlog_wire::{NodeId, RangeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// Counts of the leader's unfinished work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Recoveries that have an agent and are not finished.
    pub recoveries: usize,
    /// Ranges whose recovery waits because too many other recoveries are running.
    pub paced: usize,
    /// Proposals that the log has not applied yet.
    pub proposals: usize,
}

impl Planner {
    /// Returns whether this member leads: it got `BecameLeader`, and no `LostLeadership` since.
    pub fn leads(&self) -> bool {
        self.leads
    }

    /// Counts the unfinished work. All counts are 0 on a member that does not lead.
    pub fn backlog(&self) -> Backlog {
        Backlog {
            recoveries: self.recoveries.running(),
            paced: self.recoveries.paced(),
            proposals: self.out.proposed_commands().count(),
        }
    }

    /// Returns the cluster's uptime at `now`: the total time for which it has had a leader. It has
    /// a meaning only while this member leads. It may be below a value that an earlier leader
    /// stored, so subtract with saturation.
    pub fn uptime_ms(&self, now: Tick) -> u64 {
        self.clock.uptime_ms(now)
    }

    /// Describes every registered node, in id order.
    pub fn nodes(&self, now: Tick, meta: &Meta) -> Vec<NodeReport> {
        let cx = self.context(now, meta);
        self.nodes.describe(cx)
    }

    /// If no replica of the range's head works, or the range cannot get the segment that it needs
    /// next, returns a message for operators with the cause and the remedy.
    pub fn unserved(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        let cx = self.context(now, meta);
        self.write_wait(cx, range).map(|wait| wait.why)
    }

    /// Describes the compaction of a range. `None` if it needs no compactions.
    pub fn compaction(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<CompactionInfo> {
        self.compaction.describe(self.context(now, meta), range)
    }

    /// Says for operators how far the range's merge is, if one runs or waits.
    pub fn merge(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        self.compaction
            .describe_merge(self.context(now, meta), range)
    }

    /// Returns the number of ranges that wait for a merge. 0 on other members.
    pub fn merges_waiting(&self) -> usize {
        self.compaction.merges_waiting()
    }

    /// Returns how many segments the processes have memory for.
    pub fn max_segments(&self) -> u64 {
        self.timing.max_segments
    }

    /// Describes the bucket. `None` if no node has one, and the cluster has never used one.
    pub fn bucket_health(&self, now: Tick, meta: &Meta) -> Option<BucketHealth> {
        self.bucket.health(self.context(now, meta), &self.copies)
    }

    /// Returns the number of ranges that wait for a compaction. 0 on other members.
    pub fn compactions_waiting(&self) -> usize {
        self.compaction.waiting()
    }

    /// Returns how many more heads the leader may move for load now. 0 on other members.
    pub fn balance_credits(&self) -> usize {
        self.balance.credits()
    }

    /// Returns the suspect nodes, in id order.
    pub fn suspects(&self) -> &[NodeId] {
        self.nodes.suspects()
    }

    /// Says for operators why a suspect node is suspect.
    pub fn suspicion(&self, now: Tick, meta: &Meta, id: NodeId) -> &'static str {
        self.nodes.suspicion(self.context(now, meta), id)
    }

    /// Returns the largest topics that the node has reported, with their names.
    pub fn largest_topics(&self, now: Tick, meta: &Meta, id: NodeId) -> Vec<TopicBytes> {
        let cx = self.context(now, meta);
        self.nodes.largest_topics(cx, id)
    }

    pub fn storage(&self) -> &super::Storage {
        &self.storage
    }

    /// Returns the reachable nodes whose disk is full.
    pub fn full_disks(&self, now: Tick, meta: &Meta) -> Vec<NodeId> {
        let cx = self.context(now, meta);
        self.nodes.full_disks(cx)
    }

    /// If the range is stuck, returns a message for operators that names the missing replicas and
    /// the remedy. A range is stuck if its head needs a recovery, and fewer replicas than the
    /// recovery quorum are up with an intact copy.
    pub fn stuck(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        let cx = self.context(now, meta);
        self.recoveries.stuck(cx, &self.nodes, &self.out, range)
    }

    /// Checks whether the cluster can do without `node` now, by the inventories alone. Answers
    /// `Unknown` while the leader awaits or counts copies, or a node is late or suspect. If
    /// only `node` itself is late, a stop still gets an answer. A topic with a single copy on the
    /// node forbids a wipe, but not a stop.
    pub fn check_node(&self, now: Tick, meta: &Meta, node: NodeId, purpose: CheckFor) -> NodeCheck {
        let cx = self.context(now, meta);
        self.copies
            .check_node(cx, &self.nodes, &self.rolls, node, purpose)
    }

    /// Like [`Self::check_node`], but for a stop of all nodes of `zone` at once. Fails if the zone
    /// has no node.
    pub fn check_zone(&self, now: Tick, meta: &Meta, zone: &str) -> Result<NodeCheck, WireError> {
        let cx = self.context(now, meta);
        let check = self.copies.check_zone(cx, &self.nodes, &self.rolls, zone);
        check.ok_or_else(|| invalid("no node is in this zone; `seam nodes` shows the zones"))
    }

    /// Like [`Self::check_zone`], but for the nodes of one host. Fails if no node has named that
    /// host, or if nodes of several zones have.
    pub fn check_host(&self, now: Tick, meta: &Meta, host: &str) -> Result<NodeCheck, WireError> {
        let cx = self.context(now, meta);
        let check = self.copies.check_host(cx, &self.nodes, &self.rolls, host);
        check.map_err(invalid)
    }

    /// Returns the name of the node's host, if the node has named it to this leader.
    pub fn host_name(&self, node: NodeId) -> Option<&str> {
        self.nodes.host_name(node)
    }

    /// Sums up the copies of one topic, or of the cluster for `None`. The state is `Unknown`, and
    /// the numbers may be outdated, unless this member leads and has finished counting.
    pub fn copy_health(&self, now: Tick, meta: &Meta, topic: Option<&TopicView>) -> CopyHealth {
        let cx = self.context(now, meta);
        let mut health = self.copies.copy_health(
            cx,
            &self.nodes,
            &self.rolls,
            &self.recoveries,
            &self.out,
            topic,
        );
        health.state = if !self.leads || self.bucket.awaits_first_report(cx, &self.copies) {
            HealthState::Unknown
        } else {
            self.state_with_waits(cx, topic, health.state)
        };
        health
    }

    /// Describes the ranges that are stuck or have an under-replicated segment. Omits a range that
    /// has no head yet.
    pub fn unhealthy_ranges(&self, now: Tick, meta: &Meta) -> Vec<RangeHealth> {
        let cx = self.context(now, meta);
        self.copies
            .unhealthy_ranges(cx, &self.nodes, &self.rolls, &self.recoveries, &self.out)
    }

    /// Looks at `count` ranges from the id `from` on, and lists the degraded ones.
    pub fn range_page(&self, now: Tick, meta: &Meta, from: RangeId, count: usize) -> RangePage {
        let cx = self.context(now, meta);
        let mut ranges = meta.ranges.range(from..);
        let degraded = ranges.by_ref().take(count).filter_map(|(&range, record)| {
            let head = record.head?;
            let good_copies = self.copies.fewest_copies(cx, &self.rolls, head);
            let stuck = self.recoveries.stuck(cx, &self.nodes, &self.out, range);
            let lacks = usize::from(good_copies) < meta.wanted_copies(meta.record(head));
            (lacks || stuck.is_some()).then_some(DegradedRange {
                range,
                good_copies,
                stuck: stuck.map(|_| head),
            })
        });
        RangePage {
            degraded: degraded.collect(),
            next: ranges.next().map(|(id, _)| *id),
            hears_no_node: self.nodes.isolated,
        }
    }

    /// Describes the copies of every node.
    pub fn node_copies(&self, now: Tick, meta: &Meta) -> BTreeMap<NodeId, NodeCopies> {
        let cx = self.context(now, meta);
        self.copies.node_copies(cx, &self.rolls)
    }

    /// Returns whether the node lacks a copy or an open replica, or should have some and the leader
    /// has not counted its list. `copies` is its entry in [`Planner::node_copies`].
    pub fn is_filling(&self, meta: &Meta, node: NodeId, copies: &NodeCopies) -> bool {
        self.copies.is_filling(meta, node, copies)
    }

    /// Like [`Planner::is_filling`], but also true if the node lags behind a primary or is
    /// unknown, and on a member that does not lead.
    pub fn is_still_filling(&self, now: Tick, meta: &Meta, node: NodeId) -> bool {
        let cx = self.context(now, meta);
        !self.leads || self.copies.is_still_filling(cx, &self.rolls, node)
    }

    /// Returns whether a stopping node should wait, because it is the primary of a head that can
    /// roll to another. True on a member that does not lead.
    pub fn is_handing_over(&self, now: Tick, meta: &Meta, node: NodeId) -> bool {
        let cx = self.context(now, meta);
        !self.leads || self.nodes.is_handing_over(cx, &self.out, node)
    }

    /// Returns the names of the nodes that do not work or have not listed their copies, except
    /// those that are dead or have a failed disk.
    pub fn unknown_nodes(&self, now: Tick, meta: &Meta) -> Vec<String> {
        let cx = self.context(now, meta);
        self.copies.unknown_nodes(cx, &self.nodes)
    }

    /// Describes the holders of a sealed segment, or the replicas of an unsealed one. The answer is
    /// empty for an unknown or discarded segment.
    pub fn segment_copies(&self, now: Tick, meta: &Meta, id: SegmentId) -> SegmentCopies {
        let cx = self.context(now, meta);
        self.copies.segment_copies(cx, &self.rolls, id)
    }

    /// Returns how many repairs have succeeded and how many have failed since the last call.
    pub fn take_repair_counts(&mut self) -> [u64; 2] {
        self.copies.take_repair_counts()
    }

    /// Lists the unreadable sealed records of range number `index` of `topic`, except those given
    /// up earlier. Only counts the segments that holders are still searching, and those that follow
    /// once the list has reached `MAX_HOLES` holes.
    ///
    /// Fails if the range is unknown or has no head, and while the leader awaits or counts copies.
    pub fn sealed_loss(
        &self,
        now: Tick,
        meta: &Meta,
        topic: &str,
        index: u32,
    ) -> Result<SealedLoss, WireError> {
        let cx = self.context(now, meta);
        self.copies.sealed_loss(cx, topic, index)
    }

    /// Describes the losses that no operator has acknowledged: orphans (segments that are in no
    /// chain), and segments that a recovery ended below acknowledged records.
    pub fn losses(&self, meta: &Meta) -> Vec<String> {
        self.copies.losses(meta)
    }

    /// Returns for each node the number of its orphans and the lowest `MAX_LISTED` of their ids. A
    /// node that has not listed all its copies has no number and no ids.
    pub fn orphans(&self, meta: &Meta) -> Vec<NodeOrphans> {
        self.copies.orphans(meta)
    }
}
