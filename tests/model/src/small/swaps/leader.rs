//! Asks the real planner what a new leader does for a compacted range with a bucket.
//!
//! The nodes answer only for the work that the model has done. All other puts and builds hang.

use super::Work;
use crate::small::bucket::{DIGEST, NODES, ROUNDS, heartbeat};
use metad_core::{Answer, Command, CopyStep, Effect, Input, Meta, Planner, PlannerTiming};
use seamlog_wire::bucket::{BackupListing, BucketReport, BucketTask, JobResult, ObjectName};
use seamlog_wire::compaction::{
    CompactionOrder, CompactionResult, CompactorReport, CompactorState,
};
use seamlog_wire::copies::{CopyOrder, CopyState, Inventory};
use seamlog_wire::{Machine, SegmentId, Tick};

#[derive(Default)]
pub struct Decisions {
    /// The puts that the leader has ordered, and that have not ended.
    pub puts: Vec<ObjectName>,
    /// The order to a compactor that has not begun.
    pub build: Option<CompactionOrder>,
    /// The commit of the uploads that are read back.
    pub commit: Option<Command>,
    /// The next step of the compaction.
    pub compaction: Option<Command>,
}

pub fn decide(meta: &Meta, work: &Work) -> Decisions {
    let mut timing = PlannerTiming {
        tick_ms: 1,
        ..PlannerTiming::default()
    };
    // The model moves no copy, and the proposal of a move would hold up those of uploads.
    timing.repair.rebalance_ms = 0;
    let mut planner = Planner::new(timing);
    let mut decisions = Decisions::default();
    let mut effects = Vec::new();
    let mut results: [Vec<(u64, JobResult)>; 2] = Default::default();
    planner.step(Tick(0), Input::BecameLeader, meta, &mut effects);
    for number in 0..=ROUNDS {
        let now = Tick(0).after_ms(number);
        for (node, results) in NODES.into_iter().zip(&mut results) {
            let mut inventory = Inventory {
                complete: true,
                bucket: Some(BucketReport {
                    results: std::mem::take(results),
                    ..BucketReport::default()
                }),
                ..Inventory::default()
            };
            if node == NODES[0] {
                inventory.copies = copies(meta, work);
                inventory.compactor = Some(compactor_report(work));
            }
            for input in heartbeat(meta, node, number, inventory) {
                planner.step(now, input, meta, &mut effects);
            }
            for effect in std::mem::take(&mut effects) {
                if let Effect::Reply { answer, .. } = &effect
                    && let Answer::Orders(orders) = answer
                {
                    let answer = |order| decisions.take_order(meta, work, order);
                    results.extend(orders.iter().filter_map(answer));
                } else if let Effect::Propose { command, .. } = effect {
                    decisions.take_proposal(command);
                }
            }
        }
    }
    decisions
}

/// Returns the first node's copies: all sealed segments, but the outputs only once they are built.
fn copies(meta: &Meta, work: &Work) -> Vec<(SegmentId, CopyState)> {
    let ids = (1..meta.next_segment().0).map(SegmentId);
    let is_closed = |id: &SegmentId| meta.digest(*id).is_some() || work.has_built(*id);
    let closed = ids.filter(is_closed);
    closed.map(|id| (id, CopyState::Closed(DIGEST))).collect()
}

fn compactor_report(work: &Work) -> CompactorReport {
    let build = work.built.as_ref().map(|order| {
        let built = CompactionResult {
            outputs: vec![(DIGEST, 1); order.outputs.len()],
            clean: work.built_end,
            has_new_tombstones: false,
            awaits_marker: false,
        };
        (order.compaction, CompactorState::Built(built))
    });
    CompactorReport {
        build,
        ..CompactorReport::default()
    }
}

impl Decisions {
    /// Notes an order. Returns the id and the result of a job that ends.
    fn take_order(
        &mut self,
        meta: &Meta,
        work: &Work,
        order: &CopyOrder,
    ) -> Option<(u64, JobResult)> {
        if let CopyOrder::Compact(build) = order {
            self.build = Some(build.clone());
        }
        let CopyOrder::Bucket(job) = order else {
            return None;
        };
        let result = match job.task {
            BucketTask::Probe { .. } => JobResult::Listed {
                backups: BackupListing {
                    own: meta.kept_backups().last().map(|it| it.name),
                    other: None,
                },
                is_public: false,
            },
            BucketTask::Put { name, .. } if work.objects.contains(&name) => JobResult::Put {
                tag: name.tag,
                bytes: 1,
            },
            BucketTask::Put { name, .. } => {
                self.puts.push(name);
                return None;
            }
            BucketTask::Check { .. } => JobResult::Sound {
                footer_at: 0,
                largest_ms: 0,
            },
            // The model takes the backups.
            BucketTask::PutBackup { .. } => JobResult::BackupPut(None),
            BucketTask::CheckBackup { .. }
            | BucketTask::CollectGarbage { .. }
            | BucketTask::List => {
                return None;
            }
        };
        Some((job.id, result))
    }

    fn take_proposal(&mut self, command: Command) {
        if let Command::Compact { .. } = command {
            self.compaction = Some(command);
        } else if let Command::ChangeCopies(changes) = &command
            && (changes.iter()).any(|it| matches!(it.step, CopyStep::SetObject(_)))
        {
            self.commit = Some(command);
        }
    }
}
