//! Serves the requests of one connection, and answers them in their order.
//!
//! As in Kafka, a request starts when the one before it has its answer. Only a Produce does not
//! wait for the acks of earlier ones, so that their batches share a sync.

use super::auth::until_distrusted;
use super::budget::{Budget, RequestMemory, SMALL_BYTES};
use super::charges::cost_of;
use super::end::End;
use super::frames::{Reader, Writer};
use super::login::{Handshake, Login};
use super::metrics::KafkaMetrics;
use super::requests::{Context, Handlers, Produced, Reply};
use futures::future::{BoxFuture, FutureExt};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;
use router_kafka_core::apis::Request;
use router_kafka_core::guard::Head;
use router_kafka_core::idle::IdleLimit;
use router_service::{Meter, Service, Session};
use seamlog_transport::handshake_slots::HandshakeSlots;
use seamlog_transport::tls::Lease;
use seamlog_wire::ErrorCode;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// The most Produce requests of one connection that wait for their acks.
const MAX_UNANSWERED: usize = 64;
/// How long a router that evicts a client, or sends it away, still tries to ack its batches.
const LAST_ACKS: Duration = Duration::from_millis(500);
/// How long a stopping router keeps a consumer's connection, so that the consumer can reach its new
/// leader first. librdkafka reports that all brokers are down when it loses its last connection.
pub const HANDOVER: Duration = Duration::from_millis(1_500);

/// What a listener lends to each of its connections.
#[derive(Clone, Copy)]
pub struct Lent<'c> {
    pub service: &'c Service,
    pub slots: &'c HandshakeSlots,
    pub metrics: &'c KafkaMetrics,
}

/// Why a session serves no more requests.
pub enum Outcome {
    Ended(End),
    /// The holder of a certificate begins a login, which gives the connection another session.
    LogsIn(Handshake),
}

impl From<End> for Outcome {
    fn from(end: End) -> Self {
        Outcome::Ended(end)
    }
}

/// Serves requests until the session must end, and returns why. A stopping router keeps its other
/// connections open until `drain` is taken or dropped.
pub async fn serve(
    cx: Context,
    lease: Option<&Lease>,
    idle_limit: &mut IdleLimit,
    reader: &mut Reader,
    writer: &Writer,
    lent: Lent<'_>,
    drain: &mut Option<TaskTrackerToken>,
) -> Outcome {
    let session = cx.session.clone();
    let _held = match cx.session.keep_connection(SMALL_BYTES) {
        Ok(held) => held,
        Err(error) if session.is_evicted() => return End::cut("memory", error.detail).into(),
        Err(error) => return End::cut("full", error.detail).into(),
    };
    let budget = &Budget(cx.session.shares().kafka.clone());
    let mut connection = Connection {
        // A child token has a lock of its own, so connections do not contend for one.
        stop: cx.session.stop().child_token(),
        may_log_in: cx.listener.takes_sasl(),
        handlers: Handlers::new(cx, lent.metrics),
        session: &session,
        requests: session.requests(),
        unanswered: Unanswered(VecDeque::new()),
        idle_limit,
        reader,
        writer,
        budget,
        lent,
        drain,
    };
    let end = tokio::select! {
        biased;
        why = session.until_closed() => {
            let is_evicted = why.code == ErrorCode::Overloaded;
            End::cut(if is_evicted { "memory" } else { "revoked" }, why.detail).into()
        }
        why = session.until_sent_away() => {
            let _ = timeout(LAST_ACKS, connection.unanswered.shrink_to(0)).await;
            return End::cut("withdrawn", why).into();
        }
        end = until_distrusted(lease) => end.into(),
        end = connection.serve_all() => end,
    };
    connection.unanswered.finish(session.until_evicted()).await;
    end
}

struct Connection<'c> {
    stop: CancellationToken,
    handlers: Handlers,
    session: &'c Session,
    requests: &'c Meter,
    unanswered: Unanswered<'c>,
    /// A certificate's holder may log in only before its first request after ApiVersions.
    may_log_in: bool,
    idle_limit: &'c mut IdleLimit,
    reader: &'c mut Reader,
    writer: &'c Writer,
    budget: &'c Budget,
    lent: Lent<'c>,
    drain: &'c mut Option<TaskTrackerToken>,
}

