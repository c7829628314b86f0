//! Asks the real planner what a new leader does in the bucket.
//!
//! Two nodes answer its jobs until it has nothing more to order. Each put succeeds, so the model
//! learns which steps the leader demands, and decides itself when they happen and how they end.

use crate::small::bucket::{DIGEST, NODES, ROUNDS, heartbeat};
use crate::small::metas::SEGMENT;
use metad_core::{
    Answer, BucketStep, Command, CopyChange, CopyStep, Effect, Input, Meta, Planner, PlannerTiming,
    ProposalId, ReplyId,
};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::bucket::{BackupListing, BucketReport, BucketTask, JobResult, ObjectName};
use seamlog_wire::copies::{CopyOrder, CopyState, Inventory};
use seamlog_wire::{Machine, NodeId, Tick};
use segd_core::object_error::{ObjectError, Verdict};
use std::collections::BTreeMap;

const SOUND: JobResult = JobResult::Sound {
    footer_at: 0,
    largest_ms: 0,
};

/// How the bucket answers a get of the committed object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Get {
    Sound,
    WrongBytes,
    NotFound,
    /// The bucket has gone away since the node's probe.
    TimedOut,
    /// The bucket has been renamed since the node's probe, so it has no object and no backup.
    Renamed,
}

/// What the nodes find.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Findings {
    pub has_copy: bool,
    pub get: Get,
    pub backups: BackupListing,
}

#[derive(Default)]
pub struct Decisions {
    /// The commit of an upload, whose tag is 0.
    pub upload: Option<CopyChange>,
    /// The node that has read that upload back. The first node has put it.
    pub reader: Option<NodeId>,
    /// The next other change of the segment, or the end of the cluster's writing.
    pub proposal: Option<Command>,
    /// The leader has the committed object read.
    pub audits: bool,
    /// The leader has the node's copy deleted.
    pub frees: bool,
    /// The version up to which a garbage collection may obey lists of garbage.
    pub oldest_kept: Option<u64>,
    /// The leader has ordered a put or a garbage collection.
    pub writes: bool,
    /// The leader lets an operator adopt the bucket without force.
    pub adopts: bool,
}

/// Runs a new leader with the state `meta`, and returns what it has decided.
pub fn decide(meta: &Meta, findings: Findings) -> Decisions {
    let mut leader = Leader::elect(meta, findings);
    for round in 0..=ROUNDS {
        leader.now = Tick(0).after_ms(round);
        for node in NODES {
            leader.take_heartbeat(node, round);
            if round == ROUNDS && node == NODES[1] {
                leader.ask_for_adoption();
            }
            leader.carry_out_effects(node);
        }
    }
    leader.decisions
}

/// A planner whose proposals are never applied, and the nodes that answer it.
struct Leader<'a> {
    meta: &'a Meta,
    findings: Findings,
    planner: Planner,
    now: Tick,
    /// The planner's effects that nobody has carried out yet.
    effects: Vec<Effect>,
    /// The results of jobs that each node reports with its next heartbeat.
    results: BTreeMap<NodeId, Vec<(u64, JobResult)>>,
    decisions: Decisions,
}

impl<'a> Leader<'a> {
    /// Starts a planner that waits for nothing.
    fn elect(meta: &'a Meta, findings: Findings) -> Self {
        let mut timing = PlannerTiming {
            tick_ms: 1,
            ..PlannerTiming::default()
        };
        timing.repair.spare_ms = 0;
        timing.repair.rebalance_ms = 0;
        let mut leader = Leader {
            meta,
            findings,
            planner: Planner::new(timing),
            now: Tick(0),
            effects: Vec::new(),
            results: BTreeMap::new(),
            decisions: Decisions::default(),
        };
        // All backups are dated 0, so an adoption need not wait for the old cluster's next.
        leader.planner.set_wall_clock(Tick(0), 3_600_000);
        leader.give(Input::BecameLeader);
        leader
    }

    fn give(&mut self, input: Input) {
        self.planner
            .step(self.now, input, self.meta, &mut self.effects);
    }

    /// Only the first node can have the segment's copy, which it lists in its first heartbeat.
    fn take_heartbeat(&mut self, node: NodeId, round: u64) {
        let lists_copy = self.findings.has_copy && node == NODES[0] && round == 0;
        let copy = lists_copy.then_some((SEGMENT, CopyState::Closed(DIGEST)));
        let inventory = Inventory {
            copies: Vec::from_iter(copy),
            complete: true,
            bucket: Some(BucketReport {
                results: self.results.remove(&node).unwrap_or_default(),
                ..BucketReport::default()
            }),
            ..Inventory::default()
        };
        for input in heartbeat(self.meta, node, round, inventory) {
            self.give(input);
        }
    }

