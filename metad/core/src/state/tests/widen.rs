//! Turns the state of a few ranges into that of many, which would take hours to simulate.

use crate::Meta;
use crate::state::recent_rolls::RecentRolls;
use crate::state::roll::CLUSTER_ROLL_RECORDS;
use seamlog_wire::meta::SegmentState;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::{RangeId, SegmentId, TopicId};

/// Returns a state that has the only topic of `meta` this many `times`. Each copy has ids of its
/// own with the same gaps, so its pages are as sparse. No segment may be off its chain.
pub fn widen(mut meta: Meta, times: u64) -> Meta {
    let old = meta.clone();
    let (topic, record) = old.live_topics().next().unwrap();
    for copy in 1..times {
        let new_topic = TopicId(topic.0 + copy);
        let range = |id: RangeId| RangeId(id.0 + copy * (old.next_range - 1));
        let segment = |id: SegmentId| SegmentId(id.0 + copy * old.next_segment);
        let mut record = record.clone();
        record.name += &format!("-{copy}");
        record.ranges.iter_mut().for_each(|id| *id = range(*id));
        meta.names.insert(record.name.clone(), new_topic);
        meta.topics.insert(new_topic, record);
        for (id, record) in &old.ranges {
            let mut record = record.clone();
            record.topic = new_topic;
            let ends = [&mut record.first, &mut record.head];
            for id in ends
                .into_iter()
                .chain([&mut record.last_filled, &mut record.last_uploaded])
            {
                *id = id.map(segment);
            }
            meta.ranges.insert(range(*id), record);
        }
        for (id, record) in old.segments.iter() {
            let (id, mut record) = (segment(*id), record.clone());
            (record.topic, record.range) = (new_topic, range(record.range));
            record.prior = record.prior.map(segment);
            record.merged_next = record.merged_next.map(segment);
            if let SegmentState::Sealed { next, .. } = &mut record.state {
                *next = segment(*next);
            }
            if let Some(stored) = &mut record.object {
                stored.object.tag = SplitMix64(id.0).next_u64();
            }
            let is_head = record.state.is_unsealed();
            meta.counters.made += u64::from(!record.is_output);
            meta.counters.used += u64::from(!record.is_output);
            meta.holdings.add(&record);
            meta.segments.insert(id, record);
            if is_head {
                meta.update_loads(id, |count| *count += 1);
            }
        }
    }
    meta.next_topic += times - 1;
    meta.next_range += (times - 1) * (old.next_range - 1);
    meta.next_segment *= times;
    let kept_rolls = CLUSTER_ROLL_RECORDS / meta.ranges.len();
    for record in meta.ranges.values_mut() {
        let mut history = RecentRolls::default();
        (record.history.iter()).for_each(|roll| history.push(*roll, kept_rolls));
        record.history = history;
    }
    meta.assert_invariants();
    meta
}
