//! Decides what the fetches of one connection read, how long they wait, and what they answer
//! (ADR 60, ADR 85). The shell reads the records, and shows them here through [`Cursor`]s.
//!
//! For each fetch the shell calls [`Fetcher::begin`], then [`Fetcher::due`] whenever a cursor has
//! news, and [`Fetcher::answer`] once that time has come.

mod answer;
mod session;
#[cfg(test)]
mod tests;
mod wait;

pub use answer::{Answer, Delay};

use crate::steering::Elsewhere;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{FetchRequest, TopicName};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::txn::Isolation;
use seamlog_wire::{Offset, Tick};
use session::FetchSession;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The most bytes of records in one answer, unless its first batch is larger.
const MAX_ANSWER_BYTES: usize = 16 << 20;
/// The longest wait of a fetch. It needs a limit, because a client with pipelined requests can
/// disconnect without the shell noticing.
const MAX_WAIT_MS: i32 = 600_000;
/// An estimate of the memory of one partition, with the longest name of a topic.
const PARTITION_BYTES: usize = 512;

/// A place in one partition, from which the shell reads ahead. Dropping it ends the read.
pub trait Cursor {
    /// Returns the first offset that no answer has taken.
    fn offset(&self) -> Offset;
    /// Lets the cursor read until it holds `bytes`.
    fn read_ahead(&mut self, bytes: usize);
    /// Returns what the cursor has now, or the error to answer with.
    fn progress(&self) -> Result<Progress, ResponseError>;
    /// Takes the whole batches that fit into `max_bytes`, as buffers that are not empty. With
    /// `at_least_one` it takes the first batch whatever its size.
    fn take(&mut self, max_bytes: usize, at_least_one: bool) -> Vec<Bytes>;
}

/// What a cursor knows about its partition, and how much it has read ahead.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The log start.
    pub start: Offset,
    /// The highest high watermark that the router has seen. `None` until the head has answered.
    pub end: Option<Offset>,
    /// The offset below which all transactions are decided, as far as the router knows. It can
    /// fall when the router learns of a transaction.
    pub stable: Offset,
    /// Counts the messages that had no record for the client. It rises while the router reads ahead
    /// to a marker, or steps over aborted batches.
    pub skips: u64,
    /// The size of the batches that are ready.
    pub bytes: usize,
    /// True if the cursor reads no more until some of them are taken.
    pub is_full: bool,
}

/// A topic as a fetch names it: by name up to version 12, and by id from version 13 on. The other
/// field is empty or nil.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic {
    pub id: Uuid,
    pub name: TopicName,
}

/// The fetch session and the cursors of one connection.
pub struct Fetcher<C> {
    /// The partitions that the client wants, and those that still have a cursor. Clients leave a
    /// partition out while they hold its records, and soon ask for it again.
    partitions: BTreeMap<(Topic, i32), Partition<C>>,
    session: Option<FetchSession>,
    last_session_id: i32,
    /// Counts the times that a partition has put records into an answer.
    turns: u64,
}

struct Partition<C> {
    wanted: Option<Wanted>,
    /// The cursor, or why the running fetch could not open one.
    cursor: Option<Result<C, ResponseError>>,
    /// The router that the running fetch names in place of the error in `cursor`.
    preferred_replica: Option<u32>,
    /// What the cursor reads.
    isolation: Isolation,
    /// The log start and the ends that the session has told the client.
    told: Option<(Offset, Option<Ends>)>,
    /// The first ends that the running fetch has seen. They cover all acks from before the fetch.
    first_ends: Option<Ends>,
    /// [`Progress::skips`] at the last answer.
    skips: u64,
    /// True if the last answer has left without the partition's committed records or its end.
    was_late: bool,
    /// The value of [`Fetcher::turns`] when the partition last gave records.
    turn: u64,
    /// When the last fetch that wanted the partition was answered.
    used: Tick,
}

/// The high watermark and the last stable offset.
type Ends = (Offset, Offset);

/// What the client last asked of a partition.
#[derive(Clone, Copy)]
struct Wanted {
    offset: i64,
    max_bytes: usize,
}

/// A fetch that has begun.
#[derive(Clone, Copy, Debug)]
pub struct Fetch {
    since: Tick,
    max_wait_us: u64,
    min_bytes: usize,
    max_bytes: usize,
    /// True if the client allows more than `max_bytes`.
    is_capped: bool,
    /// True if it continues a session. Any other answer must name all partitions or none.
    is_incremental: bool,
    /// True if it has opened a cursor.
    opened: bool,
}

impl<C> Default for Fetcher<C> {
    fn default() -> Self {
        Fetcher {
            partitions: BTreeMap::new(),
            session: None,
            last_session_id: 0,
            turns: 0,
        }
    }
}