impl Connection<'_> {
    async fn serve_all(&mut self) -> Outcome {
        loop {
            if let Err(end) = self.serve_next().await {
                return end;
            }
        }
    }

    async fn serve_next(&mut self) -> Result<(), Outcome> {
        let (session, budget, writer) = (self.session, self.budget, self.writer);
        // The producers of a stalled range must leave memory for the others.
        let most = if budget.is_half_used() {
            1
        } else {
            MAX_UNANSWERED
        };
        self.unanswered.shrink_to(most - 1).await?;
        self.until_request().await?;
        let mut part = budget.part();
        let request = self
            .unanswered
            .during(self.reader.read(&mut part))
            .await??;
        let head = request.head();
        let key = head.api.key;
        self.lent.metrics.count_request(key);
        let is_handshake = key == ApiKey::SaslHandshake && head.version > 0;
        if !is_handshake && session.is_expired() {
            return Err(End::cut("expired", session.end_expired()).into());
        }
        let cost = cost_of(&request);
        if key != ApiKey::Produce {
            self.unanswered.shrink_to(0).await?;
            self.requests.pass(cost).await;
        }
        // These wait as long as their client wants, so they hold no budgeted memory and end when it
        // leaves.
        let waits = matches!(key, ApiKey::Fetch | ApiKey::JoinGroup | ApiKey::SyncGroup);
        if waits {
            part.release();
        }
        let (header, request) = request.decode().map_err(End::from)?;
        // A renewal needs version 1, whose messages say that they belong to it.
        let renews = session.has_logged_in() && head.version > 0;
        if let Request::SaslHandshake(asked) = &request
            && (renews || (self.may_log_in && !session.has_logged_in()))
        {
            let mechanism = asked.mechanism.clone();
            let handshake = Handshake { head, mechanism };
            if !renews {
                return Err(Outcome::LogsIn(handshake));
            }
            part.release();
            return Ok(Box::pin(self.renew(handshake)).await?);
        }
        self.may_log_in &= key == ApiKey::ApiVersions;
        self.idle_limit.note(&request);
        self.handlers.begin(head.version, header);
        let reply = tokio::select! {
            biased;
            reply = self.unanswered.during(self.handlers.serve(request, &mut part)) => reply?,
            Err(end) = self.reader.until_request(), if waits => return Err(end.into()),
        };
        if let Reply::AfterAcks(produced) | Reply::Never(produced) = &reply
            && let Some(rest) = produced.written.rest_of(cost)
        {
            self.unanswered.during(self.requests.pass(rest)).await?;
        }
        let answer: BoxFuture<'_, Result<(), End>> = match reply {
            Reply::Now(response) => {
                if key != ApiKey::Fetch {
                    self.requests
                        .charge(response.size(head.version).unwrap_or(0));
                }
                return Ok(writer.write(head, response, part).await?);
            }
            Reply::AfterAcks(produced) => {
                Box::pin(acknowledge(session, produced, head, writer, part))
            }
            Reply::Never(produced) => Box::pin(expect_success(session, produced, part)),
        };
        self.unanswered.0.push_back(answer);
        Ok(())
    }

    async fn renew(&mut self, handshake: Handshake) -> Result<(), End> {
        let cx = self.handlers.context();
        // The slot gives only the address's queue, so a flood of strangers ousts no renewal.
        let slot = self.lent.slots.enter(cx.peer.ip());
        let login = Login {
            service: self.lent.service,
            methods: &cx.listener.methods,
            peer: cx.peer,
            queue: &slot.queue,
            reader: self.reader,
            writer: self.writer,
        };
        login.run(handshake, Some(self.session)).await.map(drop)
    }

    /// Sends answers until the next request arrives. Fails if the router stops and owes none.
    async fn until_request(&mut self) -> Result<(), End> {
        let unanswered = &mut self.unanswered;
        let stop = &self.stop;
        let session = self.session;
        let drain = &mut *self.drain;
        let is_consumer = self.handlers.has_fetched();
        let idle_limit = *self.idle_limit;
        let ending = async move {
            unanswered.shrink_to(0).await?;
            let changed_within =
                |ms| (session.broker_history()).changed_within(session.clock().now(), ms);
            let idle_limit = Duration::from_millis(idle_limit.ms(changed_within));
            let stops = timeout(idle_limit, stop.cancelled()).await.is_ok();
            if stops && is_consumer && session.brokers().has_others() {
                *drain = None;
                sleep(HANDOVER).await;
            }
            Err::<(), End>(End::Quiet)
        };
        tokio::select! {
            biased;
            arrived = self.reader.until_request() => arrived,
            end = ending => end,
        }
    }
}

async fn acknowledge(
    session: &Session,
    produced: Produced,
    head: Head,
    writer: &Writer,
    part: RequestMemory<'_>,
) -> Result<(), End> {
    let response = produced.response(session).await;
    writer.write(head, Box::new(response), part).await
}

/// Fails if a batch does. A client with `acks=0` learns of that only from a closed connection.
async fn expect_success(
    session: &Session,
    produced: Produced,
    _part: RequestMemory<'_>,
) -> Result<(), End> {
    for topic in produced.response(session).await.responses {
        for partition in topic.partition_responses {
            if let Some(error) = ResponseError::try_from_code(partition.error_code) {
                let detail = format!("a batch with acks=0 failed with {error}; use acks=all");
                return Err(End::cut("acks_0", detail));
            }
        }
    }
    Ok(())
}

/// One future for each Produce, which waits for its acks and answers it. Only the first one runs.
struct Unanswered<'c>(VecDeque<BoxFuture<'c, Result<(), End>>>);

impl Unanswered<'_> {
    /// Answers requests until at most `count` are left. A failure drops them all. Cancel safe.
    async fn shrink_to(&mut self, count: usize) -> Result<(), End> {
        while self.0.len() > count {
            if let Err(end) = self.0[0].as_mut().await {
                self.0.clear();
                return Err(end);
            }
            self.0.pop_front();
        }
        Ok(())
    }

    /// Answers the last requests of a connection that ends. It gives up soon after `eviction`,
    /// because the router needs their memory, and a client can delay each answer by not reading.
    async fn finish(mut self, eviction: impl Future) {
        tokio::select! {
            biased;
            _ = self.shrink_to(0) => {}
            () = eviction.then(|_| sleep(LAST_ACKS)) => {}
        }
    }

    /// Runs `work`, and answers requests meanwhile.
    async fn during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, End> {
        tokio::select! {
            biased;
            Err(end) = self.shrink_to(0) => Err(end),
            done = work => Ok(done),
        }
    }
}

/// Regression: an evicted client that did not read kept its memory for 30 s per answer.
#[tokio::test(start_paused = true)]
async fn only_an_eviction_cuts_the_last_answers_short() {
    let millis = Duration::from_millis;
    let slow_answer = || async move { sleep(millis(30_000)).map(Ok).await }.boxed();
    for (eviction_ms, end_ms) in [(0, 500), (40_000, 40_500), (99_000, 60_000)] {
        let began = tokio::time::Instant::now();
        let answers = Unanswered([slow_answer(), slow_answer()].into());
        answers.finish(sleep(millis(eviction_ms))).await;
        assert_eq!(began.elapsed(), millis(end_ms));
    }
}
