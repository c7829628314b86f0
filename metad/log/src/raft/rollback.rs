//! Notices a member whose data folder is intact, but older than what it has confirmed (ADR 90).
//!
//! With each append, the leader names the last entry that the member has confirmed to it. A member
//! that lacks this entry may have forgotten a vote too, so its folder counts as corrupt from then
//! on (invariant H8).

use super::machine::AppliedProgress;
use super::peers::Peers;
use super::store::LogStore;
use super::types::{RaftId, Types};
use openraft::RaftMetrics;
use std::sync::atomic::Ordering;
use tonic::Request;

const KEY: &str = "seam-raft-confirmed";

/// Why such a member stops, and why it does not start with its folder.
pub const WENT_BACK: &str =
    "the log lacks entries that this member has confirmed, as after a restore of its folder";

/// What a member has confirmed to a leader.
#[derive(Clone, Copy, Debug)]
pub struct Confirmed {
    leader_term: u64,
    /// The term and the index of the last entry.
    entry: (u64, u64),
}

impl Confirmed {
    /// Returns `None` unless `metrics` are those of a leader to which `member` has confirmed an
    /// entry.
    pub fn by(member: RaftId, metrics: &RaftMetrics<Types>) -> Option<Confirmed> {
        let matched = (*metrics.replication.as_ref()?.get(&member)?)?;
        Some(Confirmed {
            leader_term: metrics.current_term,
            entry: (matched.leader_id.term, matched.index),
        })
    }

    pub fn name_in<T>(self, request: &mut Request<T>) {
        let text = format!("{} {} {}", self.leader_term, self.entry.0, self.entry.1);
        let value = text.parse().expect("digits are a valid header");
        request.metadata_mut().insert(KEY, value);
    }

    /// Reads the confirmed entry from the request's header.
    pub fn named_in<T>(request: &Request<T>) -> Option<Confirmed> {
        let mut words = request.metadata().get(KEY)?.to_str().ok()?.split(' ');
        let mut next = || words.next()?.parse().ok();
        Some(Confirmed {
            leader_term: next()?,
            entry: (next()?, next()?),
        })
    }

    /// Returns whether this member has lost the entry.
    pub fn is_lost(self, store: &LogStore, progress: &AppliedProgress) -> bool {
        let image = store.image();
        let term = image.vote.map_or(0, |vote| vote.leader_id.term);
        let last = image.last().map(|id| (id.leader_id.term, id.index));
        self.is_beyond(term, last, progress.snapshot_index.load(Ordering::Acquire))
    }

    /// Only a later leader may truncate a confirmed entry, and the member stores its term first.
    fn is_beyond(self, term: u64, last: Option<(u64, u64)>, snapshot_index: u64) -> bool {
        term <= self.leader_term && last < Some(self.entry) && snapshot_index < self.entry.1
    }
}

/// Ends this folder's part in Raft at once, records that for the next start, and stops the member.
pub fn retire_folder(peers: &std::sync::Arc<Peers>) {
    if peers.went_back.swap(true, Ordering::AcqRel) {
        return;
    }
    let peers = peers.clone();
    seamlog_work::spawn(async move {
        let why = match peers.identity.mark_as_gone_back().await {
            Ok(()) => WENT_BACK.to_owned(),
            Err(error) => format!("{WENT_BACK}, and it cannot note that ({error}): empty it"),
        };
        peers.reason_to_stop.get_or_init(|| why);
    });
}

#[cfg(test)]
#[test]
fn only_a_later_leader_or_a_snapshot_explains_a_missing_entry() {
    let confirmed = Confirmed {
        leader_term: 5,
        entry: (5, 20),
    };
    for (term, last, snapshot_index, is_lost) in [
        (5, Some((5, 20)), 0, false),
        (5, Some((5, 19)), 0, true),
        (4, Some((4, 30)), 0, true),
        (0, None, 0, true),
        (6, Some((5, 19)), 0, false),
        (5, Some((4, 3)), 20, false),
    ] {
        let found = confirmed.is_beyond(term, last, snapshot_index);
        assert_eq!(found, is_lost, "{last:?} in term {term}");
    }
}
