//! The group consumer. Members of a group share a topic's ranges and resume at committed offsets.

mod admin;
mod builder;
mod log;
mod member_loop;
mod ownership;

pub use admin::{GroupInfo, GroupMember, GroupRange, GroupTopic, Groups, ResetTo};
pub use builder::GroupConsumerBuilder;

use crate::consumer::{BatchCursor, ReadFrom, TopicReader, resolve};
use crate::{CommitError, ConsumeError, ConsumedRecord, GroupError};
use client_core::group::member::Claims;
use futures::{Stream, StreamExt};
use member_loop::{CommitReply, MemberRequest};
use ownership::{AssignedRange, MemberShared, Permission};
use seam_wire::Offset;
use seam_wire::msg::TailFrom;
use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::{mpsc, oneshot};

/// A member's status and ranges at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// False until the member's join is confirmed, and again while it rejoins.
    pub joined: bool,
    /// The number of joins, leaves, evictions and resets in the group, as far as the member has
    /// read the group's log.
    pub generation: u64,
    /// The member's ranges by index, including those that it is handing over. Each has the next
    /// offset to deliver, once that is known.
    pub ranges: BTreeMap<u32, Option<Offset>>,
    /// The number of ranges that other members are handing over to this one.
    pub waiting: u32,
    /// How often the member had to rejoin, because it was evicted or lost its place in the group's
    /// log.
    pub evictions: u64,
}

/// A member of a consumer group. It reads its share of a topic's ranges, each in order, from the
/// group's committed offsets. Some member gets each record at least once. A record is delivered
/// again only if it was uncommitted when its range moved: because its member died, was silent for
/// the session timeout, or did not finish the record in time.
///
/// Asking for a record marks the previous one as processed. By default the member commits processed
/// records in the background.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use seamlog::{Client, ClientConfig};
///
/// let client = Client::connect(ClientConfig::load("client.toml")?)?;
/// let mut consumer = client.consumer("events").group("billing").build().await?;
/// while let Some(record) = consumer.next().await {
///     let record = record?;
///     println!("{}/{}: {:?}", record.range, record.offset, record.value);
/// #   break;
/// }
/// consumer.close().await?;
/// # Ok(())
/// # }
/// ```
///
/// The consumer also implements [`Stream`]. It keeps its ranges while nobody polls it. Dropping it
/// leaves the group; auto commit then covers all records except the last one delivered.
pub struct GroupConsumer {
    /// The group's name.
    group: String,
    /// Where to start in a range without a committed offset.
    from: ReadFrom,
    /// Reads the ranges that the member owns and is not handing over.
    reader: TopicReader,
    /// The state that the background task and this consumer share: ranges, progress, lease.
    shared: Arc<MemberShared>,
    /// The queue to the member's background task. Dropping it makes the member leave.
    requests: mpsc::Sender<(MemberRequest, CommitReply)>,
    /// The ranges in `reader` by index, each with the term for which it was added. A term
    /// identifies one period in which the member owns the range.
    terms: BTreeMap<u32, u64>,
    /// The batch whose records are being delivered.
    chunk: Option<BatchCursor>,
    /// The range index and term of the record that the next poll marks as processed.
    last_delivered: Option<(u32, u64)>,
    /// For each range that has delivered records since the last confirmed
    /// [`GroupConsumer::commit`]: the term, and the offset after the last record. Auto commit does
    /// not clear it.
    uncommitted: Claims,
    /// The stream has yielded a final error, and yields `None` from now on.
    ended: bool,
}

impl fmt::Debug for GroupConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GroupConsumer({:?}, {:?})", self.reader, self.group)
    }
}

impl GroupConsumer {
    /// Marks the previous record as processed, and waits for the next record of the member's
    /// ranges. Returns `None` only after an error that is not [passing](ConsumeError::is_passing).
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<Result<ConsumedRecord, ConsumeError>> {
        StreamExt::next(self).await
    }

    /// Commits all records delivered so far, including the last one, and waits for up to
    /// `commit_timeout` until the group's log confirms it. Writes nothing if they are already
    /// committed. After `Unknown` the next call commits them again; after `Fenced` it does not.
    /// Cancel safe.
    pub async fn commit(&mut self) -> Result<(), CommitError> {
        let claims = self.uncommitted.clone();
        let result = self.request(MemberRequest::Commit(claims)).await;
        if let Ok(()) | Err(CommitError::Fenced { .. }) = result {
            self.uncommitted.clear();
        }
        result
    }

    /// Leaves the group, and waits for up to `commit_timeout` for confirmation. With auto commit,
    /// first commits all delivered records. After an error the member has left anyway, or the
    /// others evict it after its session timeout.
    pub async fn close(mut self) -> Result<(), CommitError> {
        self.request(MemberRequest::Close).await
    }

