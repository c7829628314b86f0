//! Pauses, resumes and moves single ranges of a consumer without a group.
//!
//! A pause closes the range's stream and keeps only its position. An open stream that nobody reads
//! would fill the connection's window and stop the other ranges.

use super::range::ReadEvent;
use super::{BatchConsumer, Consumer, ReadFrom, Start, TopicReader};
use crate::error::Error;
use seamlog_wire::msg::TailFrom;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Positions {
    /// Where each range continues after a pause, by range index.
    next: BTreeMap<u32, Start>,
    pub paused: BTreeSet<u32>,
}

impl Positions {
    /// Moves the position of `range`, if it has one, past `event`.
    pub fn advance(&mut self, range: u32, event: &ReadEvent) {
        let Some(position) = self.next.get_mut(&range) else {
            return;
        };
        let is_at_earliest = *position == Start::At(ReadFrom::Earliest);
        let next = match event {
            // Until its first record, a reader from the log start misses nothing by a trim.
            ReadEvent::Opened(_) | ReadEvent::Skipped { .. } if is_at_earliest => return,
            ReadEvent::NoCopy(_) => return,
            ReadEvent::Opened(next)
            | ReadEvent::Skipped { next }
            | ReadEvent::Lost { next, .. } => *next,
            ReadEvent::Trimmed { start, .. } => *start,
            ReadEvent::Chunk(chunk) => chunk.batch.next,
        };
        *position = Start::At(ReadFrom::Offset(next));
    }
}

impl TopicReader {
    /// Sets the position of `range`, and reads from there unless the range is paused.
    pub(super) fn restart(&mut self, range: u32, from: Start) {
        self.remove(range);
        self.positions.next.insert(range, from);
        if self.positions.paused.contains(&range) {
            return;
        }
        let source = Arc::clone(&self.source);
        self.add(range, move || {
            let source = Arc::clone(&source);
            async move {
                if from == Start::At(ReadFrom::Earliest) {
                    return Ok(TailFrom::Earliest);
                }
                from.offset(&source, range).await.map(TailFrom::Offset)
            }
        });
    }

    fn position(&self, range: u32) -> Result<Start, Error> {
        self.positions.next.get(&range).copied().ok_or_else(|| {
            let topic = &self.source.topic;
            let remedy = "build one that reads the range";
            Error::Setting(format!(
                "the consumer has failed, or does not read range {range} of {topic:?}; {remedy}"
            ))
        })
    }

    fn set_paused(&mut self, range: u32, pause: bool) -> Result<(), Error> {
        let from = self.position(range)?;
        let paused = &mut self.positions.paused;
        let has_changed = if pause {
            paused.insert(range)
        } else {
            paused.remove(&range)
        };
        if has_changed {
            self.restart(range, from);
        }
        Ok(())
    }

    async fn seek(&mut self, range: u32, to: ReadFrom) -> Result<(), Error> {
        self.position(range)?;
        let start = Start::pin(&self.source, range, to).await;
        self.restart(
            range,
            start.map_err(Error::during(format!("seek in range {range}")))?,
        );
        Ok(())
    }
}

impl Consumer {
    /// Returns the number of ranges of the topic, even if the consumer reads only one.
    /// Only a consumer that follows all ranges counts those that are added later.
    pub fn ranges(&self) -> u32 {
        self.reader.range_count
    }

    /// Delivers no more records of the range with this index until [`Self::resume`]. The other
    /// ranges continue. If only paused ranges are left, [`Self::next`] waits for ever, so call it
    /// in a `select!`.
    ///
    /// # Errors
    /// Fails if the consumer does not read the range, or has failed.
    pub fn pause(&mut self, range: u32) -> Result<(), Error> {
        self.reader.set_paused(range, true)?;
        let begun = self.chunk.take_if(|chunk| chunk.batch.range == range);
        if let Some(next) = begun.and_then(|chunk| chunk.peek_offset()) {
            self.reader
                .restart(range, Start::At(ReadFrom::Offset(next)));
        }
        Ok(())
    }

    /// Continues a paused range with its first undelivered record. A consumer that does not follow
    /// reads on to the range's present end.
    ///
    /// # Errors
    /// Those of [`Self::pause`].
    pub fn resume(&mut self, range: u32) -> Result<(), Error> {
        self.reader.set_paused(range, false)
    }

    /// Makes the range with this index continue at `to`, even if it had reached its end. A paused
    /// range stays paused. `Latest` and `Last` count from the end that the range has during this
    /// call. The consumer reports a bad offset when it next reads the range. Cancel safe.
    ///
    /// # Errors
    /// Those of [`Self::pause`], and those of [`Client::offsets`](crate::Client::offsets) for
    /// `Latest` and `Last`. The range then stays where it was.
    pub async fn seek(&mut self, range: u32, to: ReadFrom) -> Result<(), Error> {
        self.reader.seek(range, to).await?;
        self.chunk.take_if(|chunk| chunk.batch.range == range);
        Ok(())
    }
}

impl BatchConsumer {
    /// Works like [`Consumer::ranges`].
    pub fn ranges(&self) -> u32 {
        self.0.range_count
    }

    /// Works like [`Consumer::pause`].
    pub fn pause(&mut self, range: u32) -> Result<(), Error> {
        self.0.set_paused(range, true)
    }

    /// Works like [`Consumer::resume`].
    pub fn resume(&mut self, range: u32) -> Result<(), Error> {
        self.0.set_paused(range, false)
    }

    /// Works like [`Consumer::seek`].
    pub async fn seek(&mut self, range: u32, to: ReadFrom) -> Result<(), Error> {
        self.0.seek(range, to).await
    }
}
