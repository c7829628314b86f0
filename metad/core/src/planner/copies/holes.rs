//! Lists the sealed records that no live node can read, and gives them up if an operator consents.
//!
//! The list comes from the holders' failed repairs, each of which has asked every source. The
//! consent carries a hash of the list, so it never covers an offset that the operator has not seen.
//!
//! A holder is a node that should have a copy. In a repair, it fetches the records from the nodes
//! that have some, its sources. A hole is a run of offsets that none of them can read.

use super::Copies;
use super::survey::Survey;
use crate::planner::requests::{find_heads, invalid, unavailable};
use crate::planner::{Context, Nodes};
use crate::{AcceptedHoles, Command, SegmentHoles};
use seamlog_wire::batch::{self, BatchHeader};
use seamlog_wire::copies::{Digest, MAX_HOLES};
use seamlog_wire::loss::{LossConsent, SealedLoss, SegmentLoss};
use seamlog_wire::mix::Fnv;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, Offset, WireError};
use std::collections::BTreeSet;
use std::ops::Range;

impl Copies {
    /// Answers [`crate::Planner::sealed_loss`].
    pub fn sealed_loss(
        &self,
        cx: Context<'_>,
        topic: &str,
        index: u32,
    ) -> Result<SealedLoss, WireError> {
        Ok(self.find_holes(cx, topic, index)?.0)
    }

    /// Returns the command that gives up what [`Self::sealed_loss`] lists now, and fails where
    /// that fails. Asks for a retry while a node that has not failed has not listed its copies.
    ///
    /// Refuses an internal topic, an empty list, a `consent` with the code of another list, and one
    /// that omits an absent node which may have the records. Also refuses if no node can take the
    /// new copies.
    pub fn accept_sealed_loss(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        topic: &str,
        index: u32,
        consent: &LossConsent,
    ) -> Result<Command, WireError> {
        // A node that returns counts as absent until its list is complete.
        if let Some(name) = self.unknown_nodes(cx, nodes).first() {
            return Err(unavailable(format!(
                "{name} has not listed its copies, and may have the records: try again, or stop it"
            )));
        }
        let (mut loss, segments) = self.find_holes(cx, topic, index)?;
        loss.absent
            .retain(|name| !consent.also_absent.contains(name));
        let why = if topic == seamlog_wire::txn::LOG_TOPIC {
            "the log of transactions cannot have holes; use `seam topic delete seam.txn`".to_owned()
        } else if seamlog_wire::topic::is_internal(topic) {
            // Members that have read the lost entries would disagree with those that skip them.
            "a group's log cannot have holes; use `seam group delete --force`".to_owned()
        } else if segments.is_empty() || loss.code != consent.code {
            "the unreadable records are not those of this confirmation; list them again".to_owned()
        } else if !loss.absent.is_empty() && !traps::active(Trap::AbsentGivenUp) {
            let names = loss.absent.join(",");
            format!("absent nodes may have these records; start them, or add --also-absent {names}")
        } else if segments.iter().any(|segment| segment.holders.is_empty()) {
            "no node can take the new copies; start or add one".to_owned()
        } else {
            let nodes = cx
                .meta
                .nodes
                .keys()
                .map(|&id| (id, cx.meta.live_incarnation(id)))
                .collect();
            return Ok(Command::AcceptHoles(AcceptedHoles { segments, nodes }));
        };
        Err(invalid(format!("nothing was given up: {why}")))
    }

    /// Returns the list for the operator, and the change to each of its segments.
    fn find_holes(
        &self,
        cx: Context<'_>,
        topic: &str,
        index: u32,
    ) -> Result<(SealedLoss, Vec<SegmentHoles>), WireError> {
        let range = cx
            .meta
            .record(find_heads(cx.meta, topic, Some(index))?[0])
            .range;
        if self.is_counting() {
            return Err(unavailable("the leader is counting copies: try again"));
        }
        let mut loss = SealedLoss::default();
        let mut changes = Vec::new();
        let mut absent = BTreeSet::new();
        let mut code = Fnv::default();
        let mut hole_count = 0;
        let lacking = self.ledger.without_good_copy(range);
        for survey in lacking.filter_map(|id| self.survey(cx, id)) {
            let Some((holes, digest)) = survey.holes() else {
                loss.searching += u64::from(survey.good() == 0 && survey.has_records());
                continue;
            };
            if hole_count >= MAX_HOLES {
                loss.unlisted += 1;
                continue;
            }
            hole_count += holes.len();
            let accepted = cx.meta.holes(survey.id);
            let new = holes.iter().filter(|hole| !accepted.contains(hole));
            let new: Vec<_> = new.cloned().collect();
            for number in new
                .iter()
                .flat_map(|hole| [survey.id.0, hole.start.0, hole.end.0])
            {
                code.write(&number.to_le_bytes());
            }
            loss.segments.push(SegmentLoss {
                segment: survey.id.0,
                holes: new,
            });
            absent.extend(
                survey
                    .copies()
                    .filter(|copy| !copy.standing.is_present())
                    .map(|copy| copy.node),
            );
            changes.push(SegmentHoles {
                segment: survey.id,
                holders_version: survey.segment.holders_version,
                holes,
                digest,
                holders: survey.holders_after_loss(),
            });
        }
        loss.absent = absent
            .iter()
            .filter_map(|id| Some(cx.meta.node(*id)?.name.clone()))
            .collect();
        loss.code = code.finish();
        Ok((loss, changes))
    }
}

impl Survey<'_> {
    /// Returns the holes of an unreadable segment and its digest with gap entries for them. `None`
    /// until every present holder has searched.
    fn holes(&self) -> Option<(Vec<Range<Offset>>, Digest)> {
        if !self.is_unreadable() {
            return None;
        }
        let mut reports = Vec::new();
        for copy in self.holders.iter().filter(|copy| self.keeps_copy(copy)) {
            let failure = copy.failure?;
            let report = failure.holes_in(self.segment);
            // A holder that fails for another reason, such as a full disk, is not waited for.
            if report.is_none() && failure.failing_since.is_none() {
                return None;
            }
            reports.extend(report);
        }
        // The reports differ if a holder has a partial copy from a source that has died since.
        let lost = |holes: &[Range<Offset>]| {
            holes
                .iter()
                .map(|hole| hole.start.until(hole.end))
                .fold(0, u64::saturating_add)
        };
        if let Some(best) = reports.into_iter().min_by_key(|report| lost(&report.holes)) {
            return Some((best.holes.clone(), best.patched?));
        }
        if self.has_source() {
            return None;
        }
        let all = self.segment.state.start()?..self.segment.state.decision()?.end;
        let entry = batch::gap(all.start, all.start.until(all.end)).ok()?;
        Some((
            vec![all],
            Digest::EMPTY.with(&BatchHeader::parse(&entry).ok()?),
        ))
    }

    /// Returns the present holders, or else one other node. Repairs add the rest.
    fn holders_after_loss(&self) -> Vec<NodeId> {
        let present = self
            .holders
            .iter()
            .filter(|copy| copy.standing.is_present());
        let mut holders: Vec<_> = present.map(|copy| copy.node).collect();
        if holders.is_empty() {
            holders.extend(self.possible_holders().next());
        }
        holders
    }
}