    fn ask_for_adoption(&mut self) {
        self.give(Input::Admin {
            request: AdminChange::AdoptBucket { force: false },
            tenant: None,
            reply: ReplyId(0),
        });
    }

    /// Notes the proposals, and has `node` obey the orders that answer its heartbeat.
    fn carry_out_effects(&mut self, node: NodeId) {
        for effect in std::mem::take(&mut self.effects) {
            match effect {
                Effect::Reply {
                    answer: Answer::Orders(orders),
                    ..
                } => orders.into_iter().for_each(|order| self.obey(node, order)),
                Effect::Propose { token, command } => self.note_proposal(token, command),
                _ => {}
            }
        }
    }

    fn obey(&mut self, node: NodeId, order: CopyOrder) {
        self.decisions.frees |= matches!(order, CopyOrder::DeleteSpare { .. });
        if let CopyOrder::Bucket(job) = order
            && let Some(result) = self.run_job(node, job.task)
        {
            self.results.entry(node).or_default().push((job.id, result));
        }
    }

    /// Notes the task, and returns its result. A listing for a verification never ends.
    fn run_job(&mut self, node: NodeId, task: BucketTask) -> Option<JobResult> {
        let committed = self.meta.segment(SEGMENT).as_ref().and_then(ObjectName::of);
        let decisions = &mut self.decisions;
        decisions.writes |= matches!(
            task,
            BucketTask::Put { .. }
                | BucketTask::PutBackup { .. }
                | BucketTask::CollectGarbage { .. }
        );
        Some(match task {
            BucketTask::Probe { .. } => JobResult::Listed {
                backups: self.findings.backups,
                is_public: false,
            },
            BucketTask::Put { .. } => JobResult::Put { tag: 0, bytes: 1 },
            BucketTask::Check { name, .. } if Some(name) == committed => {
                decisions.audits = true;
                read_object(self.meta, self.findings)
            }
            BucketTask::Check { .. } => {
                decisions.reader.get_or_insert(node);
                SOUND
            }
            // The model takes the backups. A leader collects garbage only once it has seen one
            // recorded.
            BucketTask::PutBackup { .. } => {
                JobResult::BackupPut(self.meta.kept_backups().last().map(|it| (it.name, 1)))
            }
            BucketTask::CheckBackup { .. } => JobResult::BackupSound,
            BucketTask::CollectGarbage { oldest_kept } => {
                decisions.oldest_kept = Some(oldest_kept);
                JobResult::Collected {
                    lacks_objects: false,
                    orphans: Default::default(),
                }
            }
            BucketTask::List => return None,
        })
    }

    fn note_proposal(&mut self, token: ProposalId, command: Command) {
        match command {
            Command::Bucket(BucketStep::Adopt { .. }) => self.decisions.adopts = true,
            Command::Bucket(BucketStep::Yield(_)) => self.decisions.proposal = Some(command),
            Command::ChangeCopies(changes) => {
                for change in changes.into_iter().filter(|it| it.segment == SEGMENT) {
                    self.note_change(change);
                }
                // The leader proposes its next changes only after the end of these.
                self.give(Input::Lost { token });
            }
            _ => {}
        }
    }

    fn note_change(&mut self, change: CopyChange) {
        if let CopyStep::SetObject(_) = change.step {
            self.decisions.upload = Some(change);
        } else {
            let command = Command::ChangeCopies(vec![change]);
            self.decisions.proposal.get_or_insert(command);
        }
    }
}

/// Returns what a node reports after it has read the committed object.
fn read_object(meta: &Meta, findings: Findings) -> JobResult {
    let (error, backups) = match findings.get {
        Get::Sound => return SOUND,
        Get::WrongBytes => (ObjectError::cut_at(0), findings.backups),
        Get::NotFound => (ObjectError::NotFound, findings.backups),
        Get::TimedOut => (ObjectError::request_failed(String::new()), findings.backups),
        Get::Renamed => (ObjectError::NotFound, BackupListing::default()),
    };
    let expected = meta.kept_backups().last().map(|it| it.name.version);
    match error.verdict() {
        Verdict::Bad => JobResult::Bad(error.to_string()),
        Verdict::BadIfBackupsListed if backups.has(expected) => JobResult::Bad(error.to_string()),
        Verdict::BadIfBackupsListed | Verdict::Unknown => JobResult::Failed(error.to_string()),
    }
}
