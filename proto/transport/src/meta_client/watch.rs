//! Keeps metad's watch alive. It resumes by version at another member when one fails or stalls, and
//! it prefers the leader, which has each update first.

use super::config::MetaClientConfig;
use super::members::Members;
use super::metadata;
use futures::FutureExt;
use seamlog_grpc::{WatchRequest, WatchUpdate};
use seamlog_wire::identity::HistoryPoint;
use seamlog_wire::meta::{MetaItem, MetaUpdate};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_stream::Stream;
use tonic::{Code, Request, Status, Streaming};

/// The stream of metadata updates, each once and in version order. Only a snapshot, which comes
/// whole, may repeat a version or go back. Dropping the stream stops the watch.
pub struct MetaWatch {
    updates: mpsc::Receiver<MetaUpdate>,
    /// The task that runs the `WatchLoop`.
    task: JoinHandle<()>,
}

impl MetaWatch {
    /// Starts to watch for versions above `after_version`. `who` names this process in metad's log.
    pub(super) fn start(
        members: Arc<Members>,
        config: MetaClientConfig,
        after_version: u64,
        who: String,
    ) -> Self {
        let (sender, updates) = mpsc::channel(config.watch_queue.max(1));
        let leader = members.follow_leader();
        let watch = WatchLoop {
            members,
            config,
            who,
            version: after_version,
            history: None,
            leader,
            sender,
        };
        MetaWatch {
            updates,
            task: seamlog_work::spawn(watch.run()),
        }
    }

    /// Returns the next update, or `None` while the runtime shuts down. Cancel safe.
    pub async fn next(&mut self) -> Option<MetaUpdate> {
        self.updates.recv().await
    }
}

impl Stream for MetaWatch {
    type Item = MetaUpdate;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<MetaUpdate>> {
        self.updates.poll_recv(cx)
    }
}

impl Drop for MetaWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// An open watch stream at one member.
struct MemberStream {
    /// The member's index.
    at: usize,
    stream: Streaming<WatchUpdate>,
    /// The items of a snapshot whose last part has not arrived.
    parts: Vec<MetaItem>,
    /// The leader that the member named, if that is another member.
    leader: Option<usize>,
    /// The stream has delivered a whole update or a keep-alive.
    flows: bool,
}

/// Returns the update, or `None` for a part of a snapshot that is not complete. All parts but
/// the last have version 0.
fn assemble(parts: &mut Vec<MetaItem>, mut update: MetaUpdate) -> Option<MetaUpdate> {
    if !update.reset {
        return Some(update);
    }
    if update.version == 0 && !update.items.is_empty() {
        parts.append(&mut update.items);
        return None;
    }
    if !parts.is_empty() {
        parts.append(&mut update.items);
        update.items = std::mem::take(parts);
    }
    Some(update)
}

/// The task behind a `MetaWatch`.
struct WatchLoop {
    members: Arc<Members>,
    config: MetaClientConfig,
    /// This process's name, for metad's log.
    who: String,
    /// The version of the last update passed to the consumer; at first `after_version`. A new
    /// stream resumes after it.
    version: u64,
    /// The history that the last update belonged to; `None` until an update names one.
    history: Option<HistoryPoint>,
    /// Signals when other calls learn of a new leader.
    leader: watch::Receiver<Option<usize>>,
    sender: mpsc::Sender<MetaUpdate>,
}

impl WatchLoop {
    async fn run(mut self) {
        let mut at = self.members.leader().unwrap_or(0);
        let mut tries = 0;
        let mut warned = false;
        loop {
            match self.open(at).await {
                Ok(mut source) => {
                    let why = self.follow(&mut source, &mut tries).await;
                    self.members.watch_may_lag.store(true, Ordering::Relaxed);
                    at = source.at;
                    warned = false;
                    let member = &self.members.get(at).name;
                    tracing::info!(%member, %why, "the watch ended; trying another member");
                }
                Err(why) if why.code() == Code::FailedPrecondition && !warned => {
                    warned = true;
                    let member = &self.members.get(at).name;
                    let why = why.message();
                    tracing::warn!(%member, why, "a member has another history; ignoring it");
                }
                Err(why) => {
                    let member = &self.members.get(at).name;
                    tracing::debug!(%member, %why, "cannot watch this metadata member");
                }
            }
            tries += 1;
            let other_leader = self.members.leader().filter(|leader| *leader != at);
            at = other_leader.unwrap_or((at + 1) % self.members.count());
            tokio::time::sleep(self.config.backoff(tries)).await;
        }
    }

    /// Opens a stream at member `at`, or at the leader that it names if a first snapshot is due. A
    /// watch that resumes must not wait for a leader that it may be cut off from.
    async fn open(&self, at: usize) -> Result<MemberStream, Status> {
        let mut source = self.open_at(at).await?;
        let leader = source.leader.take_if(|_| self.version == 0);
        Ok(self.open_at_leader(leader, at).await.unwrap_or(source))
    }

