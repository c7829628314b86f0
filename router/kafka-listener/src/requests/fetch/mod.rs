//! `Fetch`: the shell around a connection's [`Fetcher`]. It opens the cursors, and waits on them.

mod encode;

use super::offsets_topic::check_fetch;
use super::steer::Steer;
use crate::budget::RequestMemory;
use bytes::Bytes;
use encode::FetchAnswer;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchRequest;
use router_kafka_core::fetch::{self, Answer, Delay, Fetch, Fetcher, Progress, Topic};
use router_service::{Cursor, Meter, News, RangeName, Session};
use seamlog_transport::pool::Held;
use seamlog_wire::batch::for_kafka;
use seamlog_wire::topic::validate_user_name;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};
use tokio::time::{sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// The first version whose clients know `KAFKA_STORAGE_ERROR`.
const STORAGE_ERROR_VERSION: i16 = 6;
/// The first version that names topics by id.
const TOPIC_ID_VERSION: i16 = 13;
/// A cursor that no fetch wants stays open for between one and two times this long.
const IDLE: Duration = Duration::from_secs(10);
/// The same while memory is short, while other readers of the principal wait for theirs, and while
/// consumers move to other routers.
const SHORT_IDLE: Duration = Duration::from_secs(1);

/// What a connection keeps between its fetches. Dropping it closes the cursors.
pub struct Fetches {
    /// A fetch holds the lock until it is answered.
    fetcher: Arc<Mutex<Fetcher<KafkaCursor>>>,
    /// All cursors of the connection notify it.
    news: Arc<News>,
    /// Counts the memory of the last fetch's partitions against the principal.
    held: Held,
    meter: Meter,
    /// Tells the task in `_closer` that an answer had records, so the cursors may hold more.
    delivered: Arc<Notify>,
    _closer: AbortOnDropHandle<()>,
}

impl Fetches {
    /// Starts the task that closes idle cursors.
    pub fn new(session: &Session) -> Self {
        let fetcher = Arc::new(Mutex::new(Fetcher::default()));
        let delivered = Arc::new(Notify::new());
        let closer = close_idle_cursors(session.clone(), fetcher.clone(), delivered.clone());
        Fetches {
            fetcher,
            news: Arc::default(),
            held: session.keep_empty(),
            meter: session.fetch_meter(),
            delivered,
            _closer: AbortOnDropHandle::new(seamlog_work::spawn(closer)),
        }
    }

    /// Answers one fetch, and grows `part` to cover a copy of the records.
    pub async fn serve(
        &mut self,
        session: &Session,
        steer: &mut Steer,
        version: i16,
        request: FetchRequest,
        part: &mut RequestMemory<'_>,
    ) -> FetchAnswer {
        let mut fetcher = self.fetcher.lock().await;
        let clock = session.clock();
        let by_id = version >= TOPIC_ID_VERSION;
        let isolation = fetch::isolation_of(request.isolation_level);
        let begun = fetcher.begin(clock.now(), &request, by_id, |topic, index, from| {
            let name = range_name(session, topic, index, by_id)?;
            let cursor = session.cursor(name, from, isolation, self.news.clone());
            let cursor = cursor.map_err(|error| partition_error(&error, version))?;
            Ok(KafkaCursor { cursor, version })
        });
        if begun.is_ok() {
            fetcher.steer(|it| steer.place_fetch(session, it.cursor.range(), &request.rack_id));
        }
        drop(request);
        let fetch = match begun {
            Ok(fetch) => fetch,
            Err(error) => {
                let mut refusal = Answer::default();
                refusal.response.error_code = error.code();
                return FetchAnswer(refusal);
            }
        };
        let slow_node = Delay::Node(cluster_error(version));
        if !self.held.try_resize(fetcher.memory_bytes()) {
            fetcher.fail(partition_error(&session.overloaded(), version));
            let mut refused = std::mem::take(&mut *fetcher);
            self.held.resize(0);
            let mut refusal = refused.answer(clock.now(), &fetch, slow_node);
            refusal.response.session_id = 0;
            return FetchAnswer(refusal);
        }
        self.until_due(session, &mut fetcher, &fetch).await;
        part.grow_to(fetcher.ready_bytes(&fetch)).await;
        if session.stop().is_cancelled() {
            fetcher.fail(ResponseError::NotLeaderOrFollower);
        }
        // Its client renews only before its next request, which must find the connection open.
        if session.is_expired() {
            *fetcher = Fetcher::default();
            self.held.resize(0);
            return FetchAnswer(Answer::without_session(&fetch));
        }
        let pause_ms = self.meter.pause_ms();
        let delay = if pause_ms > 0 {
            Delay::Quota
        } else {
            slow_node
        };
        let mut answer = fetcher.answer(clock.now(), &fetch, delay);
        if answer.records.iter().any(|it| !it.is_empty()) {
            self.delivered.notify_one();
        }
        answer.response.throttle_time_ms = pause_ms.into();
        FetchAnswer(answer)
    }

    /// Waits until `fetch` is due, the router stops or the client's token expires.
    async fn until_due(
        &self,
        session: &Session,
        fetcher: &mut Fetcher<KafkaCursor>,
        fetch: &Fetch,
    ) {
        let clock = session.clock();
        let mut stop = pin!(session.stop().cancelled());
        let mut expiry = pin!(session.until_expired());
        loop {
            let due = fetcher.due(fetch);
            if due <= clock.now() {
                return;
            }
            tokio::select! {
                biased;
                () = &mut stop => return,
                () = &mut expiry => return,
                () = self.news.notified() => {}
                () = sleep_until(clock.instant(due)) => return,
            }
        }
    }
}

/// Closes idle cursors. It uses [`SHORT_IDLE`] while others need their memory. It also does so
/// after a router has joined or left, because the consumer may now read their partitions elsewhere.
/// The task checks each second if the connection has lately `delivered` records.
async fn close_idle_cursors(
    session: Session,
    fetcher: Arc<Mutex<Fetcher<KafkaCursor>>>,
    delivered: Arc<Notify>,
) {
    let mut looks_left = 0;
    loop {
        tokio::select! {
            biased;
            () = session.memory_shortage() => sleep(SHORT_IDLE).await,
            () = sleep(SHORT_IDLE), if looks_left > 0 => looks_left -= 1,
            () = delivered.notified(), if looks_left == 0 => looks_left = IDLE.as_secs() + 1,
            () = sleep(IDLE) => {}
        }
        let is_wanted = session.is_memory_short() || session.has_waiting_readers();
        let now = session.clock().now();
        let history = session.broker_history();
        let is_moving = history.settled_within(now, IDLE.as_millis() as u64);
        let idle = if is_wanted || is_moving {
            SHORT_IDLE
        } else {
            IDLE
        };
        let mut fetcher = fetcher.lock().await;
        fetcher.close_idle(session.clock().now(), idle.as_micros() as u64);
    }
}

fn range_name(
    session: &Session,
    topic: &Topic,
    index: i32,
    by_id: bool,
) -> Result<RangeName, ResponseError> {
    let unknown = ResponseError::UnknownTopicOrPartition;
    let index = u32::try_from(index).map_err(|_| unknown)?;
    if by_id {
        let view = session.topic_by_uuid(topic.id.as_u128());
        let view = view.ok_or(ResponseError::UnknownTopicId)?;
        check_fetch(session, &view.name)?;
        return Ok(RangeName::new(view.name, Some(view.id), index));
    }
    let name = topic.name.as_str();
    if validate_user_name(name).is_err() {
        return Err(unknown);
    }
    check_fetch(session, name)?;
    Ok(RangeName::new(name.to_owned(), None, index))
}

/// Returns Kafka's code for the failure of a cursor. Consumers retry after only a few codes, so
/// every failure of the cluster becomes one of those.
fn partition_error(error: &WireError, version: i16) -> ResponseError {
    let code = error.code;
    let lacks_topic = matches!(code, ErrorCode::UnknownTopic | ErrorCode::TopicDeleted);
    if matches!(
        code,
        ErrorCode::Trimmed { .. } | ErrorCode::OffsetOutOfRange
    ) {
        ResponseError::OffsetOutOfRange
    } else if lacks_topic && version >= TOPIC_ID_VERSION {
        ResponseError::UnknownTopicId
    } else if lacks_topic || code == ErrorCode::UnknownRange {
        ResponseError::UnknownTopicOrPartition
    } else if code == ErrorCode::NotAuthorized {
        ResponseError::TopicAuthorizationFailed
    } else {
        cluster_error(version)
    }
}

fn cluster_error(version: i16) -> ResponseError {
    if version >= STORAGE_ERROR_VERSION {
        ResponseError::KafkaStorageError
    } else {
        ResponseError::NotLeaderOrFollower
    }
}

/// A cursor whose batches and errors are Kafka's.
struct KafkaCursor {
    cursor: Cursor,
    /// The version of the fetch that opened it.
    version: i16,
}

impl fetch::Cursor for KafkaCursor {
    fn offset(&self) -> Offset {
        self.cursor.offset()
    }

    fn read_ahead(&mut self, bytes: usize) {
        self.cursor.read_ahead(bytes);
    }

    fn progress(&self) -> Result<Progress, ResponseError> {
        let progress = self.cursor.progress();
        progress.map_err(|error| partition_error(&error, self.version))
    }

    fn take(&mut self, max_bytes: usize, at_least_one: bool) -> Vec<Bytes> {
        let runs = self.cursor.take(max_bytes, at_least_one);
        for_kafka(&runs).expect("the relay has parsed each header")
    }
}
