//! Gives the rig's nodes disks. After every step, it checks the leader's claims against them.
//!
//! A holder is a node that should have a copy.

use super::fake_bucket::FakeBucket;
use crate::common::registration;
use crate::rig::{Rig, SEGMENT_BYTES};
use metad_core::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::bucket::{JobResult, OBJECT_SOURCE, ObjectName};
use seamlog_wire::compaction::{
    CompactionInput, CompactionOrder, CompactionResult, CompactionRules, CompactorReport,
    CompactorState,
};
use seamlog_wire::copies::{CopyOrder, CopyState, Digest, FailedRepair, Inventory, Repair};
use seamlog_wire::health::{CopyHealth, HealthState};
use seamlog_wire::meta::{SegmentState, SegmentView};
use seamlog_wire::report::Report;
use seamlog_wire::topic::{AlterTopic, TopicConfig};
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId};
use std::collections::BTreeMap;

/// A finished copy with the digest that all intact segments have in these tests.
pub const GOOD: CopyState = CopyState::Closed(Digest(7));
pub const FIRST: SegmentId = SegmentId(1);
/// How long the leader waits for an absent node before it gives the node's segments to others.
pub const AWAY_MS: u64 = 10_000;
/// Replaces `AWAY_MS` while over a third of the nodes are absent.
pub const OUTAGE_MS: u64 = 40_000;
/// How long a node keeps a copy that has moved elsewhere.
pub const SPARE_MS: u64 = 15_000;
/// How long a node's repairs may fail before the leader asks another node.
pub const PATIENCE_MS: u64 = 20_000;
/// How long a node stays reserved for maintenance at most.
pub const RESERVATION_MS: u64 = 20_000;
/// The least time between two rolls of a range away from lost replicas.
pub const REROLL_MS: u64 = 50_000;
const STEP_MS: u64 = 100;

#[derive(Default)]
pub struct Disk {
    pub copies: BTreeMap<SegmentId, CopyState>,
    /// The node opens no replica below this id.
    pub first_segment: SegmentId,
    /// The repairs that wait. The node ends one in each step.
    pub repairs: Vec<Repair>,
    /// While set, the node ends no repair.
    pub repairs_hang: bool,
    /// While set, repairs fail even from a good source, except those with accepted holes.
    pub repairs_fail: bool,
    /// How many records at a segment's start the node finds when no copy is good.
    pub salvages: u64,
    /// The size of the disk, if it is small.
    pub bytes: Option<u64>,
    /// Number of repairs that the node was ever ordered to make.
    pub ordered: usize,
    /// The copies with corruption that the node finds only by reading them.
    pub rotten: Vec<SegmentId>,
    /// What the node reports about its followers and peers.
    pub links: Inventory,
    /// The order of the node's latest compaction. The node carries it out in its next step.
    pub build: Option<CompactionOrder>,
    /// If set, the node reports this in place of the right result.
    pub compactor_state: Option<CompactorState>,
    /// If set, the key map of each compaction is full at this offset.
    pub map_ends_at: Option<Offset>,
    /// If set, the node's backup of metad stays at this version.
    pub backup_version: Option<u64>,
    /// While set, the node omits its bucket and compactor reports, as it does just after a start.
    pub is_unmarked: bool,
    /// The results of jobs in the bucket, for the next heartbeat.
    results: Vec<(u64, JobResult)>,
    /// The session, its next page, and what its pages have listed.
    told: (SessionId, u64, BTreeMap<SegmentId, CopyState>),
}

pub struct Fleet {
    pub rig: Rig,
    /// By node id.
    disks: BTreeMap<u32, Disk>,
    /// While set, the head rolls as fast as it can. Otherwise it rolls only if metad asks.
    pub writing: bool,
    /// If set, all nodes have this bucket.
    pub bucket: Option<FakeBucket>,
}

impl Fleet {
    /// Starts `nodes` nodes in different zones, and seals `sealed` segments of topic `t`.
    pub fn new(nodes: u32, replicas: u8, sealed: u64) -> Fleet {
        let repair = RepairSettings {
            away_ms: AWAY_MS,
            outage_ms: OUTAGE_MS,
            spare_ms: SPARE_MS,
            reroll_ms: REROLL_MS,
            patience_ms: PATIENCE_MS,
            reservation_ms: RESERVATION_MS,
            ..RepairSettings::default()
        };
        let rig = Rig::with_timing(
            nodes,
            PlannerTiming {
                repair,
                ..PlannerTiming::default()
            },
        );
        let mut fleet = Fleet {
            rig,
            disks: BTreeMap::new(),
            writing: false,
            bucket: None,
        };
        fleet.run(1500);
        let ack_quorum = replicas / 2 + 1;
        fleet.rig.create_and_open(TopicConfig {
            replicas,
            ack_quorum,
            ..TopicConfig::default()
        });
        fleet.write(sealed);
        fleet.run(2000);
        fleet
    }

