//! The real state and planner among three nodes that do at once what the leader orders. The clock
//! jumps from hour to hour, and the cost of a step does not depend on the number of segments.

use crate::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::bucket::{BackupListing, BucketReport, BucketTask, DatedName, JobResult};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::compaction::{
    CompactionOrder, CompactionResult, CompactorReport, CompactorState,
};
use seamlog_wire::copies::{CopyOrder, CopyState, Digest, Inventory, MAX_INVENTORY_COPIES};
use seamlog_wire::meta::{MetaItem, SegmentState, SegmentView};
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::report::{Report, RollStats};
use seamlog_wire::topic::{BucketMode, TopicConfig};
use seamlog_wire::{Incarnation, Machine, NodeId, Offset, RangeId, SegmentId, Tick, TopicId};
use std::collections::{BTreeMap, VecDeque};

pub const HOUR_BYTES: u64 = 1 << 20;
pub const HOUR_RECORDS: u64 = 1024;
const HOUR_MS: u64 = 3_600_000;
const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const PROCESS: Incarnation = Incarnation(1);
/// Each hour has at least this many steps of a second. That takes a segment to its object.
const STEPS: u64 = 5;

#[derive(Default)]
struct Node {
    copies: BTreeMap<SegmentId, CopyState>,
    /// The changes of `copies` that the next heartbeats list.
    changes: VecDeque<(SegmentId, CopyState)>,
    results: Vec<(u64, JobResult)>,
    build: Option<(SegmentId, CompactorState)>,
    pages: u64,
}

impl Node {
    fn set(&mut self, id: SegmentId, state: CopyState) {
        let old = match state {
            CopyState::Absent => self.copies.remove(&id).unwrap_or(state),
            _ => self.copies.insert(id, state).unwrap_or(CopyState::Absent),
        };
        self.changes.extend((old != state).then_some((id, state)));
    }
}

#[derive(Default)]
pub struct Cluster {
    pub meta: Meta,
    pub topic: TopicId,
    pub hours: u64,
    pub merges: u64,
    pub merged_bytes: u64,
    planner: Planner,
    now: Tick,
    nodes: BTreeMap<NodeId, Node>,
    proposals: VecDeque<(ProposalId, Command)>,
    /// The views that the nodes have yet to act on.
    views: VecDeque<Box<SegmentView>>,
    orders: Vec<CopyOrder>,
    newest_backup: Option<DatedName>,
}

/// Returns a number that compresses no better than a real digest or tag.
fn noise(id: SegmentId, salt: u64) -> u64 {
    SplitMix64(id.0 ^ salt << 56).next_u64()
}

fn digest(id: SegmentId) -> Digest {
    Digest(noise(id, 1))
}

impl Cluster {
    pub fn new(ranges: u64, level: u32, timing: PlannerTiming) -> Cluster {
        let mut cluster = Cluster {
            planner: Planner::new(timing),
            nodes: NODES.map(|id| (id, Node::default())).into(),
            ..Cluster::default()
        };
        let release = format!("0.{}.0", level - 1);
        let number = level;
        (cluster.meta).apply(&Command::RaiseLevel(FormatLevel { number, release }));
        cluster.meta.apply(&Command::BeginTerm { tag: 7 });
        cluster.planner.set_wall_clock(Tick(0), 1_600_000_000_000);
        cluster.input(Input::BecameLeader);
        for id in NODES {
            let node = Registration {
                id,
                name: id.to_string(),
                addr: "127.0.0.1:1".to_owned(),
                zone: format!("zone-{}", id.0),
                incarnation: PROCESS,
                ..Registration::default()
            };
            cluster.input(Input::Register(node, ReplyId(0)));
        }
        (0..10).for_each(|_| cluster.step());
        let config = TopicConfig {
            ranges: ranges as u32,
            bucket: BucketMode::On,
            ..TopicConfig::default()
        };
        cluster.input(Input::Admin {
            request: AdminChange::create_topic("years".to_owned(), config),
            tenant: None,
            reply: ReplyId(0),
        });
        (0..10).for_each(|_| cluster.step());
        cluster.topic = cluster.meta.topic_named("years").unwrap().id;
        cluster
    }

    /// Returns for how many hours the range has written. Where merges can happen, the ranges begin
    /// one after another: otherwise they would merge together, and their outputs would share pages.
    pub fn hours_of(&self, range: RangeId) -> u64 {
        let merges = self.meta.format_level().number >= LEVEL_OF_0_4;
        let delay = if merges { (range.0 - 1) * 37 % 512 } else { 0 };
        self.hours.saturating_sub(delay)
    }

