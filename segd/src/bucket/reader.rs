//! Reads the batches, the time index and the producer table of one segment from its object.
//!
//! A reader keeps only its position between two reads, so a tail that pauses holds no memory. The
//! faster it reads, the further it reads ahead, also into the next segments of its range.

use super::blocks::{BLOCK_BYTES, BlockOf};
use super::envelopes::{Envelopes, Source};
use super::{Bucket, ObjectError};
use crate::process::inbox::NodeEvent;
use crate::store::{Batches, Contents, Index, Stretches, look_up};
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_wire::bucket::{Object, ObjectName};
use seamlog_wire::envelope::ENVELOPE_HEADER_LEN;
use seamlog_wire::identity::ClusterId;
use seamlog_wire::meta::SegmentView;
use seamlog_wire::msg::{Decision, TimeHint};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Offset, SegmentId};
use segd_core::pace::Lane;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// A reader has at most this many blocks on their way.
const MAX_AHEAD: u64 = 32;
/// A reader reads nothing ahead until it has read this much, because a search reads less.
const FIRST_BYTES: u64 = 256 << 10;
/// The node keeps this many time indexes that it has built, each of at most this many entries.
const OLD_INDEXES: (usize, usize) = (256, 256);

/// The time indexes of objects whose footers have none, because release 0.2.0 wrote them. An index
/// is `None` while the node builds it.
pub(super) type OldIndexes = Mutex<BTreeMap<ObjectName, Option<Stretches>>>;

#[derive(Clone, Copy)]
struct Located {
    name: ObjectName,
    object: Object,
    decision: Decision,
}

impl Located {
    fn of(view: &SegmentView) -> Option<Located> {
        Some(Located {
            name: ObjectName::of(view)?,
            object: **view.object.as_ref()?,
            decision: view.state.decision()?,
        })
    }

    fn blocks(self, cluster: ClusterId, bytes: Range<u64>) -> impl Iterator<Item = BlockOf> {
        let numbers =
            bytes.start / BLOCK_BYTES..bytes.end.min(self.object.bytes).div_ceil(BLOCK_BYTES);
        numbers.map(move |number| BlockOf {
            cluster,
            name: self.name,
            bytes: self.object.bytes,
            number,
        })
    }
}

pub struct ObjectReader {
    bucket: Arc<Bucket>,
    cluster: ClusterId,
    own: Located,
    /// The segments after this one that have no holders, and so are read from the bucket.
    later: Vec<Located>,
    /// Where the last read began and where it ended, each as an offset and a byte position.
    marks: [(Offset, u64); 2],
    /// The bytes that this reader has read, plus those of an earlier one that read ahead for it.
    /// The pauses between reads shrink it, but the waits for the bucket do not.
    streak_bytes: u64,
    /// When the last read ended.
    paused_at: Instant,
}

impl Source for &mut ObjectReader {
    async fn bytes_at(&mut self, position: u64) -> Result<Bytes, ObjectError> {
        let mut blocks = self.own.blocks(self.cluster, position..position + 1);
        let (arrival, streak_bytes) = self
            .bucket
            .blocks
            .request(blocks.next().expect("it is inside"));
        self.streak_bytes = self.streak_bytes.max(streak_bytes);
        if position < self.own.object.footer_at {
            self.read_ahead(position);
        }
        let block = arrival.await?;
        let inside = (position % BLOCK_BYTES) as usize;
        if inside >= block.len() {
            return Err(ObjectError::cut_at(position));
        }
        Ok(block.slice(inside..))
    }
}

impl Bucket {
    /// Returns a reader of the segment, if the node's view of it has an object.
    pub async fn reader(self: &Arc<Self>, segment: SegmentId) -> Option<ObjectReader> {
        let (reply, views) = tokio::sync::oneshot::channel();
        let _ = self
            .inbox
            .internal
            .send(NodeEvent::Chain(segment, 1 + MAX_AHEAD as usize, reply));
        let views = views.await.ok()?;
        let later = views
            .iter()
            .skip(1)
            .take_while(|view| view.holders.is_empty());
        let mut reader = self.reader_of(views.first()?)?;
        reader.later = later.map_while(Located::of).collect();
        Some(reader)
    }

    /// Returns a reader of the view's object, which reads nothing of other segments.
    pub fn reader_of(self: &Arc<Self>, view: &SegmentView) -> Option<ObjectReader> {
        let own = Located::of(view)?;
        Some(ObjectReader {
            bucket: Arc::clone(self),
            cluster: self.seen().ok()?.cluster,
            own,
            later: Vec::new(),
            marks: [(own.name.start, 0); 2],
            streak_bytes: 0,
            paused_at: Instant::now(),
        })
    }