    /// Returns the node's disk, and creates a blank one if it has none.
    pub fn disk(&mut self, node: u32) -> &mut Disk {
        self.disks.entry(node).or_default()
    }

    /// Restarts a node, or starts a new one, with a blank disk.
    pub fn start_blank(&mut self, node: u32) {
        let first_segment = self.rig.meta.next_segment();
        *self.disk(node) = Disk {
            first_segment,
            ..Disk::default()
        };
        self.rig.restart(node);
        self.rig.settle();
    }

    /// Starts a new node in the zone of node `neighbour`.
    pub fn start_beside(&mut self, node: u32, neighbour: u32) {
        let zone = registration(neighbour, 1).zone;
        self.rig.running.insert(node, 1);
        self.rig.commit(
            None,
            Command::RegisterNode(Registration {
                zone,
                ..registration(node, 1)
            }),
        );
    }

    /// Orders the node's removal as an operator. Does not wait for its copies to move.
    pub fn remove(&mut self, node: u32) -> Answer {
        self.rig
            .call(AdminChange::RemoveNode { node: NodeId(node) })
    }

    /// Changes the replica count of topic `t` as an operator. Does not wait for the copies.
    pub fn set_replicas(&mut self, replicas: u8) -> Answer {
        let patch = AlterTopic {
            replicas: Some(replicas),
            ..AlterTopic::default()
        };
        self.rig.call(AdminChange::AlterTopic {
            name: "t".into(),
            patch,
        })
    }

    /// Returns the leader's summary of all copies.
    pub fn health(&self) -> CopyHealth {
        self.rig
            .planner
            .copy_health(self.rig.now, &self.rig.meta, None)
    }

    /// Returns whether the leader says that the node has yet to show all that it should have.
    pub fn is_filling(&self, node: u32) -> bool {
        let Rig {
            planner, meta, now, ..
        } = &self.rig;
        planner.is_filling(
            meta,
            NodeId(node),
            &planner.node_copies(*now, meta)[&NodeId(node)],
        )
    }

    pub fn sealed(&self) -> Vec<SegmentView> {
        let segments = self.rig.meta.segments();
        segments
            .filter(|view| matches!(view.state, SegmentState::Sealed { .. }) && !view.off_chain)
            .collect()
    }

    /// Counts the sealed segments that name `node` as a holder.
    pub fn held_by(&self, node: u32) -> usize {
        self.sealed()
            .iter()
            .filter(|view| view.holders.contains(&NodeId(node)))
            .count()
    }

    /// Returns the running nodes that have a good copy of the segment.
    pub fn copies(&self, id: SegmentId) -> Vec<u32> {
        let right = self
            .rig
            .meta
            .digest(id)
            .filter(|_| !self.rig.meta.holes(id).is_empty());
        let right = right.map_or(GOOD, CopyState::Closed);
        let good = self
            .disks
            .iter()
            .filter(|(_, disk)| disk.copies.get(&id) == Some(&right));
        good.map(|(node, _)| *node)
            .filter(|node| self.rig.running.contains_key(node))
            .collect()
    }

    /// Returns whether the bucket really has the object that metad names for the segment.
    pub fn has_object(&self, id: SegmentId) -> bool {
        let name = self.rig.meta.segment(id).as_ref().and_then(ObjectName::of);
        let bucket = self.bucket.as_ref();
        name.zip(bucket)
            .is_some_and(|(name, it)| it.objects.contains_key(&name))
    }

    /// Seals `count` more segments, and clears `writing`. Panics after a simulated minute.
    pub fn write(&mut self, count: u64) {
        let sealed = self.health().sealed + count;
        self.writing = true;
        self.until(60_000, |fleet| fleet.health().sealed == sealed);
        self.writing = false;
    }

    /// Runs until the cluster is healthy and nothing moves. Panics after `ms`.
    #[track_caller]
    pub fn heal(&mut self, ms: u64) {
        self.step();
        self.until(ms, |f| {
            f.health().state == HealthState::Healthy && f.health().moving == 0
        });
    }

    /// Steps until `wanted` is true. Panics after `ms` simulated milliseconds.
    #[track_caller]
    pub fn until(&mut self, ms: u64, wanted: impl Fn(&Fleet) -> bool) {
        let end = self.rig.now.after_ms(ms);
        while !wanted(self) {
            assert!(self.rig.now < end, "not in {ms} ms: {:?}", self.health());
            self.step();
        }
    }

