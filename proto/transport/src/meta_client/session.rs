//! A node's session with metad's leader: a stream of heartbeats, each answered before the next.

use super::config::MetaClientConfig;
use super::members::Members;
use super::metadata;
use crate::grpc::Channel;
use seamlog_grpc as rpc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// The two directions of a new session.
type Opened = (
    mpsc::Sender<rpc::HeartbeatRequest>,
    Streaming<rpc::HeartbeatResponse>,
);

/// Opens a session on `channel`, with `first` as its first heartbeat.
pub(super) async fn open(
    channel: Channel,
    first: rpc::HeartbeatRequest,
    members: &Members,
) -> Result<Response<Opened>, Status> {
    let (beats, stream) = mpsc::channel(1);
    beats.try_send(first).expect("a new queue has room");
    let response = metadata(channel)
        .session(
            members
                .seen
                .attach(Request::new(ReceiverStream::new(stream))),
        )
        .await?;
    Ok(response.map(|answers| (beats, answers)))
}

/// An open session. Dropping it ends it, and the leader declares the node dead unless it opens a
/// new one in time.
pub struct MetaSession {
    members: Arc<Members>,
    /// The index of the member at the other end: the presumed leader when the session opened, if
    /// there was one. It is forgotten as leader if an answer times out.
    member: Option<usize>,
    /// How long the answer to one heartbeat may take.
    patience: Duration,
    /// Takes the place of `patience` once a watch has named another leader.
    patience_if_replaced: Duration,
    beats: mpsc::Sender<rpc::HeartbeatRequest>,
    answers: Streaming<rpc::HeartbeatResponse>,
    /// When the last heartbeat was sent; for the first one, when the session was created.
    sent: Instant,
    /// The round trip of the last answered heartbeat.
    round_trip: Duration,
}

impl MetaSession {
    /// Wraps the streams that `open` returned. The wait for the first answer starts now.
    pub(super) fn new(
        members: Arc<Members>,
        config: &MetaClientConfig,
        beats: mpsc::Sender<rpc::HeartbeatRequest>,
        answers: Streaming<rpc::HeartbeatResponse>,
    ) -> Self {
        let member = members.leader();
        MetaSession {
            members,
            member,
            patience: config.attempt_timeout(),
            patience_if_replaced: Duration::from_millis(config.stall_ms),
            beats,
            answers,
            sent: Instant::now(),
            round_trip: Duration::ZERO,
        }
    }

    /// Returns the round trip of the last answered heartbeat, or zero before the first answer.
    pub fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// Waits for the answer to the last heartbeat.
    ///
    /// # Errors
    /// The connection broke, or the leader stepped down or did not answer in time. The session has
    /// then ended, and the caller opens a new one.
    pub async fn answer(&mut self) -> Result<rpc::HeartbeatResponse, Status> {
        let members = &self.members;
        let member = self.member;
        let overdue = self.sent + self.patience_if_replaced;
        let replaced = async move {
            tokio::time::sleep_until(overdue).await;
            let mut changes = members.follow_leader();
            changes.mark_changed();
            members.next_announced(&mut changes, member).await
        };
        let answer = tokio::time::timeout_at(self.sent + self.patience, self.answers.message());
        let answer = tokio::select! {
            biased;
            answer = answer => answer,
            _ = replaced, if member.is_some() => {
                return Err(Status::unavailable("another member has become the leader"));
            }
        };
        match answer {
            Ok(Ok(Some(answer))) => {
                self.round_trip = self.sent.elapsed();
                Ok(answer)
            }
            Ok(Ok(None)) => Err(Status::unavailable("the leader ended the session")),
            Ok(Err(status)) => Err(self.learn_from(status)),
            Err(_) => {
                if let Some(silent) = self.member {
                    self.members.forget_leader(silent);
                }
                Err(Status::deadline_exceeded(
                    "the leader gave no answer to a heartbeat in time",
                ))
            }
        }
    }

    /// Sends the next heartbeat and starts the timeout of its `answer`. Fails if the session has
    /// ended.
    pub async fn beat(&mut self, beat: rpc::HeartbeatRequest) -> Result<(), Status> {
        self.sent = Instant::now();
        self.beats
            .send(beat)
            .await
            .map_err(|_| Status::unavailable("the session has ended"))
    }

    /// Waits until the session ends, and returns the reason. Call it only while no answer is due.
    pub async fn over(&mut self) -> Status {
        match self.answers.message().await {
            Ok(Some(_)) => Status::internal("the leader answered a heartbeat that was never sent"),
            Ok(None) => Status::unavailable("the leader ended the session"),
            Err(status) => self.learn_from(status),
        }
    }

    /// Records the new leader if `status` names one, and returns `status`.
    fn learn_from(&self, status: Status) -> Status {
        if let Some(leader) = self.members.named_in(status.metadata(), self.member) {
            self.members.set_leader(leader);
        }
        status
    }
}
