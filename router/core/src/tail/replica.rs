//! Chooses the replica that a tail reads, and leaves a replica that fails.

use super::{Context, Effect, RelayState, SilenceTimer, SourceReplica, TailRelay, TailStream};
use crate::chain::Chains;
use seamlog_wire::msg::TailMode;
use seamlog_wire::{Certainty, ErrorCode, NodeId, Offset, SegmentId, WireError};

/// The relay believes `OffsetOutOfRange` after this many rounds over all replicas.
const OUT_OF_RANGE_ROUNDS: u32 = 2;

/// Returns the holders that can serve `segment`, except those that pings show as silent or slow.
fn preferred(chains: &Chains, segment: SegmentId) -> Vec<NodeId> {
    let mut nodes = chains.readable_replicas(segment);
    nodes.retain(|node| !chains.avoided.contains(node) && chains.is_holder(segment, *node));
    nodes
}

impl TailRelay {
    /// Counts a broken stream. Leaves the replica if it was the current stream, and schedules a new
    /// one if it was a candidate's. Ignores other streams. `error` is the cause, if known.
    pub(super) fn on_broken(
        &mut self,
        cx: &mut Context<'_>,
        stream: TailStream,
        error: Option<WireError>,
    ) {
        if self.source().is_some_and(|source| source.stream == stream) {
            self.counters.breaks += 1;
            self.leave_replica(cx, error);
        } else {
            self.on_successor_broken(cx, stream);
        }
    }

    /// Closes the current stream and schedules a try at the next replica: at once after the first
    /// failure, and with a backoff after further ones. Keeps `error` for the tail's final failure;
    /// `None` keeps the earlier one. The next stream is live, because only the bulk connection may
    /// have failed.
    pub(super) fn leave_replica(&mut self, cx: &mut Context<'_>, error: Option<WireError>) {
        let earlier = self.failures.checked_sub(1);
        let wait_us = earlier.map_or(0, |earlier| self.settings.backoff_us(earlier));
        let segment = self.segment();
        let retry_at = Some(cx.now.after_us(wait_us));
        self.stop_reading(cx, RelayState::Searching { segment, retry_at });
        self.set_mode(cx.now, TailMode::Live);
        self.failures = self.failures.saturating_add(1);
        self.rotation = self.rotation.wrapping_add(1);
        self.unserved_since.get_or_insert(cx.now);
        self.last_error = error.or(self.last_error.take());
    }

    /// Reacts once metad shows the current segment as sealed, when any replica can serve it: leaves
    /// a dead or avoided node at once, and starts the stall timer for a live one.
    pub(super) fn notice_seal(&mut self, cx: &mut Context<'_>) {
        if let RelayState::Reading(source) = &mut self.state
            && cx.chains.decision(source.segment).is_some()
        {
            let SourceReplica { node, stream, .. } = *source;
            if !cx.chains.is_alive(node) {
                let error = WireError::retry(ErrorCode::Unavailable, format!("{node} is dead"));
                self.on_broken(cx, stream, Some(error));
            } else if cx.chains.avoided.contains(&node)
                && !source.last_resort
                && !preferred(cx.chains, source.segment).is_empty()
            {
                let error = WireError::retry(ErrorCode::Unavailable, format!("{node} is slow"));
                self.on_broken(cx, stream, Some(error));
            } else if !source.silence.is_sealed() {
                source.silence = SilenceTimer::Sealed(cx.now);
            }
        }
    }

