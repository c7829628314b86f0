//! The time index of one file: the largest timestamp in each stretch of its batches (ADR 85).

use seamlog_wire::Offset;
use seamlog_wire::batch::{BatchHeader, EntryKind};
use seamlog_wire::msg::TimeHint;
use std::ops::Range;

/// The least size of a stretch in a small file.
const STRETCH_BYTES: u64 = 32 << 10;
/// Beyond this many stretches, neighbors are merged in pairs.
const MAX_STRETCHES: usize = 8192;

/// The first offset and the largest timestamp of each stretch, by ascending offset.
pub type Stretches = Vec<(Offset, i64)>;

#[derive(Clone, Debug, Default)]
pub struct TimeIndex {
    pub stretches: Stretches,
    /// How many more bytes fit into the last stretch.
    room_bytes: u64,
    /// How often the stretches have doubled their size.
    doublings: u32,
}

impl TimeIndex {
    /// Adds the file's next batch.
    pub fn add(&mut self, header: &BatchHeader) {
        let time_ms = match header.kind {
            EntryKind::Records => header.max_timestamp_ms,
            EntryKind::Gap | EntryKind::Empty | EntryKind::Marker(_) => i64::MIN,
        };
        match self.stretches.last_mut() {
            Some((_, largest_ms)) if self.room_bytes > 0 => *largest_ms = time_ms.max(*largest_ms),
            Some(_) | None => {
                self.shrink_to(MAX_STRETCHES - 1);
                self.stretches.push((header.base_offset, time_ms));
                self.room_bytes = STRETCH_BYTES << self.doublings;
            }
        }
        self.room_bytes = self.room_bytes.saturating_sub(header.length.into());
    }

    /// Joins neighbors until at most `count` stretches are left, which must be at least 1.
    pub fn shrink_to(&mut self, count: usize) {
        while self.stretches.len() > count {
            let join = |pair: &[(Offset, i64)]| (pair[0].0, pair[0].1.max(pair[pair.len() - 1].1));
            self.stretches = self.stretches.chunks(2).map(join).collect();
            self.doublings += 1;
        }
    }
}

/// Looks `target_ms` up among `offsets`. The last of the `stretches` reaches to their end.
pub fn look_up(stretches: &[(Offset, i64)], offsets: &Range<Offset>, target_ms: i64) -> TimeHint {
    let mut hint = TimeHint {
        stretch: None,
        largest_ms: i64::MIN,
    };
    let ends = stretches.iter().skip(1).map(|(start, _)| *start);
    for (&(start, largest_ms), end) in stretches.iter().zip(ends.chain([offsets.end])) {
        let common = start.max(offsets.start)..end.min(offsets.end);
        if !common.is_empty() {
            hint.largest_ms = hint.largest_ms.max(largest_ms);
            if largest_ms >= target_ms {
                hint.stretch.get_or_insert(common);
            }
        }
    }
    hint
}

#[test]
fn a_hint_holds_the_first_match_also_after_stretches_have_joined() -> anyhow::Result<()> {
    let mut batch = seamlog_wire::batch::BatchBuilder::default();
    batch.push(0, None, None, &[])?;
    let mut header = BatchHeader::parse(&batch.build()?)?;
    let mut index = TimeIndex::default();
    let times = Vec::from_iter((0..40_000).map(|at| at + at * 7_919 % 5_000));
    for (at, time_ms) in (0..).zip(&times) {
        (header.base_offset, header.max_timestamp_ms, header.length) =
            (Offset(at), *time_ms, 20_000);
        index.add(&header);
    }
    assert!(index.stretches.len() <= MAX_STRETCHES);
    for target_ms in (0..50_000).step_by(997) {
        let hint = look_up(&index.stretches, &(Offset(0)..Offset(40_000)), target_ms);
        assert_eq!(Some(&hint.largest_ms), times.iter().max());
        let first = times.iter().position(|time_ms| *time_ms >= target_ms);
        assert_eq!(hint.stretch.is_some(), first.is_some());
        if let Some((stretch, first)) = hint.stretch.zip(first) {
            assert!(stretch.contains(&Offset(first as u64)));
            assert!(stretch.start.until(stretch.end) <= 8);
        }
    }
    Ok(())
}
