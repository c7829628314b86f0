//! Reads the ranges that a member owns, on the application's task, and hands out what the member
//! may deliver. `range` is an index in the topic, and `term` one period of owning a range.

use super::ownership::{AssignedRange, MemberShared, Permission};
use super::{GroupEvent, GroupRecord};
use crate::consumer::{BatchCursor, ReadFrom, TopicReader, high_watermark, resolve};
use crate::{ConsumeError, ConsumedRecord};
use seamlog_sdk_core::group::progress::{Finish, Position};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

pub struct Feed {
    shared: Arc<MemberShared>,
    /// Where to start in a range without a committed offset.
    from: ReadFrom,
    /// Reads the owned ranges that are neither moving nor paused.
    pub reader: TopicReader,
    /// The term of each range in `reader`.
    terms: BTreeMap<u32, u64>,
    /// The owned ranges at the last [`Self::sync`].
    pub owned: BTreeMap<u32, AssignedRange>,
    /// The owned ranges as the application knows them from its events. `None` if that equals
    /// `owned`.
    announced: Option<BTreeMap<u32, AssignedRange>>,
    /// The ranges that the application has paused, owned or not.
    pub paused: BTreeSet<u32>,
    /// The batch whose records are being delivered.
    chunk: Option<BatchCursor>,
    /// The reader's error and, if that reports a gap, the term of its range. No record overtakes
    /// it.
    pub error: Option<(ConsumeError, u64)>,
    /// The ranges and terms whose delivered records count as processed at the application's next
    /// call.
    implied: Vec<(u32, u64)>,
}

impl Feed {
    pub fn new(shared: Arc<MemberShared>, reader: TopicReader, from: ReadFrom) -> Self {
        Feed {
            shared,
            from,
            reader,
            terms: BTreeMap::new(),
            owned: BTreeMap::new(),
            announced: None,
            paused: BTreeSet::new(),
            chunk: None,
            error: None,
            implied: Vec::new(),
        }
    }

    pub fn finish_implied(&mut self) {
        for (range, term) in self.implied.drain(..) {
            self.shared.advance(range, term, Position::finish_implied);
        }
    }

    /// Adds and removes readers after the member's ranges have changed. Fails with the member's
    /// error, if it has one.
    pub fn sync(&mut self) -> Result<(), ConsumeError> {
        let mut ownership = self.shared.ownership.lock();
        let passing = ownership.error.take_if(|error| error.is_passing());
        if let Some(error) = passing.or_else(|| ownership.error.clone()) {
            return Err(error);
        }
        if !std::mem::take(&mut ownership.ranges_changed) {
            return Ok(());
        }
        let before = std::mem::replace(&mut self.owned, ownership.ranges.clone());
        self.announced.get_or_insert(before);
        let wanted = self
            .owned
            .iter()
            .filter(|(range, it)| !it.is_moving && !self.paused.contains(range));
        let wanted = BTreeMap::from_iter(
            wanted.map(|(&range, it)| (range, (it.term, ownership.next(range)))),
        );
        drop(ownership);
        for (range, term) in self.terms.clone() {
            if wanted.get(&range).is_none_or(|(wanted, _)| *wanted != term) {
                self.remove_reader(range);
            }
        }
        for (range, (term, next)) in wanted {
            if self.terms.insert(range, term).is_none() {
                self.add_reader(range, term, next);
            }
        }
        Ok(())
    }

    fn add_reader(&mut self, range: u32, term: u64, next: Option<Offset>) {
        let from = next.map_or(self.from, ReadFrom::Offset);
        let shared = Arc::clone(&self.shared);
        let source = Arc::clone(&self.reader.source);
        self.reader.add(range, move || {
            let shared = Arc::clone(&shared);
            let source = Arc::clone(&source);
            async move {
                let start = resolve(&source, range, from).await?;
                // The member commits its start, so a start beyond the end would stop the group.
                if let (None, ReadFrom::Offset(_)) = (next, from) {
                    let end = high_watermark(&source, range).await?;
                    if start > end {
                        let detail = format!("offset {start} is too high; start at {end} or below");
                        return Err(WireError::refused(ErrorCode::OffsetOutOfRange, detail));
                    }
                }
                shared.ownership.lock().set_start(range, term, start);
                shared.progressed.notify_one();
                Ok(TailFrom::Offset(start))
            }
        });
    }

    fn remove_reader(&mut self, range: u32) {
        self.terms.remove(&range);
        self.reader.remove(range);
        self.chunk.take_if(|chunk| chunk.batch.range == range);
    }