    /// Opens a stream at the next offset if the relay has none and no backoff runs. Fails the tail
    /// if the topic is deleted, the offset is trimmed or out of range, or it has waited too long.
    pub(super) fn find_replica(&mut self, cx: &mut Context<'_>) {
        let RelayState::Searching { segment, retry_at } = self.state else {
            return;
        };
        let chains = cx.chains;
        let from = self.next_offset;
        if chains.deleted(self.range) {
            return self.fail(cx, chains.topic_deleted(self.range));
        }
        if let Some(start) = chains.earliest(self.range).filter(|start| from < *start) {
            return self.fail(cx, WireError::trimmed(from, start));
        }
        let sealed = chains
            .may_lack_copies(self.range, from)
            .map(|view| view.state.decision().is_some());
        // The holders get the full time after a recovery, during which they could not serve.
        let running = self.no_copy_at.filter(|(_, was)| Some(*was) == sealed);
        let due = running.map_or(cx.now.after_us(self.settings.no_copy_us), |(at, _)| at);
        self.no_copy_at = sealed.map(|sealed| (due, sealed));
        if cx.now >= due
            && let Some(error) = chains.no_copy(self.range, from)
        {
            return self.fail(cx, error);
        }
        if cx.now.since(*self.unserved_since.get_or_insert(cx.now)) >= self.settings.patience_us {
            return self.fail(cx, self.unserved_error(chains, segment));
        }
        if retry_at.is_some_and(|at| at > cx.now) {
            return;
        }
        // Continue in the known segment. Look the offset up in the chain instead if that segment
        // was trimmed, or if it is sealed at our offset and so holds no records for us.
        let exhausted = |id| chains.decision(id).is_some_and(|sealed| sealed.end <= from);
        let segment = segment.filter(|id| !chains.discarded(*id) && !exhausted(*id));
        let segment = segment.or_else(|| chains.locate(self.range, from));
        let nodes = segment.map_or_else(Vec::new, |id| chains.readable_replicas(id));
        if let Some(error) = &self.last_error
            && (error.code, error.certainty) == (ErrorCode::OffsetOutOfRange, Certainty::Definite)
            && self.failures / nodes.len().max(1) as u32 >= OUT_OF_RANGE_ROUNDS
        {
            return self.fail(cx, error.clone());
        }
        // Without a replica the relay waits for the next change of the metadata.
        self.state = RelayState::searching(segment);
        if let Some(segment) = segment.filter(|_| !nodes.is_empty()) {
            let node = self.choose_node(chains, segment, nodes);
            let source = self.open(cx, segment, node, Some(from));
            self.state = RelayState::Reading(source);
            self.notice_seal(cx);
        }
    }

    /// Picks one of `nodes`, which can serve `segment`.
    fn choose_node(&mut self, chains: &Chains, segment: SegmentId, nodes: Vec<NodeId>) -> NodeId {
        let (mut holders, mut others): (Vec<_>, Vec<_>) = nodes
            .into_iter()
            .partition(|id| chains.is_holder(segment, *id));
        // Once the holders have failed, every second try reads from the bucket.
        let failures = self.failures as usize;
        let is_turn_of_object =
            failures >= holders.len() && (failures - holders.len()).is_multiple_of(2);
        if holders.is_empty() || (is_turn_of_object && !others.is_empty()) {
            others.sort_by_key(|id| (chains.avoided.contains(id), !chains.is_near(*id)));
            self.object_turn += usize::from(failures > holders.len());
            // A try at the bucket must not skip a holder in the rotation.
            self.rotation = self.rotation.wrapping_sub(1);
            return others[self.object_turn % others.len()];
        }
        // An avoided node may have the only copy, so it gets its turn after the others failed.
        let better = preferred(chains, segment);
        if !better.is_empty() && failures <= better.len() {
            holders = better;
        }
        let node_at = |turn: u64| holders[(turn % holders.len() as u64) as usize];
        // A node in this zone goes first. After a failure the others follow it in turn.
        if failures == 0 {
            let mut turns = (0..holders.len() as u64).map(|it| self.rotation.wrapping_add(it));
            let near = turns.find(|turn| chains.is_near(node_at(*turn)));
            self.rotation = near.unwrap_or(self.rotation);
        }
        node_at(self.rotation)
    }

    /// Describes the segment that no replica serves, with its nodes and the last error.
    fn unserved_error(&self, chains: &Chains, segment: Option<SegmentId>) -> WireError {
        let place = match segment.or_else(|| chains.locate(self.range, self.next_offset)) {
            Some(segment) => chains.describe(segment),
            None => format!("{} has no segment for it yet", self.range),
        };
        let mut detail = format!("no replica serves offset {}: {place}", self.next_offset);
        if let Some(error) = &self.last_error {
            detail += &format!("; the last error was: {error}");
        }
        WireError::retry(ErrorCode::Unavailable, detail)
    }

    /// Tells the shell to open a stream at offset `from`, or at the segment's start with `None`.
    /// Does not make it the current stream.
    pub(super) fn open(
        &mut self,
        cx: &mut Context<'_>,
        segment: SegmentId,
        node: NodeId,
        from: Option<Offset>,
    ) -> SourceReplica {
        let stream = TailStream(self.next_stream);
        self.next_stream += 1;
        cx.out.push(Effect::Open {
            stream,
            segment,
            node,
            from,
            mode: self.mode,
        });
        SourceReplica {
            segment,
            node,
            stream,
            last_resort: cx.chains.decision(segment).is_some() && cx.chains.avoided.contains(&node),
            silence: SilenceTimer::start(cx.now, &self.settings),
        }
    }
}
