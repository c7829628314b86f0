//! Tells which history the state belongs to, and whether it contains what a node or a router has
//! seen.
//!
//! A state that was restored from a backup goes on to reuse versions and ids. Each leader therefore
//! commits a random tag first, and a version counts only together with its tag (invariant H6).
//!
//! A lineage is the history from one bootstrap on. `metad --force-new-cluster` starts the next one.

use super::{CommandResult, Meta};
use crate::Outcome;
use seamlog_wire::SegmentId;
use seamlog_wire::identity::{ClusterId, HistoryPoint, Lineage};
use seamlog_wire::traps::{self, Trap};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use thiserror::Error;

/// The number of terms that the state remembers.
const MAX_TERMS: usize = 4096;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct History {
    /// `None` until the first term begins.
    pub cluster: Option<ClusterId>,
    pub lineage: Lineage,
    /// The first version and the tag of this lineage's latest terms, oldest first.
    pub terms: VecDeque<(u64, u64)>,
    /// The ids that earlier lineages may have given out after the snapshots that survived them.
    pub skipped_ids: Vec<Range<SegmentId>>,
    /// Other segments that are in no chain, but may hold acknowledged records.
    pub orphans: BTreeSet<SegmentId>,
    /// An operator has acknowledged the `orphans` below this id.
    pub acknowledged_below: SegmentId,
    /// The segments that lost acknowledged records, until an operator acknowledges that.
    pub shortened: BTreeMap<SegmentId, super::losses::Shortening>,
}

/// Why the state does not contain a point that a caller has seen.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum HistoryMismatch {
    #[error(
        "the caller belongs to {theirs}, and this metad to {ours}: check the caller's data_dir \
         and [[metad]] addresses, and restart a client whose cluster was replaced; if metad has \
         lost its data, use `metad --force-new-cluster`"
    )]
    Cluster { ours: ClusterId, theirs: ClusterId },
    #[error(
        "the caller knows {theirs} of this cluster, and this metad has {ours}: stop the members \
         that are left from before the last `metad --force-new-cluster`"
    )]
    Lineage { ours: Lineage, theirs: Lineage },
    /// The state belongs to a later lineage, which the caller must adopt.
    #[error("the cluster was bootstrapped again, as {}: register again", .0.lineage)]
    BootstrappedAgain(HistoryPoint),
    /// The state has not reached the caller's version, or has had no term yet. On a member that
    /// only lags, the mismatch ends by itself.
    #[error(
        "the caller has seen version {theirs} of the metadata, and this metad has only {ours}: \
         if it was restored from a backup, bring back the newer data or use \
         `metad --force-new-cluster`"
    )]
    Behind { ours: u64, theirs: u64 },
    #[error(
        "the caller has seen another version {version} of the metadata, so metad was restored \
         from a backup: bring back the newer data or use \
         `metad --force-new-cluster`"
    )]
    Diverged { version: u64 },
}

impl Meta {
    /// Returns the present moment of the history. `None` until the first term begins.
    pub fn history_point(&self) -> Option<HistoryPoint> {
        Some(HistoryPoint {
            cluster: self.history.cluster?,
            lineage: self.history.lineage,
            term_tag: self.history.terms.back()?.1,
            version: self.version,
        })
    }

    /// Checks that this state has passed through `seen`. Accepts any point of this lineage from
    /// before all remembered terms.
    pub fn check_history(&self, seen: &HistoryPoint) -> Result<(), HistoryMismatch> {
        if traps::active(Trap::AnyHistoryAccepted) {
            return Ok(());
        }
        let ours = self.version;
        let theirs = seen.version;
        let behind = HistoryMismatch::Behind { ours, theirs };
        let now = self.history_point().ok_or(behind.clone())?;
        if now.cluster != seen.cluster {
            let ours = now.cluster;
            let theirs = seen.cluster;
            return Err(HistoryMismatch::Cluster { ours, theirs });
        }
        if now.succeeds(seen) {
            return Err(HistoryMismatch::BootstrappedAgain(now));
        }
        if now.lineage != seen.lineage {
            let ours = now.lineage;
            let theirs = seen.lineage;
            return Err(HistoryMismatch::Lineage { ours, theirs });
        }
        if ours < theirs {
            return Err(behind);
        }
        let term = self
            .history
            .terms
            .iter()
            .rfind(|(first, _)| *first <= theirs);
        if term.is_some_and(|(_, tag)| *tag != seen.term_tag) {
            return Err(HistoryMismatch::Diverged { version: theirs });
        }
        Ok(())
    }

    /// Records the tag of a new term, unless it is the latest already, and forgets the terms beyond
    /// [`MAX_TERMS`]. The very first tag becomes the cluster's id.
    pub(super) fn begin_term(&mut self, tag: u64) -> CommandResult {
        let History { cluster, terms, .. } = &mut self.history;
        if terms.back().is_none_or(|(_, last)| *last != tag) {
            cluster.get_or_insert(ClusterId(tag));
            terms.push_back((self.version, tag));
            terms.drain(..terms.len().saturating_sub(MAX_TERMS));
            self.changed.term = true;
        }
        Ok(Outcome::Done)
    }
}
