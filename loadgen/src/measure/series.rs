//! Reduces append latencies to time buckets for the report's pictures. Each bucket keeps its
//! maximum, so no stall is hidden.

use crate::measure::sample::Block;
use crate::measure::stats;
use crate::report::roll::{CloseUp, Series};

const BUCKET_MS: u64 = 40;
/// The close-up's times are relative to the due time of the first record in the new segment.
const CLOSE_UP_FROM_MS: i64 = -150;
const CLOSE_UP_TO_MS: i64 = 450;
const CLOSE_UP_BIN_MS: i64 = 5;

/// Converts microseconds to milliseconds.
pub fn ms(us: u64) -> f64 {
    us as f64 / 1_000.0
}

/// Converts a time on the run's clock to an axis on which the measured spans of `blocks` lie end to
/// end. Returns `None` for a time outside all spans.
pub fn measured_time_us(blocks: &[Block], at_us: u64) -> Option<u64> {
    let index = blocks.iter().position(|block| block.span.contains(at_us))?;
    Some(measured_len_us(&blocks[..index]) + at_us - blocks[index].span.start_us)
}

/// Returns the total length of the measured spans.
pub fn measured_len_us(blocks: &[Block]) -> u64 {
    blocks.iter().map(|block| block.span.len_us()).sum()
}

/// Computes the series of one mode. `rolls_us` has the due time of each new segment's first record.
pub fn series(blocks: &[Block], rolls_us: &[u64]) -> Series {
    let bucket_us = BUCKET_MS * 1_000;
    let on_axis = |at_us: &u64| measured_time_us(blocks, *at_us);
    let mut buckets = vec![Vec::new(); measured_len_us(blocks).div_ceil(bucket_us) as usize];
    for sample in blocks.iter().flat_map(|block| &block.appends) {
        if let Some(at_us) = on_axis(&sample.due_us) {
            buckets[(at_us / bucket_us) as usize].push(sample.latency_us());
        }
    }
    let block_ends = (1..=blocks.len()).map(|count| measured_len_us(&blocks[..count]));
    Series {
        bucket_ms: BUCKET_MS,
        append_max_us: quantiles(&buckets, 1.0),
        append_p50_us: quantiles(&buckets, 0.5),
        roll_at_ms: rolls_us.iter().filter_map(on_axis).map(ms).collect(),
        block_at_ms: block_ends.map(ms).collect(),
        close_up: close_up(blocks, rolls_us),
    }
}

fn close_up(blocks: &[Block], rolls_us: &[u64]) -> CloseUp {
    let count = (CLOSE_UP_TO_MS - CLOSE_UP_FROM_MS) / CLOSE_UP_BIN_MS;
    let mut bins = vec![Vec::new(); count as usize];
    for sample in blocks.iter().flat_map(|block| &block.appends) {
        for roll_us in rolls_us {
            let since_us = sample.due_us as i64 - *roll_us as i64 - CLOSE_UP_FROM_MS * 1_000;
            let bin = since_us.div_euclid(CLOSE_UP_BIN_MS * 1_000);
            if (0..count).contains(&bin) {
                bins[bin as usize].push(sample.latency_us());
            }
        }
    }
    CloseUp {
        from_ms: CLOSE_UP_FROM_MS,
        bin_ms: CLOSE_UP_BIN_MS,
        p50_us: quantiles(&bins, 0.5),
        p90_us: quantiles(&bins, 0.9),
        max_us: quantiles(&bins, 1.0),
    }
}

/// Returns the quantile `q` of each bucket, and 0 for an empty bucket.
fn quantiles(buckets: &[Vec<u64>], q: f64) -> Vec<u64> {
    let sorted = buckets.iter().cloned().map(stats::sorted);
    sorted.map(|all| stats::nearest_rank(&all, q)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::{sample::Sample, window::Window};

    fn block(start_us: u64, end_us: u64) -> Block {
        Block {
            span: Window::new(start_us, end_us),
            ..Block::default()
        }
    }

    #[test]
    fn blocks_end_to_end() {
        let blocks = [block(1_000_000, 1_200_000), block(5_000_000, 5_100_000)];
        assert_eq!(measured_time_us(&blocks, 1_050_000), Some(50_000));
        assert_eq!(measured_time_us(&blocks, 5_010_000), Some(210_000));
        assert_eq!(measured_time_us(&blocks, 3_000_000), None);
    }

    #[test]
    fn a_stall_shows_in_its_bucket() {
        let mut block = block(0, 1_000_000);
        block.appends.extend((0..500).map(|offset| Sample {
            due_us: offset * 2_000,
            done_us: offset * 2_000 + if offset == 250 { 80_000 } else { 1_000 },
            offset,
        }));
        let series = series(&[block], &[500_000]);
        assert_eq!(series.append_max_us.len(), 25);
        assert_eq!(series.append_max_us[12], 80_000);
        assert_eq!(series.append_max_us[11], 1_000);
        assert_eq!(series.roll_at_ms, [500.0]);
        let zero = (-CLOSE_UP_FROM_MS / CLOSE_UP_BIN_MS) as usize;
        assert_eq!(series.close_up.max_us[zero], 80_000);
        assert_eq!(series.close_up.max_us[zero - 1], 1_000);
    }
}