    /// Opens a stream at `leader`, unless that is unknown, unreachable or the `current` member.
    fn open_at_leader(
        &self,
        leader: Option<usize>,
        current: usize,
    ) -> impl Future<Output = Option<MemberStream>> + use<> {
        let opening = leader
            .filter(|at| *at != current)
            .map(|at| self.open_at(at));
        async { opening?.await.ok() }
    }

    /// Opens a stream at member `at`.
    fn open_at(&self, at: usize) -> impl Future<Output = Result<MemberStream, Status>> + use<> {
        let mut client = metadata(self.members.channel(at));
        let request = WatchRequest {
            after_version: self.version,
            who: self.who.clone(),
            release: Some(self.config.release.clone()),
        };
        let request = self.members.seen.attach(Request::new(request));
        let members = self.members.clone();
        let patience = self.config.attempt_timeout();
        async move {
            let answer = tokio::time::timeout(patience, client.watch(request)).await;
            let answer = answer.map_err(|_| Status::deadline_exceeded("no answer"))?;
            let answer = answer.inspect_err(|why| members.level.note_failure(why))?;
            let leader = members.named_in(answer.metadata(), Some(at));
            let stream = answer.into_inner();
            let parts = Vec::new();
            Ok(MemberStream {
                at,
                stream,
                parts,
                leader: leader.filter(|leader| *leader != at),
                flows: false,
            })
        }
    }

    /// Notes the point to which `update` leads. Returns false if the process must not act on it.
    fn note_history(&mut self, update: &MetaUpdate) -> bool {
        let named = update.items.iter().rev().find_map(|item| {
            let MetaItem::History(point) = item else {
                return None;
            };
            Some(*point)
        });
        let version = update.version;
        let point = named.or(self.history.map(|last| HistoryPoint { version, ..last }));
        let fits = point.is_none_or(|point| self.members.seen.note(point));
        if fits {
            self.history = point;
        }
        fits
    }

    /// Passes updates on until the stream fails, and returns the reason. Moves `source` to each new
    /// leader, and resets the backoff counter `tries` with each message.
    async fn follow(&mut self, source: &mut MemberStream, tries: &mut u32) -> String {
        let mut to_leader = std::pin::pin!(self.open_at_leader(source.leader, source.at).fuse());
        let mut flows_since = None;
        loop {
            let config = &self.config;
            let stall_ms = if source.flows {
                config.stall_ms
            } else {
                config.first_update_ms
            };
            let stall = std::time::Duration::from_millis(stall_ms);
            let message = tokio::select! {
                message = tokio::time::timeout(stall, source.stream.message()) => message,
                Ok(()) = self.leader.changed() => {
                    let leader = *self.leader.borrow_and_update();
                    to_leader.set(self.open_at_leader(leader, source.at).fuse());
                    continue;
                }
                Some(better) = &mut to_leader => {
                    *source = better;
                    continue;
                }
            };
            let message = match message {
                Err(_) => return "the member sent no keep-alive".to_owned(),
                Ok(Err(status)) => {
                    self.members.level.note_failure(&status);
                    return status.message().to_owned();
                }
                Ok(Ok(None)) => return "the member ended the stream".to_owned(),
                Ok(Ok(Some(message))) => message,
            };
            *tries = 0;
            self.members.learn(&message.members);
            let update = match MetaUpdate::decode(&message.update) {
                Ok(update) => assemble(&mut source.parts, update),
                Err(why) => return format!("an update does not parse: {why}"),
            };
            source.flows |= update.is_some();
            // An update without a newer version is a keep-alive.
            if let Some(update) = update.filter(|new| new.reset || new.version > self.version) {
                if !self.note_history(&update) {
                    return "the member belongs to another lineage or cluster".to_owned();
                }
                self.version = update.version;
                self.members.seen.cluster.note_level(message.format_level);
                // Dropping the receiver aborts this task.
                let _ = self.sender.send(update).await;
            }
            // A move to the leader in the middle of a snapshot would start that snapshot again.
            if source.flows {
                self.members
                    .note_announced(message.term, &message.leader, source.at);
                // The first updates of a stream are those that the process has missed.
                if flows_since.get_or_insert_with(Instant::now).elapsed() >= stall {
                    self.members.watch_may_lag.store(false, Ordering::Relaxed);
                }
            }
        }
    }
}

#[test]
fn half_a_snapshot_reaches_nobody_so_no_acl_comes_without_its_exception() {
    let acls = ["allow User:a read topic:*", "deny User:a read topic:wages"];
    let add = seamlog_wire::policy::PolicyChange::AddAcl;
    let acls = acls.map(|it| MetaItem::Policy(add(it.parse().expect("valid"))));
    let part = |version: u64, items: &[MetaItem]| MetaUpdate {
        version,
        reset: true,
        items: items.to_vec(),
    };
    let mut parts = Vec::new();
    assert_eq!(assemble(&mut parts, part(0, &acls[..1])), None);
    assert_eq!(
        assemble(&mut parts, part(9, &acls[1..])),
        Some(part(9, &acls))
    );
    assert!(parts.is_empty());
}
