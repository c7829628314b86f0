//! Decides whether a range needs a compaction, with which inputs, and how the outputs divide them.
//!
//! A segment is dirty if it has records at or above the range's clean offset, below which each key
//! has at most one record. The newest sealed segment with records is never an input, because it
//! keeps the producer table. If a compaction needs it, a roll seals another segment in its place.
//! Ages count in the cluster's uptime, the time for which it has had a leader (invariant H14).

use super::erasure::due_erasure;
use crate::planner::Context;
use crate::state::records::SegmentRecord;
use seamlog_wire::meta::RollReason;
use seamlog_wire::topic::{TopicConfig, is_internal};
use seamlog_wire::{Offset, RangeId, SegmentId};

/// A compaction is due after this many new segments, whatever their size.
const DUE_SEGMENTS: usize = 64;
/// A compaction takes at most this many new segments.
const MAX_NEW_INPUTS: usize = 1024;
/// A compaction takes new segments until they have the size of the compacted ones, or this size if
/// that is more. This bounds the disk space that its outputs need.
const NEW_BYTES: u64 = 4 << 30;

/// What a range needs next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// The head must roll, so that a compaction can take more.
    Roll(SegmentId),
    /// A compaction must replace these segments. Unless it `compacts`, it removes only deleted
    /// records.
    Compaction {
        inputs: Vec<SegmentId>,
        compacts: bool,
    },
}

pub(super) struct Due {
    pub need: Need,
    /// An operator's request waits for this.
    pub is_requested: bool,
    /// The range has more dirty records than one compaction can take, or had at the last
    /// compaction.
    pub is_behind: bool,
}

impl Due {
    /// Returns whether the compaction is urgent: an operator waits for it, or it has a backlog.
    pub fn hurries(&self) -> bool {
        self.is_requested || self.is_behind
    }

    /// Returns whether the range must still pause after its last compaction. The pause keeps a busy
    /// range from rewriting its compacted part all the time.
    pub fn rests(&self, cx: Context<'_>, range: RangeId) -> bool {
        let state = cx.meta.compaction.of(range);
        let may_hurry = state.failures == 0 && self.hurries();
        cx.uptime_ms() < state.rests_until_ms && !may_hurry
    }
}

/// Sums up some segments at the front of a chain.
#[derive(Clone, Copy, Default)]
struct Front {
    clean_bytes: u64,
    dirty_bytes: u64,
    /// The number of segments that no compaction has made.
    new_segments: usize,
    has_offsets: bool,
    /// A compaction is due whatever the sizes are.
    is_urgent: bool,
    is_requested: bool,
    /// An output is dirty, because the key map of its compaction was full.
    has_dirty_output: bool,
}

impl Front {
    fn add(&mut self, cx: Context<'_>, id: SegmentId, segment: &SegmentRecord) {
        let state = cx.meta.compaction.of(segment.range);
        let end = segment.state.decision().map(|it| it.end);
        self.new_segments += usize::from(!segment.is_compacted());
        self.has_offsets |= segment.has_sealed_records();
        // The outputs lack a transaction's marker, and compacting them again would not find it.
        let waits = segment.is_compacted() && state.awaits_marker;
        if !segment.has_sealed_records() || end <= Some(state.clean) || waits {
            self.clean_bytes += segment.bytes;
            return;
        }
        self.dirty_bytes += segment.bytes;
        let half_lag_ms = cx.meta.config_of(segment).half_compaction_lag_ms();
        let is_old = half_lag_ms.is_some_and(|ms| age_ms(cx, segment) >= ms);
        self.is_urgent |= is_old || segment.is_compacted();
        self.has_dirty_output |= segment.is_compacted();
        self.is_requested |= if segment.is_compacted() {
            state.clean < state.requested_end
        } else {
            Some(id) <= state.requested
        };
    }

    fn is_due(&self, config: &TopicConfig) -> bool {
        let [dirty, clean] = [self.dirty_bytes, self.clean_bytes].map(u128::from);
        let least = (dirty + clean) * u128::from(config.min_dirty_percent);
        let has_enough = (dirty > 0 && dirty * 100 >= least) || self.new_segments >= DUE_SEGMENTS;
        self.has_offsets && (self.is_urgent || self.is_requested || has_enough)
    }

    /// Returns whether a compaction should take no further segment. After a dirty output it would
    /// mostly copy that segment, because the key map is likely to fill again.
    fn is_full(&self) -> bool {
        let has_enough = self.dirty_bytes >= self.clean_bytes.max(NEW_BYTES)
            || self.new_segments >= MAX_NEW_INPUTS;
        self.has_dirty_output || (self.has_offsets && self.new_segments > 0 && has_enough)
    }
}

fn age_ms(cx: Context<'_>, segment: &SegmentRecord) -> u64 {
    cx.uptime_ms().saturating_sub(segment.sealed_uptime_ms)
}

