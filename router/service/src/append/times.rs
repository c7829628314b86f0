//! Gives the batches of a range the time of their append, if its topic asks for that (ADR 85).

use bytes::Bytes;
use seamlog_wire::Offset;
use seamlog_wire::batch::{BatchHeader, with_append_time};
use std::collections::BTreeMap;

/// How many acknowledged batches keep their time for a retry.
const REMEMBERED: usize = 256;

#[derive(Default)]
pub struct AppendTimes {
    last_ms: i64,
    /// The times of the newest acknowledged batches, by their first offset.
    acked: BTreeMap<Offset, i64>,
}

impl AppendTimes {
    /// Sets the time of `batch`. The times do not fall, even if the clock does.
    pub fn stamp(&mut self, batch: Bytes, unix_ms: u64) -> Bytes {
        self.last_ms = self.last_ms.max(unix_ms as i64);
        with_append_time(batch, self.last_ms)
    }

    /// Returns the time for the ack of `batch` at `offset`. A retry gets that of its original.
    pub fn of_ack(&mut self, batch: &BatchHeader, offset: Offset) -> Option<i64> {
        let own_ms = batch.has_append_time.then_some(batch.max_timestamp_ms)?;
        let time_ms = *self.acked.entry(offset).or_insert(own_ms);
        if self.acked.len() > REMEMBERED {
            self.acked.pop_first();
        }
        Some(time_ms)
    }
}
