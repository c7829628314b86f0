//! Asks the real planner what a new leader does in the bucket.
//!
//! Two nodes answer its jobs until it has nothing more to order. Each put succeeds, so the model
//! learns which steps the leader demands, and decides itself when they happen and how they end.

use crate::small::bucket::{DIGEST, NODES, ROUNDS, heartbeat};
use crate::small::metas::SEGMENT;
use metad_core::{
    Answer, BucketStep, Command, CopyChange, CopyStep, Effect, Input, Meta, Planner, PlannerTiming,
    ReplyId,
};
use seam_wire::admin::AdminChange;
use seam_wire::bucket::{BackupListing, BucketReport, BucketTask, JobResult, ObjectName};
use seam_wire::copies::{CopyOrder, CopyState, Inventory};
use seam_wire::{Machine, NodeId, Tick};
use segd_core::object_error::{ObjectError, Verdict};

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
    /// The version up to which a sweep may obey lists of garbage.
    pub oldest_kept: Option<u64>,
    /// The leader has ordered a put or a sweep.
    pub writes: bool,
    /// The leader lets an operator adopt the bucket without force.
    pub adopts: bool,
}

pub fn decide(meta: &Meta, findings: Findings) -> Decisions {
    let mut timing = PlannerTiming {
        sweep_ms: 1,
        ..PlannerTiming::default()
    };
    (timing.repair.spare_ms, timing.repair.rebalance_ms) = (0, 0);
    let (mut planner, mut decisions) = (Planner::new(timing), Decisions::default());
    // All backups are dated 0, so an adoption need not wait for the old cluster's next.
    planner.set_wall_clock(Tick(0), 3_600_000);
    let mut results: [Vec<(u64, JobResult)>; 2] = Default::default();
    let mut give = |now, input| {
        let mut effects = Vec::new();
        planner.step(now, input, meta, &mut effects);
        effects
    };
    let mut effects = give(Tick(0), Input::BecameLeader);
    for number in 0..=ROUNDS {
        let now = Tick(0).after_ms(number);
        for (n, node) in NODES.into_iter().enumerate() {
            let has_copy = findings.has_copy && n == 0;
            let inputs = report(
                meta,
                node,
                number,
                has_copy,
                std::mem::take(&mut results[n]),
            );
            effects.extend(inputs.into_iter().flat_map(|input| give(now, input)));
            if (number, n) == (ROUNDS, 1) {
                let adopt = Input::Admin {
                    request: AdminChange::AdoptBucket { force: false },
                    tenant: None,
                    reply: ReplyId(0),
                };
                effects.extend(give(now, adopt));
            }
            for effect in std::mem::take(&mut effects) {
                if let Effect::Reply { answer, .. } = &effect
                    && let Answer::Orders(orders) = answer
                {
                    let answer = |order| decisions.take_order(meta, findings, node, order);
                    results[n].extend(orders.iter().filter_map(answer));
                } else if let Effect::Propose { token, command } = effect {
                    // The leader proposes its next changes only after the end of these.
                    if decisions.take_proposal(command) {
                        effects.extend(give(now, Input::Lost { token }));
                    }
                }
            }
        }
    }
    decisions
}

/// Returns a node's heartbeat and its inventory.
fn report(
    meta: &Meta,
    node: NodeId,
    number: u64,
    has_copy: bool,
    results: Vec<(u64, JobResult)>,
) -> [Input; 2] {
    let copy = (has_copy && number == 0).then_some((SEGMENT, CopyState::Closed(DIGEST)));
    let inventory = Inventory {
        copies: Vec::from_iter(copy),
        complete: true,
        bucket: Some(BucketReport {
            results,
            ..BucketReport::default()
        }),
        ..Inventory::default()
    };
    heartbeat(meta, node, number, inventory)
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

impl Decisions {
    /// Notes an order to `node`. Returns the id and the result of a job.
    fn take_order(
        &mut self,
        meta: &Meta,
        findings: Findings,
        node: NodeId,
        order: &CopyOrder,
    ) -> Option<(u64, JobResult)> {
        self.frees |= matches!(order, CopyOrder::DeleteSpare { .. });
        let CopyOrder::Bucket(job) = order else {
            return None;
        };
        let committed = meta.segment(SEGMENT).as_ref().and_then(ObjectName::of);
        let result = match job.task {
            BucketTask::Probe { .. } => JobResult::Listed {
                backups: findings.backups,
                is_public: false,
            },
            BucketTask::Put { .. } => JobResult::Put { tag: 0, bytes: 1 },
            BucketTask::Check { name, .. } if Some(name) == committed => {
                self.audits = true;
                read_object(meta, findings)
            }
            BucketTask::Check { .. } => {
                self.reader = self.reader.or(Some(node));
                SOUND
            }
            // The model takes the backups. A leader sweeps only once it has seen one recorded.
            BucketTask::PutBackup { .. } => {
                JobResult::BackupPut(meta.kept_backups().last().map(|it| (it.name, 1)))
            }
            BucketTask::CheckBackup { .. } => JobResult::BackupSound,
            BucketTask::Sweep { oldest_kept } => {
                self.oldest_kept = Some(oldest_kept);
                JobResult::Swept {
                    lacks_objects: false,
                    orphans: Default::default(),
                }
            }
            BucketTask::List => return None,
        };
        self.writes |= matches!(
            result,
            JobResult::Put { .. } | JobResult::BackupPut(_) | JobResult::Swept { .. }
        );
        Some((job.id, result))
    }

    /// Notes a proposal, and returns whether it changes copies.
    fn take_proposal(&mut self, command: Command) -> bool {
        self.adopts |= matches!(command, Command::Bucket(BucketStep::Adopt { .. }));
        if let Command::Bucket(BucketStep::Yield(_)) = command {
            self.proposal = Some(command);
        } else if let Command::ChangeCopies(changes) = command {
            for change in changes.into_iter().filter(|it| it.segment == SEGMENT) {
                if let CopyStep::SetObject(_) = change.step {
                    self.upload = Some(change);
                } else if self.proposal.is_none() {
                    self.proposal = Some(Command::ChangeCopies(vec![change]));
                }
            }
            return true;
        }
        false
    }
}
