//! Decides what is wrong with a sealed segment, and what to do next. The input is a `Survey`: the
//! state of each of the segment's copies.
//!
//! A holder is a node that should have a copy, and a spare is a copy on another node. A holder
//! repairs its copy by fetching the records. A node is present if it works and has listed its
//! copies.

use super::ledger::{Assessment, Finding, Task};
use super::survey::{NodeCopy, Survey};
use seamlog_wire::Tick;
use seamlog_wire::copies::CopyState;
use seamlog_wire::health::CopyCondition::*;
use seamlog_wire::traps::{self, Trap};

/// A disk that is low on space keeps its copy of an offloaded segment (one that the bucket has
/// taken over) only this long. The wait lets the tails on the copy move to the bucket.
const PRESSED_SPARE_MS: u64 = 5_000;

impl Assessment {
    /// Asks for another assessment at `at`, if that is in the future.
    pub(super) fn review(&mut self, now: Tick, at: Option<Tick>) {
        let at = at.filter(|at| now < *at);
        self.review_at = self.review_at.into_iter().chain(at).min();
    }

    /// Makes `task` due from `at` on.
    pub(super) fn schedule(&mut self, now: Tick, at: Tick, task: Task) {
        self.findings
            .extend((at <= now).then_some(Finding::Due(task)));
        self.review(now, Some(at));
    }
}

impl Survey<'_> {
    /// Returns whether the digest is committed, the holders are as many as the topic asks for, and
    /// each has a confirmed copy and is neither being removed nor reserved for a stop or a wipe.
    pub(super) fn is_settled(&self) -> bool {
        self.is_vouched_for() && self.holders.len() == self.wanted
    }

    /// Returns whether `task` is due by a fresh assessment, not by the one in the ledger.
    pub(super) fn is_due(&self, task: Task) -> bool {
        self.assess().findings.contains(&Finding::Due(task))
    }

    /// Returns the segment's findings and due tasks, their urgency, and when to assess it again.
    pub(super) fn assess(&self) -> Assessment {
        // Segments with the fewest good copies are repaired first. Moves and unreadable segments
        // come last, so that they delay no repair.
        let is_urgent = self.good() < self.wanted && !self.is_unreadable();
        let mut found = Assessment {
            range: self.segment.range,
            bytes: self.segment.bytes,
            rank: if is_urgent {
                self.good() as u8
            } else {
                u8::MAX
            },
            findings: Vec::new(),
            needs_readings: false,
            review_at: None,
        };
        if !self.is_settled() || self.is_crowded() {
            self.describe(&mut found.findings);
            self.find_needed_nodes(&mut found.findings);
            self.plan_repairs(&mut found);
            match self.next_change() {
                Some(change) if change.is_drop() => {
                    self.plan_after_reading(&mut found, Task::Change)
                }
                Some(_) => found.findings.push(Finding::Due(Task::Change)),
                None => {}
            }
            found.review(self.cx.now, self.known.catch_up_deadline(self.cx, self.id));
        }
        self.plan_deletions(&mut found);
        self.plan_object(&mut found);
        found
    }

    fn describe(&self, findings: &mut Vec<Finding>) {
        let holders = || self.holders.iter();
        if self.good() < self.wanted {
            let causes = [
                (Disputed, Finding::Disputed),
                (Corrupt, Finding::Corrupt),
                (Away, Finding::Away),
            ];
            let cause = causes
                .iter()
                .find(|(condition, _)| self.count(*condition) > 0);
            findings.push(cause.map_or(Finding::Missing, |(_, cause)| *cause));
            findings.push(Finding::GoodCopies(
                (self.good() + self.count(Unknown)) as u8,
            ));
            let lacking = holders().filter(|copy| !copy.condition.is_good());
            findings.extend(lacking.map(|copy| Finding::LackingOn(copy.node)));
            findings.extend(
                holders()
                    .any(NodeCopy::keeps_failing)
                    .then_some(Finding::Failing),
            );
        } else if self.is_crowded() {
            self.describe_crowding(findings);
        } else if self.holders.len() > self.wanted || holders().any(|copy| copy.standing.leaving) {
            findings.push(Finding::Moving);
        }
        findings.extend(self.is_unreadable().then_some(Finding::Unreadable));
        findings.extend(self.is_blocked().then_some(Finding::Blocked));
        let placed = holders().filter(|copy| self.keeps_copy(copy)).count();
        findings.extend((placed..self.wanted).map(|_| Finding::Unplaced));
    }

    /// Returns whether the holder is present and should have its copy. A leaving one should only
    /// while no other node can take over.
    pub(super) fn keeps_copy(&self, copy: &NodeCopy<'_>) -> bool {
        copy.standing.is_present() && (!copy.standing.leaving || self.is_blocked())
    }

    fn plan_repairs(&self, found: &mut Assessment) {
        // A repair should not start from unfinished replicas when a closed copy is moments away.
        let too_early = self.count(Confirmed) == 0 && self.count(CatchingUp) > 0;
        // A copy of one disputed copy would outvote the other, which may be the right one.
        let disputed = self.count(Disputed) > 0;
        for copy in self.holders.iter().filter(|copy| self.keeps_copy(copy)) {
            if !matches!(copy.condition, Missing | Corrupt) {
                continue;
            }
            // A repair from a lost object only searches for holes, so nobody should wait for it.
            if !self.needs_bucket() {
                found.findings.push(Finding::ToRepair(copy.node));
            } else if !self.is_unreadable() {
                let download = [Finding::ToRepair(copy.node), Finding::ToDownload(copy.node)];
                found.findings.extend(download);
            }
            if disputed || copy.keeps_failing() || self.is_unreadable() {
                found.findings.push(Finding::Hopeless(copy.node));
            }
            found.review(self.cx.now, self.patience_ends_at(copy));
            // Only a committed digest may condemn a closed copy.
            let outvoted =
                matches!(copy.state, CopyState::Closed(_)) && self.segment.digest.is_none();
            if !too_early && !disputed && !outvoted {
                let at = copy
                    .failure
                    .map_or(Tick(0), |failure| failure.retry_at(self.segment));
                let task = if self.needs_bucket() {
                    Task::Download
                } else {
                    Task::Repair
                };
                found.schedule(self.cx.now, at, task(copy.node));
            }
        }
    }

    /// Schedules the deletion of spares, while the holders have all copies (invariant H2), or the
    /// segment is offloaded.
    fn plan_deletions(&self, found: &mut Assessment) {
        if !self.is_vouched_for() && !traps::active(Trap::SpareDeletedBlindly) {
            return;
        }
        for spare in self.spares.iter().filter(|spare| {
            spare.standing.is_present() && self.spreading_spare() != Some(spare.node)
        }) {
            // After an accepted loss, any other copy may have records that the holders lack.
            let has_loss = !self.segment.holes.is_empty() || self.segment.last_records_given_up();
            if spare.condition == Confirmed || !has_loss {
                let since = self.known.spares[&(self.id, spare.node)];
                let mut wait_ms = self.cx.timing.repair.spare_ms;
                if self.wanted == 0 && spare.standing.lacks_room {
                    wait_ms = wait_ms.min(PRESSED_SPARE_MS);
                }
                let at = since.after_ms(wait_ms);
                found.review(self.cx.now, Some(at));
                if at <= self.cx.now && self.wanted == 0 {
                    self.plan_freeing(found, Task::DeleteSpare(spare.node));
                } else if at <= self.cx.now {
                    self.plan_after_reading(found, Task::DeleteSpare(spare.node));
                }
            }
        }
    }
}
