//! Creates this node's tracing spans from the core's inputs and effects: for rolls, their steps,
//! and sampled appends.
//!
//! A roll's trace starts here, at the soft mark, and travels to metad in the report. Its root span
//! ends when metad has sealed the segment.

use seamlog_transport::clock::Clock;
use seamlog_transport::telemetry::{self, OpenSpan};
use seamlog_wire::meta::{MetaItem, SegmentState, SegmentView};
use seamlog_wire::msg::{FromSegd, Peer};
use seamlog_wire::report::Report;
use seamlog_wire::{Offset, RangeId, SegmentId, Tick, TopicId, TraceContext};
use segd_core::io::{Effect, Input, Step, StreamId};
use std::collections::BTreeMap;

/// The most open spans of each kind. Beyond it, the span with the lowest key ends.
const MAX_OPEN: usize = 4096;

/// The spans that have started and not yet ended.
pub struct NodeTraces {
    /// Converts the ticks of the core's steps into instants.
    clock: Clock,
    /// The root spans of the rolls that this node announced, by old segment.
    rolls: BTreeMap<SegmentId, OpenSpan>,
    /// The topics that the root spans name. It stays empty without a collector.
    topics: BTreeMap<TopicId, (String, Vec<RangeId>)>,
    has_collector: bool,
    /// Sampled appends that await their reply, by stream and sequence number on the stream.
    appends: BTreeMap<(StreamId, u64), OpenSpan>,
    /// Sampled records that this node is storing as a follower, by segment and end offset.
    copies: BTreeMap<(SegmentId, Offset), OpenSpan>,
}

impl NodeTraces {
    pub fn new(clock: Clock) -> Self {
        NodeTraces {
            clock,
            rolls: BTreeMap::new(),
            topics: BTreeMap::new(),
            has_collector: telemetry::has_collector(),
            appends: BTreeMap::new(),
            copies: BTreeMap::new(),
        }
    }

    /// Starts or ends spans for an input. A sampled input's context is replaced with that of its
    /// new span.
    pub fn on_input(&mut self, input: &mut Input) {
        match input {
            Input::Append {
                stream,
                seq,
                trace: Some(trace),
                ..
            } => {
                start_child(&mut self.appends, (*stream, *seq), "segd.append", trace);
            }
            Input::Peer {
                segment,
                msg: Peer::Replicate {
                    seal: None, next, ..
                },
                trace: Some(trace),
                ..
            } => {
                start_child(&mut self.copies, (*segment, *next), "segd.copy", trace);
            }
            Input::Meta(update) => update.items.iter().for_each(|item| self.on_item(item)),
            Input::StreamClosed { stream } => self.appends.retain(|(of, _), _| of != stream),
            _ => {}
        }
    }

    fn on_item(&mut self, item: &MetaItem) {
        match item {
            MetaItem::Topic(topic) if topic.deleted => drop(self.topics.remove(&topic.id)),
            MetaItem::Topic(topic) if self.has_collector => {
                let named = (topic.name.clone(), topic.ranges.clone());
                self.topics.insert(topic.id, named);
            }
            MetaItem::Segment(view) => self.end_roll_if_recorded(view),
            _ => {}
        }
    }

    fn end_roll_if_recorded(&mut self, SegmentView { spec, state, .. }: &SegmentView) {
        let ended = matches!(state, SegmentState::Sealed { .. }) || state.is_abandoned();
        if ended && let Some(mut span) = self.rolls.remove(&spec.id) {
            if let Some((topic, ranges)) = self.topics.get(&spec.topic)
                && let Some(index) = ranges.iter().position(|it| *it == spec.range)
            {
                span.name_range(topic, index as u32);
            }
            span.end();
        }
    }

    /// Ends or records spans for an effect. Puts the roll's context into a soft-mark report that
    /// has none, and starts the roll's root span the first time.
    pub fn on_effect(&mut self, effect: &mut Effect) {
        match effect {
            Effect::Report {
                report: Report::SoftMark { segment, trace, .. },
                trace: carried,
                ..
            } => {
                if trace.is_none() {
                    *trace = self.announced(*segment);
                }
                *carried = *trace;
            }
            Effect::Reply {
                stream,
                reply: FromSegd::AppendAck { seq, .. } | FromSegd::AppendError { seq, .. },
                ..
            } => end(&mut self.appends, &(*stream, *seq)),
            Effect::CloseStream { stream } => self.appends.retain(|(of, _), _| of != stream),
            Effect::Send {
                segment,
                msg: Peer::Stored { durable_end, .. },
                ..
            } if !self.copies.is_empty() => {
                let keys = (*segment, Offset(0))..=(*segment, *durable_end);
                let stored: Vec<_> = self.copies.range(keys).map(|(key, _)| *key).collect();
                stored.iter().for_each(|key| end(&mut self.copies, key));
            }
            Effect::Step(step) => self.record(step),
            _ => {}
        }
    }

    /// Returns the context of the roll out of `segment`, starting its root span on the first call.
    fn announced(&mut self, segment: SegmentId) -> Option<TraceContext> {
        if let Some(span) = self.rolls.get(&segment) {
            return Some(span.context());
        }
        let mut span = OpenSpan::root("roll", std::time::Instant::now())?;
        span.attribute("segment", segment);
        let context = span.context();
        put(&mut self.rolls, segment, span);
        Some(context)
    }

    fn record(&self, step: &Step) {
        let at = |tick: Tick| self.clock.instant(tick).into_std();
        if let Some(mut span) = OpenSpan::child(step.name, &step.trace, at(step.from)) {
            span.attribute("segment", step.segment);
            span.end_at(at(step.to));
        }
    }
}

/// If `trace` is sampled, starts a child span under `key` and makes `trace` refer to the child.
fn start_child<K: Ord>(
    open: &mut BTreeMap<K, OpenSpan>,
    key: K,
    name: &'static str,
    trace: &mut TraceContext,
) {
    if let Some(span) = OpenSpan::child(name, trace, std::time::Instant::now()) {
        *trace = span.context();
        put(open, key, span);
    }
}

fn put<K: Ord>(open: &mut BTreeMap<K, OpenSpan>, key: K, span: OpenSpan) {
    open.insert(key, span);
    if open.len() > MAX_OPEN {
        open.pop_first();
    }
}

fn end<K: Ord>(open: &mut BTreeMap<K, OpenSpan>, key: &K) {
    if let Some(span) = open.remove(key) {
        span.end();
    }
}