    /// Steps for `ms` simulated milliseconds, rounded down to whole steps.
    pub fn run(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.step());
    }

    /// Advances by `STEP_MS`. Each running node follows the views, does one `exchange`, and drives
    /// the due rolls and releases. Panics if the leader claims health while a sealed segment lacks
    /// a copy.
    pub fn step(&mut self) {
        self.rig.advance(STEP_MS);
        let views = self.rig.segments();
        for node in Vec::from_iter(self.rig.running.keys().copied()) {
            self.follow_views(node, &views);
            self.exchange(node);
        }
        if self.health().state == HealthState::Healthy {
            self.sealed()
                .iter()
                .for_each(|view| self.assert_replicated("H9", view));
        }
        for view in &views {
            let (segment, prior) = (view.spec.id, view.spec.prior);
            if let SegmentState::Open { start } = view.state
                && (self.writing || view.roll_requested > 0 || view.recovery.is_some())
            {
                self.rig.drive_head(view, start.0);
            } else if view.release_asked && view.state.is_candidate() {
                let primary = self.rig.primary(prior.unwrap().0);
                self.rig.report(primary, Report::Released { segment });
            }
        }
        self.rig.settle();
    }

    fn assert_replicated(&self, rule: &str, view: &SegmentView) {
        if view.holders.is_empty() {
            return;
        }
        let wanted = self.rig.meta.topic_named("t").unwrap().config.replicas;
        let mut good = self.copies(view.spec.id);
        good.retain(|node| view.holders.contains(&NodeId(*node)));
        assert!(good.len() >= wanted.into(), "{rule}: {good:?} of {view:?}");
    }

    fn follow_views(&mut self, node: u32, views: &[SegmentView]) {
        for view in views
            .iter()
            .filter(|view| view.holders.contains(&NodeId(node)))
        {
            let segment = view.spec.id;
            let disk = self.disk(node);
            if view.state.is_discarded() {
                disk.copies.remove(&segment);
                self.rig.report(
                    node,
                    Report::Reclaimed {
                        segment,
                        node: NodeId(node),
                    },
                );
            } else if !view.state.is_unsealed() {
                let open = disk
                    .copies
                    .get_mut(&segment)
                    .filter(|c| **c == CopyState::Open);
                open.into_iter().for_each(|copy| *copy = GOOD);
            } else if segment >= disk.first_segment {
                disk.copies.entry(segment).or_insert(CopyState::Open);
            }
        }
    }

    /// Ends the node's oldest repair, and returns its failure if it fails.
    fn repair_one(&mut self, node: u32) -> Option<FailedRepair> {
        let disk = self.disk(node);
        let repair =
            (!disk.repairs_hang && !disk.repairs.is_empty()).then(|| disk.repairs.remove(0))?;
        let segment = repair.segment;
        if let Some(patched) = repair.digest.filter(|_| !repair.holes.is_empty()) {
            disk.copies.insert(segment, CopyState::Closed(patched));
            return None;
        }
        let readable = repair.sources.iter().any(|id| match *id {
            OBJECT_SOURCE => self.has_object(segment),
            NodeId(node) => self.copies(segment).contains(&node),
        });
        if readable && !self.disk(node).repairs_fail {
            self.disk(node).copies.insert(segment, GOOD);
            return None;
        }
        let state = self.rig.meta.segment(segment)?.state;
        let hole = state.start()?.plus(self.disk(node).salvages)..state.decision()?.end;
        let patched = (!readable).then_some(Digest(100 + hole.start.0));
        let holes = Vec::from_iter((!readable).then_some(hole));
        Some(FailedRepair {
            segment,
            holes,
            patched,
        })
    }

    /// Makes the outputs of the node's compaction, each with a tombstone and a tenth of a segment's
    /// size. That of a merge has the size of its inputs.
    fn compactor_report(&mut self, node: u32) -> CompactorReport {
        let meta = &self.rig.meta;
        let disk = self.disks.entry(node).or_default();
        let runs = |view: SegmentView| view.off_chain && !view.state.is_discarded();
        disk.build
            .take_if(|order| !meta.segment(order.compaction).is_some_and(runs));
        let build = disk.build.as_ref().map(|order| {
            let ids = Vec::from_iter(order.outputs.iter().map(|(id, _)| *id));
            let last = meta.segment(ids[ids.len() - 1]).unwrap();
            for id in &ids {
                disk.copies.entry(*id).or_insert(GOOD);
            }
            let end = last.state.decision().unwrap().end;
            let size = |it: &CompactionInput| meta.seal_info(it.segment).map_or(0, |it| it.bytes);
            let bytes = match order.rules == CompactionRules::KEEP_ALL {
                true => order.outputs[0].1.iter().map(size).sum(),
                false => SEGMENT_BYTES / 10,
            };
            let built = CompactionResult {
                outputs: vec![(Digest(7), bytes); ids.len()],
                clean: disk.map_ends_at.map_or(end, |at| at.min(end)),
                has_new_tombstones: order.rules.clean < end,
                awaits_marker: false,
            };
            (
                order.compaction,
                disk.compactor_state
                    .clone()
                    .unwrap_or(CompactorState::Built(built)),
            )
        });
        CompactorReport {
            max_keys: 1000 + u64::from(node),
            backup_version: disk.backup_version.unwrap_or(meta.version()),
            build,
        }
    }

    /// Sends a heartbeat, ends at most one repair, lists the node's changes, and obeys the answer.
    /// Drops the session if the leader refuses. Panics if an order deletes a copy that is needed.
    pub fn exchange(&mut self, node: u32) {
        if !self.rig.heartbeat(node) {
            self.rig.sessions.remove(&node);
            return;
        }
        let failed = Vec::from_iter(self.repair_one(node));
        let is_marked = !self.disk(node).is_unmarked;
        let compactor = is_marked.then(|| self.compactor_report(node));
        let mut results = std::mem::take(&mut self.disk(node).results);
        let pages = self.disk(node).told.1;
        let bucket = self
            .bucket
            .as_mut()
            .filter(|_| is_marked)
            .map(|it| it.report(pages, &mut results));
        self.disk(node).results = results;
        let session = self.rig.sessions[&node];
        let disk = self.disk(node);
        if disk.told.0 != session {
            disk.told = (session, 0, BTreeMap::new());
            disk.repairs.clear();
        }
        let next = (session, disk.told.1 + 1, disk.copies.clone());
        let (_, number, told) = std::mem::replace(&mut disk.told, next);
        let mut copies: BTreeMap<_, _> = told.keys().map(|id| (*id, CopyState::Absent)).collect();
        copies.extend(&disk.copies);
        copies.retain(|id, state| told.get(id) != Some(state));
        let inventory = Inventory {
            copies: copies.into_iter().collect(),
            complete: true,
            repairing: disk.repairs.iter().map(|repair| repair.segment).collect(),
            failed,
            repair_bytes_per_s: 1000,
            compactor,
            bucket,
            disk_bytes: disk.bytes.unwrap_or(1 << 41),
            ..disk.links.clone()
        };
        let incarnation = Incarnation(self.rig.running[&node]);
        let reply = self.rig.reply();
        let page = InventoryPage {
            node: NodeId(node),
            incarnation,
            session,
            number,
            inventory,
        };
        self.rig.input(Input::Inventory(page, reply));
        match self.rig.answer(reply) {
            Answer::Orders(orders) => orders.into_iter().for_each(|order| self.obey(node, order)),
            _ => _ = self.rig.sessions.remove(&node),
        }
    }

    fn obey(&mut self, node: u32, order: CopyOrder) {
        match order {
            CopyOrder::Repair(repair) => {
                self.disk(node).repairs.push(repair);
                self.disk(node).ordered += 1;
            }
            CopyOrder::Compact(order) => self.disk(node).build = Some(order),
            CopyOrder::Bucket(job) => {
                let bucket = self.bucket.as_mut().expect("only workers get jobs");
                let id = job.id;
                let result = bucket.run(&self.rig.meta, node, job);
                self.disk(node).results.push((id, result));
            }
            CopyOrder::Verify(ids) => {
                let disk = self.disk(node);
                let found = disk.rotten.extract_if(.., |id| ids.contains(id));
                disk.copies.extend(found.map(|id| (id, CopyState::Corrupt)));
                self.exchange(node); // `step` holds the leader to what the disks show.
            }
            CopyOrder::DeleteSpare { segment, .. } => {
                self.disk(node).copies.remove(&segment);
                let view = self.rig.view(segment.0);
                self.assert_replicated("H2", &view);
                for holder in view.holders {
                    let is_rotten = self.disk(holder.0).rotten.contains(&segment);
                    assert!(!is_rotten, "H15: {holder} has not read {segment}");
                }
            }
            CopyOrder::DeleteDiscarded { segment } => {
                assert!(self.rig.meta.was_removed(segment), "H6: {segment}");
                self.disk(node).copies.remove(&segment);
            }
        }
    }
}