/// Returns the settings of the range's topic, if compactions may run for it.
pub(super) fn config(cx: Context<'_>, range: RangeId) -> Option<&TopicConfig> {
    let config = cx.meta.live_config(range).ok()?;
    (!is_internal(cx.meta.topic_name_of(range))).then_some(config)
}

/// Returns the settings of the range's topic, if it is compacted.
pub(super) fn compacted_config(cx: Context<'_>, range: RangeId) -> Option<&TopicConfig> {
    config(cx, range).filter(|it| it.is_compacted())
}

/// Returns the offset below which the range's tombstones have expired.
pub(super) fn horizon(cx: Context<'_>, range: RangeId, config: &TopicConfig) -> Offset {
    let state = cx.meta.compaction.of(range);
    let has_expired =
        |kept_ms| cx.uptime_ms().saturating_sub(kept_ms) >= config.tombstone_retention_ms;
    let expired = state.tombstones.iter().rfind(|(_, at)| has_expired(*at));
    expired.map_or(state.horizon, |(below, _)| *below)
}

/// Returns what the range needs, unless a compaction runs or the range rests.
pub(super) fn ready(cx: Context<'_>, range: RangeId) -> Option<Due> {
    if cx.meta.compaction.running.contains_key(&range) {
        return None;
    }
    due(cx, range).filter(|due| !due.rests(cx, range))
}

/// Returns what the range needs by its topic's settings, even while a compaction runs or it rests.
pub(super) fn due(cx: Context<'_>, range: RangeId) -> Option<Due> {
    due_compaction(cx, range).or_else(|| {
        Some(Due {
            need: due_erasure(cx, range)?,
            is_requested: false,
            is_behind: false,
        })
    })
}

fn due_compaction(cx: Context<'_>, range: RangeId) -> Option<Due> {
    let config = compacted_config(cx, range)?;
    let record = &cx.meta.ranges[&range];
    let state = cx.meta.compaction.of(range);
    let head = record.head?;
    let roll = |is_requested| Due {
        need: Need::Roll(head),
        is_requested,
        is_behind: false,
    };
    if Some(head) <= state.requested {
        return Some(roll(true));
    }
    let kept = record.last_filled?;
    let mut front = Front::default();
    let mut inputs = Vec::new();
    let mut is_full = false;
    front.is_urgent = horizon(cx, range, config) > state.horizon;
    for id in cx.meta.chain(range) {
        let segment = cx.meta.record(id);
        if age_ms(cx, segment) < config.min_compaction_lag_ms {
            // A compaction takes all outputs of the one before, or none.
            if segment.is_compacted() {
                return None;
            }
            break;
        }
        if id == kept {
            let mut all = front;
            all.add(cx, id, segment);
            // If the roll for one compaction made the next one due, the range would never rest.
            if segment.roll_reason == Some(RollReason::Retention) {
                (all.dirty_bytes, all.new_segments) = (front.dirty_bytes, front.new_segments);
            }
            // One compaction serves a request sooner than two.
            let waits = front.is_due(config) && Some(id) > state.requested;
            if segment.has_sealed_records() && all.is_due(config) && !waits {
                return Some(roll(all.is_requested));
            }
            break;
        }
        is_full |= !segment.is_compacted() && front.is_full();
        if is_full && front.is_due(config) {
            break;
        }
        front.add(cx, id, segment);
        inputs.extend((!is_full).then_some(id));
    }
    let compacts = true;
    front.is_due(config).then_some(Due {
        need: Need::Compaction { inputs, compacts },
        is_requested: front.is_requested,
        is_behind: is_full || front.has_dirty_output,
    })
}

/// Groups consecutive inputs. Each group becomes one output, and covers at least one offset.
///
/// The inputs of one output have at most a segment's size together. Only a topic with very many
/// segments gets larger outputs. Where retention applies, they were sealed within one tenth of the
/// retention age, because all records of an output count as young as its newest.
pub(super) fn divide(
    cx: Context<'_>,
    config: &TopicConfig,
    inputs: &[SegmentId],
) -> Vec<Vec<SegmentId>> {
    let total: u64 = inputs.iter().map(|id| cx.meta.record(*id).bytes).sum();
    let least_bytes = (total / 16).min(64 << 20).max(total / 1024);
    let max_bytes = config.segment_bytes.max(least_bytes);
    let has_age = config.cleanup.applies_retention() && config.retention_ms > 0;
    let tenth_ms = has_age.then(|| (config.retention_ms / 10).max(1));

    let (mut outputs, mut output) = (Vec::new(), Vec::new());
    let mut bytes = 0;
    let mut period = None;
    for &id in inputs {
        let segment = cx.meta.record(id);
        if segment.has_sealed_records() {
            let own = tenth_ms.map_or(0, |ms| segment.sealed_uptime_ms / ms);
            if period
                .replace(own)
                .is_some_and(|it| it != own || bytes + segment.bytes > max_bytes)
            {
                outputs.push(std::mem::take(&mut output));
                bytes = 0;
            }
            bytes += segment.bytes;
        }
        output.push(id);
    }
    outputs.push(output);
    outputs
}