    pub fn hours_of_last_range(&self) -> u64 {
        let hours = self.meta.ranges.keys().map(|id| self.hours_of(*id));
        hours.min().unwrap()
    }

    /// Rolls the ranges that write, and lets the leader finish the merges that are due.
    pub fn run_hour(&mut self) {
        self.hours += 1;
        self.now = Tick(0).after_ms(self.hours * HOUR_MS).max(self.now);
        let writing = self
            .meta
            .ranges
            .iter()
            .filter(|it| self.hours_of(*it.0) > 0);
        for segment in Vec::from_iter(writing.filter_map(|it| it.1.head)) {
            let mark = Report::SoftMark {
                segment,
                bytes: HOUR_BYTES,
                end: Offset(0),
                rate_bytes_per_s: 300,
                soft_mark_bytes: HOUR_BYTES,
                attempt: 1,
                trace: None,
            };
            self.report(self.meta.record(segment).primary(), mark);
            self.settle();
        }
        (0..STEPS).for_each(|_| self.step());
        while self.planner.merges_waiting() + self.meta.compaction.running.len() > 0 {
            assert!(self.now < Tick(0).after_ms((self.hours + 1) * HOUR_MS));
            self.step();
        }
    }

    /// Runs without writes until no segment is off its chain.
    pub fn come_to_rest(&mut self) {
        let compaction = |it: &Cluster| it.meta.compaction.clone();
        while compaction(self).running.len() + compaction(self).replaced.len() > 0 {
            self.step();
        }
    }

    pub fn waits(&self) -> Vec<String> {
        let waits = self.planner.waits(self.now, &self.meta);
        waits.into_iter().map(|it| it.why).collect()
    }

    pub fn backup_name(&self, version: u64) -> DatedName {
        let at = self.meta.history_point().unwrap();
        DatedName {
            cluster: at.cluster,
            lineage: at.lineage,
            version,
            unix_ms: 1_600_000_000_000 + self.now.0 / 1000,
            tag: version,
        }
    }

    fn step(&mut self) {
        self.now = self.now.after_ms(1000);
        for node in NODES {
            self.settle();
            self.exchange(node);
        }
        self.settle();
    }

    fn input(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.planner.step(self.now, input, &self.meta, &mut effects);
        for effect in effects {
            match effect {
                Effect::Propose { token, command } => self.proposals.push_back((token, command)),
                Effect::Reply { answer, .. } => match answer {
                    Answer::Orders(orders) => self.orders = orders,
                    Answer::Failed(error) => panic!("the leader refuses: {error}"),
                    _ => {}
                },
                Effect::Step(_) => {}
            }
        }
    }

    fn report(&mut self, node: NodeId, report: Report) {
        self.input(Input::Report {
            node,
            incarnation: PROCESS,
            report,
            reply: ReplyId(0),
        });
    }

    /// Commits the proposals, and lets the nodes act on the views, until neither are left.
    fn settle(&mut self) {
        loop {
            if let Some((token, command)) = self.proposals.pop_front() {
                self.commit(token, command);
            } else if let Some(view) = self.views.pop_front() {
                self.follow(&view);
            } else {
                return;
            }
        }
    }

    fn commit(&mut self, token: ProposalId, command: Command) {
        let applied = self.meta.apply(&command);
        if let Command::Compact { step, .. } = &command {
            assert_eq!(applied.outcome.refusal(), None);
            assert!(!matches!(step, CompactionStep::Fail { .. }), "{step:?}");
            if let CompactionStep::Swap { built, .. } = step {
                self.merges += 1;
                self.merged_bytes += built.outputs[0].1;
                self.nodes.values_mut().for_each(|it| it.build = None);
            }
        }
        self.input(Input::Applied {
            token: Some(token),
            command,
            segments: applied.segments(),
            outcome: applied.outcome,
        });
        for item in applied.items {
            if let MetaItem::Segment(view) = item {
                self.views.push_back(view);
            }
        }
    }

    fn follow(&mut self, view: &SegmentView) {
        let (segment, primary) = (view.spec.id, view.spec.primary());
        for node in self.nodes.values_mut() {
            let is_open = node.copies.get(&segment) == Some(&CopyState::Open);
            match view.state {
                SegmentState::Planned => node.set(segment, CopyState::Open),
                SegmentState::Sealed { .. } if is_open => {
                    node.set(segment, CopyState::Closed(digest(segment)));
                }
                _ if view.state.is_discarded() => node.set(segment, CopyState::Absent),
                _ => {}
            }
        }
        match (&view.state, view.spec.prior) {
            (SegmentState::Planned, _) => {
                let ready = Report::Ready {
                    segment,
                    open_on: view.spec.replicas.clone(),
                    incarnation: PROCESS,
                };
                self.report(primary, ready);
            }
            (SegmentState::Ready { .. }, Some(prior)) => self.seal(prior, segment),
            (SegmentState::Reclaiming, _) => {
                for &node in &view.holders {
                    self.report(node, Report::Reclaimed { segment, node });
                }
            }
            _ => {}
        }
    }