    /// Waits until another read may run. Hold the permit until its result is counted elsewhere.
    pub async fn read_turn(&self) -> impl Send + use<'_> {
        self.read_turns.acquire().await
    }
}

impl ObjectReader {
    pub fn start(&self) -> Offset {
        self.own.name.start
    }

    pub fn decision(&self) -> Decision {
        self.own.decision
    }

    /// Returns whether a read has returned batches.
    pub fn has_read(&self) -> bool {
        self.marks[1].0 > self.start()
    }

    pub fn bucket(&self) -> &Arc<Bucket> {
        &self.bucket
    }

    /// Returns the longest time for which a reader should wait for one read.
    pub fn patience(&self) -> std::time::Duration {
        3 * self.bucket.remote.timeout
    }

    fn envelopes(&mut self) -> Envelopes<&mut ObjectReader> {
        let Located { name, object, .. } = self.own;
        Envelopes::new(self, name.segment, object.bytes)
    }

    /// Starts to get the blocks after the one with `position`.
    fn read_ahead(&self, position: u64) {
        if self.streak_bytes > FIRST_BYTES {
            let data_of = |it: &Located, from| it.blocks(self.cluster, from..it.object.footer_at);
            let own = data_of(&self.own, position).skip(1);
            let all = own.chain(self.later.iter().flat_map(|it| data_of(it, 0)));
            let count = self.streak_bytes.div_ceil(BLOCK_BYTES).min(MAX_AHEAD);
            self.bucket
                .blocks
                .read_ahead(all.take(count as usize), self.streak_bytes);
        }
    }

    /// Returns the envelopes, and starts to get all blocks of the footer at once.
    fn footer(&mut self) -> Envelopes<&mut ObjectReader> {
        let bytes = self.own.object.footer_at..self.own.object.bytes;
        for block in self
            .own
            .blocks(self.cluster, bytes)
            .take(MAX_AHEAD as usize)
        {
            drop(self.bucket.blocks.request(block));
        }
        self.envelopes()
    }

    async fn index(&mut self) -> Result<Index, ObjectError> {
        let position = self.own.object.footer_at;
        self.footer().piece(position).await
    }

    /// Passes on the outcome of a read, and tells the leader of a failure. The store may refuse
    /// just this object, such as an archived one.
    fn noted<T>(&self, outcome: Result<T, ObjectError>) -> Result<T, ObjectError> {
        if let Err(why) = &outcome {
            if !matches!(why, ObjectError::Unreachable(_)) {
                self.bucket.blocks.forget(self.own.name);
            }
            if !self.own.object.is_bad {
                self.bucket.suspect(self.own.name.segment, why);
            }
        }
        outcome
    }