    /// Returns the member's current status and ranges.
    pub fn assignment(&self) -> Assignment {
        let ownership = self.shared.ownership.lock();
        let ranges = ownership.ranges.iter();
        Assignment {
            ranges: ranges.map(|(index, range)| (*index, range.next)).collect(),
            ..ownership.status
        }
    }

    async fn request(&mut self, request: MemberRequest) -> Result<(), CommitError> {
        let (reply, result) = oneshot::channel();
        // If the task has ended, this drops `reply`.
        let _ = self.requests.send((request, reply)).await;
        result.await.map_err(|_| {
            let (group, detail) = (self.group.clone(), "the member has stopped".to_owned());
            let failure = self.shared.ownership.lock().failure.clone();
            CommitError::Stopped(failure.unwrap_or(GroupError::Log { group, detail }))
        })?
    }

    /// Adds and removes readers, so that exactly the owned ranges that are not paused are read.
    fn sync_readers(&mut self) {
        let mut ownership = self.shared.ownership.lock();
        if !std::mem::take(&mut ownership.ranges_changed) {
            return;
        }
        let mut ranges = ownership.ranges.clone();
        drop(ownership);
        ranges.retain(|_, range| !range.paused);
        for (range, term) in self.terms.clone() {
            if ranges.get(&range).is_none_or(|owned| owned.term != term) {
                self.remove_reader(range);
            }
        }
        ranges.retain(|range, _| !self.terms.contains_key(range));
        for (range, AssignedRange { term, next, .. }) in ranges {
            self.terms.insert(range, term);
            let (shared, source) = (Arc::clone(&self.shared), Arc::clone(&self.reader.source));
            let from = next.map_or(self.from, ReadFrom::Offset);
            self.reader.add(range, move || {
                let (shared, source) = (Arc::clone(&shared), Arc::clone(&source));
                async move {
                    let start = resolve(&source, range, from).await?;
                    shared.ownership.lock().set_start(range, term, start);
                    shared.progressed.notify_one();
                    Ok(TailFrom::Offset(start))
                }
            });
        }
    }

    fn remove_reader(&mut self, range: u32) {
        self.terms.remove(&range);
        self.reader.remove(range);
        self.chunk.take_if(|chunk| chunk.batch.range == range);
    }

    /// Counts `offset` as delivered, if the member may deliver it.
    fn try_deliver(&mut self, range: u32, offset: Offset) -> Permission {
        let (now, term) = (self.reader.source.clock.now(), self.terms[&range]);
        let permission = self
            .shared
            .ownership
            .lock()
            .try_deliver(now, range, term, offset);
        if permission == Permission::Granted {
            self.last_delivered = Some((range, term));
            self.uncommitted.insert(range, (term, offset.plus(1)));
        }
        permission
    }

    /// Polls for a record that the member may deliver. While the member has no lease or no range,
    /// the background task wakes the caller.
    fn poll_record(&mut self, cx: &mut Context<'_>) -> Poll<Result<ConsumedRecord, ConsumeError>> {
        loop {
            self.sync_readers();
            let Some(offset) = self.chunk.as_ref().and_then(BatchCursor::peek_offset) else {
                self.chunk = None;
                let event = ready!(self.reader.poll_next(cx));
                if let Some(Err(ConsumeError::Lost { range, next, .. })) = event {
                    // Commit the gap like a record, so that the group does not hear of it again.
                    self.try_deliver(range, Offset(next.0 - 1));
                }
                match event.transpose()? {
                    None => return Poll::Pending,
                    chunk => self.chunk = chunk,
                }
                continue;
            };
            let range = self.chunk.as_ref().expect("it has a record").batch.range;
            match self.try_deliver(range, offset) {
                Permission::Granted => {
                    let record = self.chunk.as_mut().and_then(BatchCursor::next);
                    return Poll::Ready(Ok(record.expect("it has a record")));
                }
                Permission::Revoked => self.remove_reader(range),
                Permission::NoLease => return Poll::Pending,
            }
        }
    }
}

impl Stream for GroupConsumer {
    type Item = Result<ConsumedRecord, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        self.shared.consumer_waker.register(cx.waker());
        if let Some((range, term)) = self.last_delivered.take()
            && self.shared.ownership.lock().mark_processed(range, term)
        {
            self.shared.progressed.notify_one();
        }
        let failure = self.shared.ownership.lock().failure.clone();
        if let Some(error) = self.shared.ownership.lock().log_unreadable.take() {
            return Poll::Ready(Some(Err(ConsumeError::NoCopy { range: 0, error })));
        }
        let next = match failure {
            Some(failure) => Err(failure.into()),
            None => ready!(self.poll_record(cx)),
        };
        self.ended = next.as_ref().is_err_and(|error| !error.is_passing());
        Poll::Ready(Some(next))
    }
}