impl<C: Cursor> Fetcher<C> {
    /// Applies `request` to the session. Calls `open` with the topic, the index and the offset of
    /// each wanted partition that has no cursor there.
    ///
    /// # Errors
    /// Returns the error of the whole request if it does not continue the connection's session.
    /// The client then sends a full fetch.
    pub fn begin(
        &mut self,
        now: Tick,
        request: &FetchRequest,
        by_id: bool,
        mut open: impl FnMut(&Topic, i32, Offset) -> Result<C, ResponseError>,
    ) -> Result<Fetch, ResponseError> {
        self.apply(request, by_id)?;
        let isolation = isolation_of(request.isolation_level);
        // The cursors that this fetch leaves out hold records too.
        let share = MAX_ANSWER_BYTES / self.partitions.len().max(1);
        let mut fetch = Fetch {
            since: now,
            max_wait_us: not_negative(request.max_wait_ms.min(MAX_WAIT_MS)) as u64 * 1000,
            min_bytes: not_negative(request.min_bytes),
            max_bytes: not_negative(request.max_bytes).min(MAX_ANSWER_BYTES),
            is_capped: not_negative(request.max_bytes) > MAX_ANSWER_BYTES,
            is_incremental: !session::is_full(request),
            opened: false,
        };
        for ((topic, index), partition) in &mut self.partitions {
            let Some(wanted) = partition.wanted else {
                continue;
            };
            partition.first_ends = None;
            if std::mem::replace(&mut partition.isolation, isolation) != isolation {
                partition.cursor = None;
            }
            let offset = u64::try_from(wanted.offset).map(Offset);
            let offset = offset.map_err(|_| ResponseError::OffsetOutOfRange);
            let fits = |at: Offset| {
                offset.is_ok_and(|it| it == at || (traps::active(Trap::FetchSkips) && it < at))
            };
            if !matches!(&partition.cursor, Some(Ok(cursor)) if fits(cursor.offset())) {
                partition.cursor = Some(offset.and_then(|offset| open(topic, *index, offset)));
                fetch.opened = true;
            }
            if let Some(Ok(cursor)) = &mut partition.cursor {
                cursor.read_ahead(wanted.max_bytes.min(share));
            }
        }
        Ok(fetch)
    }

    /// Asks `place` about the cursor of each wanted partition, and drops those that the client
    /// should read at another router. The running fetch tells it so at once.
    pub fn steer(&mut self, mut place: impl FnMut(&C) -> Option<Elsewhere>) {
        for partition in self.partitions.values_mut() {
            if let (Some(_), Some(Ok(cursor))) = (partition.wanted, &partition.cursor)
                && let Some(elsewhere) = place(cursor)
            {
                partition.cursor = Some(Err(ResponseError::NotLeaderOrFollower));
                partition.preferred_replica = match elsewhere {
                    Elsewhere::NotLeader => None,
                    Elsewhere::PreferredReplica(id) => Some(id),
                };
            }
        }
    }

    /// Estimates the memory of the partitions that it knows, without their cursors.
    pub fn memory_bytes(&self) -> usize {
        self.partitions.len() * PARTITION_BYTES
    }

    /// Drops the cursors that no fetch has wanted for `idle_us`. The session stays. The shell must
    /// not call this during a fetch.
    pub fn close_idle(&mut self, now: Tick, idle_us: u64) {
        self.partitions.retain(|_, partition| {
            if now.since(partition.used) >= idle_us {
                partition.cursor = None;
            }
            partition.is_needed()
        });
    }
}

impl<C: Cursor> Partition<C> {
    fn new() -> Self {
        Partition {
            wanted: None,
            cursor: None,
            preferred_replica: None,
            told: None,
            isolation: Isolation::Uncommitted,
            first_ends: None,
            skips: 0,
            was_late: false,
            turn: 0,
            used: Tick(0),
        }
    }

    fn is_needed(&self) -> bool {
        self.wanted.is_some() || matches!(self.cursor, Some(Ok(_)))
    }

    /// Returns what the running fetch wants of the partition, and what its cursor has.
    fn look(&mut self) -> Option<(Wanted, Result<Progress, ResponseError>)> {
        let (wanted, cursor) = self.wanted.zip(self.cursor.as_ref())?;
        let cursor = cursor.as_ref().map_err(|error| *error);
        let progress = cursor.and_then(C::progress);
        if let Some((end, stable)) = progress.ok().and_then(|it| it.ends()) {
            let (_, first_stable) = self.first_ends.get_or_insert((end, stable));
            *first_stable = stable.min(*first_stable);
        }
        Some((wanted, progress))
    }

    /// Returns whether records from before the running fetch may lie at the wanted offset.
    fn may_owe_records(&self, wanted: Wanted) -> bool {
        let limit = self.first_ends.map(|(end, stable)| match self.isolation {
            Isolation::Committed => stable,
            Isolation::Uncommitted => end,
        });
        limit.is_none_or(|limit| limit.0 as i64 > wanted.offset)
    }
}

impl Progress {
    fn ends(&self) -> Option<Ends> {
        Some((self.end?, self.stable))
    }
}

/// Converts the `isolation_level` of a request.
pub fn isolation_of(level: i8) -> Isolation {
    match level {
        0 => Isolation::Uncommitted,
        _ => Isolation::Committed,
    }
}

fn not_negative(number: i32) -> usize {
    number.max(0) as usize
}