    /// Reads whole batches, starting with the one that contains the first of `offsets`. Returns at
    /// least one, and otherwise at most `max_bytes` that end within `offsets`. The segment must
    /// have the first offset.
    pub async fn read(
        &mut self,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<Batches, ObjectError> {
        let pause = self.paused_at.elapsed();
        self.streak_bytes = self.bucket.blocks.faded(self.streak_bytes, pause);
        let found = self.find_and_read(offsets, max_bytes).await;
        self.paused_at = Instant::now();
        self.noted(found)
    }

    async fn find_and_read(
        &mut self,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<Batches, ObjectError> {
        let position = self.position_before(offsets.start).await?;
        self.read_at(position, offsets, max_bytes).await
    }

    /// Returns the byte position from which to search for the batch that contains `offset`.
    async fn position_before(&mut self, offset: Offset) -> Result<u64, ObjectError> {
        if let Some((_, position)) = self.marks.iter().find(|mark| mark.0 == offset) {
            return Ok(*position);
        }
        match self.index().await {
            Ok(index) => Ok(Contents {
                index,
                ..Contents::default()
            }
            .position_before(offset)),
            // The records may be sound although the footer is not.
            Err(ObjectError::Corrupt(_)) if self.own.object.is_bad => {
                let lower = self.marks.iter().rfind(|mark| mark.0 < offset);
                Ok(lower.map_or(0, |mark| mark.1))
            }
            Err(error) => Err(error),
        }
    }

    async fn read_at(
        &mut self,
        position: u64,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<Batches, ObjectError> {
        let from = offsets.start;
        let segment_end = self.own.decision.end;
        let end = offsets.end.min(segment_end);
        let mut envelopes = self.envelopes();
        envelopes.seek(position);
        let mut first = envelopes.next_batch().await?;
        while first.next <= from {
            first = envelopes.next_batch().await?;
        }
        if first.base > from || first.next > segment_end {
            return Err(ObjectError::Corrupt(format!("it lacks offset {from}")));
        }
        let mut next = first.next;
        let mut after = envelopes.position();
        let mut bytes = first.bytes.len();
        let mut batches = vec![first.bytes];
        // The next read meets any failure again, and reports it.
        while next < end
            && let Ok(len) = envelopes.next_len().await
            && bytes + len <= max_bytes + ENVELOPE_HEADER_LEN
            && let Ok(batch) = envelopes.next_batch().await
            && batch.base == next
            && batch.next <= end
            && bytes + batch.bytes.len() <= max_bytes
        {
            (next, after, bytes) = (batch.next, envelopes.position(), bytes + batch.bytes.len());
            batches.push(batch.bytes);
        }
        self.marks = [(from, first.position), (next, after)];
        // A small segment costs a get too, so it counts as a block.
        let is_whole = next == segment_end && self.own.object.bytes < BLOCK_BYTES;
        self.streak_bytes += if is_whole { BLOCK_BYTES } else { bytes as u64 };
        self.read_ahead(after.saturating_sub(1));
        // The copy lets the blocks go while a slow reader holds the message.
        Ok((first.base, next, batches.concat().into()))
    }

    /// Like [`Self::read`], for a repair. Of an object that is marked as bad it returns the first
    /// sound batches within `offsets`, or none.
    pub async fn salvage(
        &mut self,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<Bytes, ObjectError> {
        let within = |(_, next, batches): Batches| {
            if next <= offsets.end {
                batches
            } else {
                Bytes::new()
            }
        };
        match self.read(offsets.clone(), max_bytes).await {
            Ok(found) => return Ok(within(found)),
            Err(error) if self.own.object.is_bad => drop(self.bucket.prove(error).await?),
            Err(error) => return Err(error),
        }
        match self.read_past_corruption(offsets.clone(), max_bytes).await {
            Ok(found) => Ok(found.map(within).unwrap_or_default()),
            Err(why) => self.bucket.prove(why).await.map(|_| Bytes::new()),
        }
    }

    async fn read_past_corruption(
        &mut self,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<Option<Batches>, ObjectError> {
        let position = self.position_before(offsets.start).await?;
        let footer_at = self.own.object.footer_at;
        let mut envelopes = self.envelopes();
        envelopes.seek(position);
        let found = envelopes.find_sound_batch(offsets.start, footer_at).await?;
        let Some((base, position)) = found.filter(|(base, _)| *base < offsets.end) else {
            return Ok(None);
        };
        let read = self.read_at(position, base..offsets.end, max_bytes);
        read.await.map(Some)
    }

    /// Returns the producer table at the segment's end. `None` if the object has none, or is marked
    /// as bad and has lost it.
    pub async fn table(&mut self) -> Result<Option<TableSnapshot>, ObjectError> {
        let read = async {
            let mut footer = self.footer();
            let position = footer.summary().await?.layout.table_at;
            footer.piece(position).await
        };
        let table = read.await;
        match self.noted(table) {
            Err(why) if self.own.object.is_bad => self.bucket.prove(why).await.map(|_| None),
            table => table,
        }
    }

    /// Looks `target_ms` up in the time index. Returns `None` while the node builds that.
    pub async fn find_time(
        &mut self,
        offsets: &Range<Offset>,
        target_ms: i64,
    ) -> Result<Option<TimeHint>, ObjectError> {
        let read = async {
            let mut footer = self.footer();
            match footer.summary().await?.layout.times_at {
                Some(position) => footer.piece::<Stretches>(position).await.map(Some),
                None => Ok(None),
            }
        };
        let stored = read.await;
        let stretches = self.noted(stored)?.or_else(|| self.old_index());
        Ok(stretches.map(|it| look_up(&it, offsets, target_ms)))
    }

    /// Returns the index that the node has built for an old object, or starts to build it.
    fn old_index(&self) -> Option<Stretches> {
        let (
            Located {
                name,
                object,
                decision,
            },
            bucket,
        ) = (self.own, Arc::clone(&self.bucket));
        let mut indexes = self.bucket.old_indexes.lock();
        if indexes.contains_key(&name) || indexes.values().any(Option::is_none) {
            return indexes.get(&name)?.clone();
        }
        if indexes.len() >= OLD_INDEXES.0 {
            indexes.pop_first();
        }
        indexes.insert(name, None);
        seamlog_work::spawn(async move {
            let scanned = bucket
                .scan(&name, object.bytes, decision.end, Lane::Transfers)
                .await;
            let mut indexes = bucket.old_indexes.lock();
            indexes.remove(&name);
            if let Ok((mut contents, _)) = scanned {
                contents.times.shrink_to(OLD_INDEXES.1);
                indexes.insert(name, Some(contents.times.stretches));
            }
        });
        None
    }
}
