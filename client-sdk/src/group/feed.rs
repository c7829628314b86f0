//! Reads the ranges that a member owns, on the application's task, and hands out what the member
//! may deliver. `term` is one period of owning a range.

use super::GroupEvent;
use super::ownership::{AssignedRange, MemberShared, Permission};
use crate::consumer::{BatchCursor, ReadFrom, Start, TopicReader, TopicSource, high_watermark};
use crate::{ConsumeError, ConsumedRecord, Error};
use seamlog_group::membership::RangeKey;
use seamlog_sdk_core::group::progress::{Finish, Position};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::{ErrorCode, Offset, TopicId, WireError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// A record that counts as delivered in this term of its range.
pub struct Delivery {
    pub record: ConsumedRecord,
    pub key: RangeKey,
    pub term: u64,
}

/// Offsets that nobody can read. They end before `next`.
#[derive(Clone, Copy)]
pub struct Gap {
    key: RangeKey,
    term: u64,
    next: Offset,
}

pub struct Feed {
    pub shared: Arc<MemberShared>,
    /// Where to start in a range without a committed offset. Added ranges have no entry.
    starts: BTreeMap<RangeKey, Start>,
    /// Each topic's reader of the owned ranges that are neither moving nor paused.
    pub readers: BTreeMap<TopicId, TopicReader>,
    /// The topic whose reader had the last turn.
    turn: TopicId,
    /// The term of each range in `readers`.
    terms: BTreeMap<RangeKey, u64>,
    /// The owned ranges at the last [`Self::sync`].
    pub owned: BTreeMap<RangeKey, AssignedRange>,
    /// The owned ranges as the application knows them from its events. `None` if that equals
    /// `owned`.
    announced: Option<BTreeMap<RangeKey, AssignedRange>>,
    /// The ranges that the application has paused, owned or not.
    pub paused: BTreeSet<RangeKey>,
    /// The batch whose records are being delivered.
    chunk: Option<(RangeKey, BatchCursor)>,
    /// A reader's error, and the gap that it reports. No record overtakes it.
    pub error: Option<(ConsumeError, Option<Gap>)>,
    /// The ranges and terms whose delivered records count as processed at the application's next
    /// call.
    pub implied: Vec<(RangeKey, u64)>,
}

impl Feed {
    /// Pins `from` in all ranges, because the member may get any of them later.
    pub async fn start(
        shared: Arc<MemberShared>,
        readers: Vec<TopicReader>,
        from: ReadFrom,
    ) -> Self {
        let mut starts = BTreeMap::new();
        for TopicReader { source, .. } in &readers {
            let (topic, all) = (source.found.id, 0..source.found.ranges);
            // The group may have commits everywhere, so this must not keep the member from the
            // ranges that work.
            let pinned = Start::pin_all(source, all.clone(), from).await;
            let pinned = pinned.unwrap_or_else(|error| {
                let message = "cannot find the ends now; a range without a commit starts later";
                tracing::warn!(topic = %source.topic, %error, "{message}");
                all.map(|range| (range, Start::At(from))).collect()
            });
            let keyed = |(range, start)| (RangeKey { topic, range }, start);
            starts.extend(pinned.into_iter().map(keyed));
        }
        for (&key, &start) in starts.iter().filter(|_| from == ReadFrom::Latest) {
            if let Start::At(ReadFrom::Offset(end)) = start {
                shared.ownership.lock().latest.insert(key, end);
            }
        }
        Feed {
            shared,
            starts,
            readers: BTreeMap::from_iter(readers.into_iter().map(|it| (it.source.found.id, it))),
            turn: TopicId(0),
            terms: BTreeMap::new(),
            owned: BTreeMap::new(),
            announced: None,
            paused: BTreeSet::new(),
            chunk: None,
            error: None,
            implied: Vec::new(),
        }
    }

    pub fn source_of(&self, topic: &str) -> Result<&Arc<TopicSource>, Error> {
        let mut sources = self.readers.values().map(|it| &it.source);
        sources
            .find(|it| &*it.topic == topic)
            .ok_or_else(|| Error::Setting(format!("the member does not read the topic {topic:?}")))
    }

    pub fn topic_of(&self, key: RangeKey) -> String {
        self.readers[&key.topic].source.topic.to_string()
    }

    fn reader(&mut self, topic: TopicId) -> &mut TopicReader {
        let reader = self.readers.get_mut(&topic);
        reader.expect("a member begins only ranges of its topics")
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

    fn add_reader(&mut self, key: RangeKey, term: u64, next: Option<Offset>) {
        let from = self.starts.get(&key).copied();
        let from = from.unwrap_or(Start::At(ReadFrom::Earliest));
        let shared = Arc::clone(&self.shared);
        let reader = self.reader(key.topic);
        let source = Arc::clone(&reader.source);
        reader.add(key.range, move || {
            let shared = Arc::clone(&shared);
            let source = Arc::clone(&source);
            async move {
                if let Some(next) = next {
                    return Ok(TailFrom::Offset(next));
                }
                let start = from.offset(&source, key.range).await?;
                // The member commits its start, so a start beyond the end would stop the group.
                if let Start::At(ReadFrom::Offset(_)) = from {
                    let end = high_watermark(&source, key.range).await?;
                    if start > end {
                        let detail = format!("offset {start} is too high; start at {end} or below");
                        return Err(WireError::refused(ErrorCode::OffsetOutOfRange, detail));
                    }
                }
                shared.ownership.lock().set_start(key, term, start);
                shared.progressed.notify_one();
                Ok(TailFrom::Offset(start))
            }
        });
    }

    fn remove_reader(&mut self, key: RangeKey) {
        self.terms.remove(&key);
        self.reader(key.topic).remove(key.range);
        self.chunk.take_if(|(of, _)| *of == key);
    }

    /// Takes over the term that the application's seek has begun, without an event. Otherwise an
    /// application that seeks at each `Assigned` would never get a record.
    pub fn on_seek(&mut self, range: RangeKey) {
        let mut ownership = self.shared.ownership.lock();
        ownership.lost.remove(&range);
        let Some(new) = ownership.ranges.get(&range) else {
            return;
        };
        let known = self.announced.iter_mut().chain([&mut self.owned]);
        for old in known.filter_map(|ranges| ranges.get_mut(&range)) {
            old.term = new.term;
        }
    }

    /// Returns the next change of the owned ranges that the application has not heard of.
    fn next_change<R>(&mut self) -> Option<GroupEvent<R>> {
        let announced = self.announced.as_mut()?;
        let has_ended = |range: &RangeKey, old: &mut AssignedRange| {
            self.owned.get(range).is_none_or(|new| new.term != old.term)
        };
        let ended = announced.extract_if(.., has_ended).next();
        if let Some((key, _)) = ended {
            let (topic, range) = (self.topic_of(key), key.range);
            return Some(GroupEvent::Revoked { topic, range });
        }
        let changed = self.owned.iter().find(|(range, new)| {
            announced
                .get(range)
                .map_or(!new.is_moving, |old| old != *new)
        });
        let Some((&key, &new)) = changed else {
            self.announced.take_if(|announced| *announced == self.owned);
            return None;
        };
        announced.insert(key, new);
        let (topic, range) = (self.topic_of(key), key.range);
        if new.is_moving {
            return Some(GroupEvent::Revoking { topic, range });
        }
        let fencing_token = self.shared.fencing_token(new.term);
        Some(GroupEvent::Assigned {
            topic,
            range,
            fencing_token,
        })
    }

    /// Yields the next change of the ranges, or else the record that `poll` yields.
    pub fn poll_event<R>(
        &mut self,
        cx: &mut Context<'_>,
        poll: fn(&mut Feed, &mut Context<'_>) -> Poll<Option<R>>,
    ) -> Poll<Option<GroupEvent<R>>> {
        match self.next_change() {
            None => poll(self, cx).map(|record| record.map(GroupEvent::Record)),
            change => Poll::Ready(change),
        }
    }

    /// Polls the topics in turn until one fills `chunk` or `error`.
    fn poll_readers(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..self.readers.len() {
            let later = self.readers.range(TopicId(self.turn.0 + 1)..);
            let next = later.chain(&self.readers).next();
            let topic = *next.expect("a member has a topic").0;
            self.turn = topic;
            let key = |range| RangeKey { topic, range };
            let skipped = |range, next| {
                let term = self.terms[&key(range)];
                self.shared.advance(key(range), term, |it| it.pass(next));
            };
            let reader = self.readers.get_mut(&topic).expect("it was just found");
            match reader.poll_and_note(cx, skipped) {
                Poll::Pending | Poll::Ready(None) => continue,
                Poll::Ready(Some(Ok(chunk))) => self.chunk = Some((key(chunk.batch.range), chunk)),
                Poll::Ready(Some(Err(error))) => {
                    let gap = gap_in(&error).map(|(range, next)| Gap {
                        key: key(range),
                        term: self.terms[&key(range)],
                        next,
                    });
                    self.error = Some((error, gap));
                }
            }
            return Poll::Ready(());
        }
        Poll::Pending
    }

    /// Polls for a record that the member may deliver. Yields `None` if an error is next. While the
    /// member has no lease or no range, the background task wakes the caller.
    pub fn poll_record(&mut self, cx: &mut Context<'_>, finish: Finish) -> Poll<Option<Delivery>> {
        while self.error.is_none() {
            let chunk = self.chunk.as_mut();
            let next = chunk.and_then(|(key, it)| Some((*key, it.peek_offset()?, it)));
            let Some((key, offset, chunk)) = next else {
                self.chunk = None;
                ready!(self.poll_readers(cx));
                continue;
            };
            let now = self.shared.clock.now();
            let term = self.terms[&key];
            let mut ownership = self.shared.ownership.lock();
            let permission = ownership.try_deliver(now, (key, term), offset, finish);
            drop(ownership);
            match permission {
                Permission::Granted => {
                    if finish == Finish::Implied && self.implied.last() != Some(&(key, term)) {
                        self.implied.push((key, term));
                    }
                    let record = chunk.next().expect("it has a record");
                    return Poll::Ready(Some(Delivery { record, key, term }));
                }
                Permission::Revoked => self.remove_reader(key),
                Permission::NoLease => return Poll::Pending,
            }
        }
        Poll::Ready(None)
    }

    /// Like [`Self::poll_record`], for a record that the application's next call finishes.
    pub fn poll_implied(&mut self, cx: &mut Context<'_>) -> Poll<Option<ConsumedRecord>> {
        let next = self.poll_record(cx, Finish::Implied);
        next.map(|delivery| delivery.map(|it| it.record))
    }

    /// Polls for the error that [`Self::poll_record`] announced. Has the end of a gap committed
    /// first, because a program that ends at the error would otherwise meet it at every start.
    pub fn poll_error(&mut self) -> Poll<ConsumeError> {
        let (error, gap) = self.error.as_ref().expect("an error is next");
        if let Some(Gap { key, term, next }) = *gap {
            let mut ownership = self.shared.ownership.lock();
            let committed = ownership.committed(key);
            if let Some(position) = ownership.position(key, term) {
                if position.delivered < next {
                    tracing::warn!(group = %self.shared.group, %error, "the group skips offsets");
                    let is_trim = matches!(error, ConsumeError::Trimmed { .. });
                    position.skip_to(next, if is_trim { next } else { committed });
                    self.shared.progressed.notify_one();
                }
                if committed < position.start {
                    ownership.awaits_task = true;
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