    fn seal(&mut self, segment: SegmentId, next: SegmentId) {
        let head = self.meta.record(segment);
        let start = head.open_start().unwrap();
        let sealed = Report::Sealed {
            segment,
            start,
            end: start.plus(HOUR_RECORDS),
            next,
            stats: RollStats {
                bytes: HOUR_BYTES,
                ..RollStats::default()
            },
        };
        self.report(head.primary(), sealed);
    }

    /// Sends a heartbeat with the node's inventory, and carries out the answer.
    fn exchange(&mut self, id: NodeId) {
        let session = SessionId(id.0.into());
        let heartbeat = Heartbeat {
            node: id,
            incarnation: PROCESS,
            free_bytes: 1 << 40,
            space: Default::default(),
            write_bytes_per_s: 0,
            disk_wait_ms: 0,
            disk_failed: false,
            session,
            round_trip_us: 500,
            stopping: false,
            journal_end: 0,
        };
        self.input(Input::Heartbeat(heartbeat, ReplyId(0)));
        let node = self.nodes.get_mut(&id).unwrap();
        let listed = node.changes.len().min(MAX_INVENTORY_COPIES);
        let inventory = Inventory {
            copies: node.changes.drain(..listed).collect(),
            complete: true,
            compactor: Some(CompactorReport {
                max_keys: 1,
                backup_version: self.meta.version(),
                build: node.build.clone(),
            }),
            bucket: Some(BucketReport {
                url: "s3://years".to_owned(),
                results: std::mem::take(&mut node.results),
                suspects: Vec::new(),
            }),
            disk_bytes: 1 << 41,
            ..Inventory::default()
        };
        let page = InventoryPage {
            node: id,
            incarnation: PROCESS,
            session,
            number: node.pages,
            inventory,
        };
        node.pages += 1;
        self.input(Input::Inventory(page, ReplyId(0)));
        let mut node = self.nodes.remove(&id).unwrap();
        for order in std::mem::take(&mut self.orders) {
            match order {
                CopyOrder::Bucket(job) => node.results.push((job.id, self.run_job(job.task))),
                CopyOrder::Compact(order) => self.build(&mut node, &order),
                CopyOrder::DeleteSpare { segment, .. } | CopyOrder::DeleteDiscarded { segment } => {
                    node.set(segment, CopyState::Absent);
                }
                CopyOrder::Verify(_) => {}
                CopyOrder::Repair(repair) => panic!("no copy is lost: {repair:?}"),
            }
        }
        self.nodes.insert(id, node);
    }

    fn build(&self, node: &mut Node, order: &CompactionOrder) {
        let (id, inputs) = &order.outputs[0];
        let bytes = inputs.iter().map(|it| self.meta.record(it.segment).bytes);
        let built = CompactionResult {
            outputs: vec![(digest(*id), bytes.sum())],
            clean: Offset(0),
            has_new_tombstones: false,
            awaits_marker: false,
        };
        node.set(*id, CopyState::Closed(digest(*id)));
        node.build = Some((*id, CompactorState::Built(built)));
    }

    fn run_job(&mut self, task: BucketTask) -> JobResult {
        match task {
            BucketTask::Probe { .. } => JobResult::Listed {
                backups: BackupListing {
                    own: self.newest_backup,
                    other: None,
                },
                is_public: false,
            },
            BucketTask::Put { name, .. } => JobResult::Put {
                tag: noise(name.segment, 2),
                bytes: HOUR_BYTES + noise(name.segment, 3) % 60_000,
            },
            BucketTask::Check { name, bytes, .. } => JobResult::Sound {
                footer_at: bytes - noise(name.segment, 4) % 1000,
                largest_ms: (self.backup_name(0).unix_ms - noise(name.segment, 5) % 60_000) as i64,
            },
            BucketTask::PutBackup { .. } => {
                self.newest_backup = Some(self.backup_name(self.meta.version()));
                JobResult::BackupPut(self.newest_backup.map(|name| (name, 100)))
            }
            BucketTask::CheckBackup { .. } => JobResult::BackupSound,
            BucketTask::CollectGarbage { .. } | BucketTask::List => JobResult::Collected {
                lacks_objects: false,
                orphans: Default::default(),
            },
        }
    }
}