    /// Takes over the term that the application's seek has begun, without an event. Otherwise an
    /// application that seeks at each `Assigned` would never get a record.
    pub fn on_seek(&mut self, range: u32) {
        let mut ownership = self.shared.ownership.lock();
        ownership.lost.remove(&range);
        let Some(new) = ownership.ranges.get(&range) else {
            return;
        };
        let known = self.announced.iter_mut().chain([&mut self.owned]);
        for old in known.filter_map(|ranges| ranges.get_mut(&range)) {
            (old.term, old.from) = (new.term, new.from);
        }
    }

    /// Returns the next change of the owned ranges that the application has not heard of.
    pub fn next_change(&mut self) -> Option<GroupEvent> {
        let announced = self.announced.as_mut()?;
        let has_ended = |range: &u32, old: &mut AssignedRange| {
            self.owned.get(range).is_none_or(|new| new.term != old.term)
        };
        if let Some((range, _)) = announced.extract_if(.., has_ended).next() {
            return Some(GroupEvent::Revoked { range });
        }
        let changed = self.owned.iter().find(|(range, new)| {
            announced
                .get(range)
                .map_or(!new.is_moving, |old| old != *new)
        });
        let Some((&range, &new)) = changed else {
            self.announced.take_if(|announced| *announced == self.owned);
            return None;
        };
        announced.insert(range, new);
        if new.is_moving {
            return Some(GroupEvent::Revoking { range });
        }
        let fencing_token = self.shared.fencing_token(new.term);
        Some(GroupEvent::Assigned {
            range,
            fencing_token,
        })
    }

    /// Polls for a record that the member may deliver, and its term. Yields `None` if an error is
    /// next. While the member has no lease or no range, the background task wakes the caller.
    pub fn poll_record(
        &mut self,
        cx: &mut Context<'_>,
        finish: Finish,
    ) -> Poll<Option<(ConsumedRecord, u64)>> {
        while self.error.is_none() {
            let Some(offset) = self.chunk.as_ref().and_then(BatchCursor::peek_offset) else {
                self.chunk = None;
                let skipped = |range, next| {
                    let term = self.terms[&range];
                    self.shared.advance(range, term, |it| it.pass(next));
                };
                match ready!(self.reader.poll_and_note(cx, skipped)) {
                    None => return Poll::Pending,
                    Some(Ok(chunk)) => self.chunk = Some(chunk),
                    Some(Err(error)) => {
                        let term = gap_in(&error).map_or(0, |(range, _)| self.terms[&range]);
                        self.error = Some((error, term));
                    }
                }
                continue;
            };
            let range = self.chunk.as_ref().expect("it has a record").batch.range;
            let now = self.shared.clock.now();
            let term = self.terms[&range];
            let permission =
                self.shared
                    .ownership
                    .lock()
                    .try_deliver(now, (range, term), offset, finish);
            match permission {
                Permission::Granted => {
                    if finish == Finish::Implied && self.implied.last() != Some(&(range, term)) {
                        self.implied.push((range, term));
                    }
                    let record = self.chunk.as_mut().and_then(BatchCursor::next);
                    return Poll::Ready(Some((record.expect("it has a record"), term)));
                }
                Permission::Revoked => self.remove_reader(range),
                Permission::NoLease => return Poll::Pending,
            }
        }
        Poll::Ready(None)
    }

    /// Like [`Self::poll_record`], for a record that the application acknowledges.
    pub fn poll_ackable(&mut self, cx: &mut Context<'_>) -> Poll<Option<GroupRecord>> {
        let next = ready!(self.poll_record(cx, Finish::ByAck));
        Poll::Ready(next.map(|record| GroupRecord::new(record, &self.shared)))
    }

    /// Polls for the error that [`Self::poll_record`] announced. Has the end of a gap committed
    /// first, because a program that ends at the error would otherwise meet it at every start.
    pub fn poll_error(&mut self) -> Poll<ConsumeError> {
        let (error, term) = self.error.as_ref().expect("an error is next");
        if let Some((range, next)) = gap_in(error) {
            let mut ownership = self.shared.ownership.lock();
            let committed = ownership.committed(range);
            if let Some(position) = ownership.position(range, *term) {
                if position.delivered < next {
                    tracing::warn!(group = %self.shared.group, %error, "the group skips offsets");
                    let is_trim = matches!(error, ConsumeError::Trimmed { .. });
                    position.skip_to(next, if is_trim { next } else { committed });
                    self.shared.progressed.notify_one();
                }
                if committed < position.start {
                    ownership.awaits_log = true;
                    return Poll::Pending;
                }
            }
        }
        Poll::Ready(self.error.take().expect("an error is next").0)
    }
}

/// If `error` reports offsets that nobody can read, returns their range and the offset after them.
fn gap_in(error: &ConsumeError) -> Option<(u32, Offset)> {
    let (ConsumeError::Trimmed {
        range, start: next, ..
    }
    | ConsumeError::Lost { range, next, .. }) = error
    else {
        return None;
    };
    Some((*range, *next))
}
