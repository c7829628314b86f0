//! Decides how long a fetch waits.
//!
//! Kafka reads committed records from its own disk, so even a fetch that may not wait gets them. A
//! router reads them from a node, and gives that a little time beyond the client's limit.

use super::{Cursor, Fetch, Fetcher, Partition};
use kafka_protocol::ResponseError;
use seamlog_wire::Tick;

/// How long a fetch with records waits for its other partitions, if it is not incremental or opens
/// cursors.
const OTHERS_US: u64 = 100_000;
/// The least time for which a fetch without any records waits for those that are committed.
pub(super) const READING_US: u64 = 500_000;
/// Long waits that find nothing end on a multiple of this, so that one wake-up of the router
/// answers many idle consumers.
const IDLE_STEP_US: u64 = 25_000;

impl<C: Cursor> Fetcher<C> {
    /// Returns when the shell must answer `fetch`, unless a cursor has news before.
    pub fn due(&mut self, fetch: &Fetch) -> Tick {
        let (mut count, mut bytes) = (0, 0);
        let (mut is_urgent, mut is_behind, mut is_newly_behind) = (false, false, false);
        for partition in self.partitions.values_mut() {
            let Some((wanted, progress)) = partition.look() else {
                continue;
            };
            count += 1;
            match progress {
                Ok(progress) => {
                    bytes += progress.bytes;
                    is_urgent |= progress.is_full;
                    let lacks_records = progress.bytes == 0 && partition.may_owe_records(wanted);
                    if lacks_records || progress.end.is_none() {
                        is_behind = true;
                        // A partition whose node is away holds up the others only once.
                        is_newly_behind |= !partition.was_late;
                    }
                }
                // Some clients repeat a fetch without a pause, and this error tends to last.
                Err(ResponseError::KafkaStorageError) => {}
                Err(_) => is_urgent = true,
            }
        }
        let is_ready = is_urgent || count == 0 || bytes >= fetch.min_bytes;
        let asked_us = if is_ready { 0 } else { fetch.max_wait_us };
        let awaits_others = fetch.opened || (!fetch.is_incremental && bytes < fetch.max_bytes);
        let needed_us = if is_behind && bytes == 0 && !is_urgent {
            READING_US.max(fetch.max_wait_us)
        } else if is_newly_behind && awaits_others {
            OTHERS_US
        } else {
            0
        };
        let due = fetch.since.after_us(asked_us.max(needed_us));
        if bytes == 0 && asked_us >= 10 * IDLE_STEP_US {
            return Tick(due.0.next_multiple_of(IDLE_STEP_US));
        }
        due
    }

    /// Returns how many bytes of records are ready for the answer to `fetch`.
    pub fn ready_bytes(&mut self, fetch: &Fetch) -> usize {
        let looks = self.partitions.values_mut().filter_map(Partition::look);
        let ready = looks.map(|(_, progress)| progress.map_or(0, |it| it.bytes));
        ready.sum::<usize>().min(fetch.max_bytes)
    }
}
