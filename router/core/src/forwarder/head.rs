//! Finds the range's head, and keeps upstreams (append streams) open to the primaries of the head
//! and of its ready candidates.

use super::stream::{Upstream, UpstreamState};
use super::{Context, Effect, RangeForwarder};
use crate::chain::Chains;
use seamlog_wire::{Certainty, SegmentId};

/// The most `Moved` messages that are followed beyond metad's head. A longer chain is a loop.
const MAX_UNRECORDED_MOVES: usize = 64;

/// What to do with an upstream after the metadata or the head changed.
enum StreamVerdict {
    Keep,
    /// Wait for the outstanding answers, for `moved_patience_us` at most.
    Drain,
    /// Close the stream and retry its batches. `Definite` means that none of them is in the log.
    End(Certainty),
}

impl RangeForwarder {
    /// Updates the head, ends obsolete upstreams and retries their batches, and opens missing ones.
    /// If the topic is deleted, it opens none and fails the queued batches.
    pub(super) fn follow_head(&mut self, cx: &mut Context<'_>) {
        let chains = cx.chains;
        self.prune_moves(chains);
        self.reopen_at = None;
        let head = self.find_head(chains);
        self.set_head(cx, head);
        let candidates = chains.candidates(self.range, self.head);
        let needed: Vec<SegmentId> = self.head.into_iter().chain(candidates).collect();
        self.review_streams(cx, &needed);
        if chains.deleted(self.range) {
            while let Some(id) = self.inflight.first_queued() {
                self.fail_batch(cx, id, chains.topic_deleted(self.range));
            }
        } else {
            needed.into_iter().for_each(|id| self.open_stream(cx, id));
            self.review_quorum(cx);
        }
        self.retries.retain(|id, _| {
            let is_known = chains.segment(*id).is_some() || self.head == Some(*id);
            is_known && chains.decision(*id).is_none() && !chains.unusable(*id)
        });
    }

    /// Forgets the moves that metad has recorded, and corrects those that a recovery overruled.
    fn prune_moves(&mut self, chains: &Chains) {
        self.moved_to.retain(|old, new| {
            chains.decision(*old).is_none() && !chains.discarded(*old) && !chains.unusable(*new)
        });
        for (from, to) in self.moved_to.clone() {
            // An overruled successor sends `Moved` to name the segment chosen in its place. That
            // move belongs to the predecessor of both.
            let prior = chains.segment(to).and_then(|view| view.spec.prior);
            if let Some(prior) = prior.filter(|prior| *prior != from) {
                self.moved_to.remove(&from);
                if chains.decision(prior).is_none() {
                    self.moved_to.insert(prior, to);
                }
            }
        }
    }

    /// Starts at metad's head and follows the moves that metad has not recorded yet.
    fn find_head(&mut self, chains: &Chains) -> Option<SegmentId> {
        let mut head = chains.head(self.range)?;
        for _ in 0..MAX_UNRECORDED_MOVES {
            match self.moved_to.get(&head) {
                Some(next) => head = *next,
                None => return Some(head),
            }
        }
        self.counters.anomalies += 1;
        self.moved_to.clear();
        chains.head(self.range)
    }

    fn review_streams(&mut self, cx: &mut Context<'_>, needed: &[SegmentId]) {
        for up in self.streams.keys().copied().collect::<Vec<_>>() {
            let verdict = self.verdict(cx, &self.streams[&up], needed);
            let stream = self.streams.get_mut(&up).expect("listed above");
            let segment = stream.segment;
            match verdict {
                StreamVerdict::Keep => {}
                StreamVerdict::Drain => {
                    let until = cx.now.after_us(self.settings.moved_patience_us);
                    stream.give_up_at.get_or_insert(until);
                }
                StreamVerdict::End(_) if stream.sent.is_empty() => self.close_stream(cx, up),
                StreamVerdict::End(fate) => {
                    self.break_stream(cx, up, fate);
                    cx.out.push(Effect::CloseUpstream { up, segment });
                }
            }
        }
    }

    fn verdict(&self, cx: &Context<'_>, stream: &Upstream, needed: &[SegmentId]) -> StreamVerdict {
        let chains = cx.chains;
        let segment = stream.segment;
        let drained = stream.sent.is_empty();
        if chains.never_chosen(segment) {
            return StreamVerdict::End(Certainty::Definite);
        }
        let successor = chains.decision(segment).map(|decision| decision.next);
        let sealed = successor.is_some();
        let obsolete = if let UpstreamState::Moved(next) = stream.state {
            // If another successor was chosen, a recovery has fenced the primary.
            let chosen = successor.or(self.moved_to.get(&segment).copied());
            drained || chosen.is_some_and(|chosen| chosen != next)
        } else if sealed {
            drained
        } else {
            drained && stream.usable() && !needed.contains(&segment)
        };
        let view = chains.segment(segment);
        let is_fenced = sealed && view.is_some_and(|view| view.recovery.is_some());
        if obsolete
            || is_fenced
            || chains.discarded(segment)
            || stream.give_up_at.is_some_and(|at| at <= cx.now)
            || (sealed && chains.primary_is_lost(segment))
        {
            StreamVerdict::End(Certainty::Indeterminate)
        } else if sealed || stream.state == UpstreamState::Refusing {
            StreamVerdict::Drain
        } else {
            StreamVerdict::Keep
        }
    }
}
