//! The node's dealings with metad: heartbeats, reports and the watch.

use crate::bucket::Bucket;
use crate::compaction::Compactor;
use crate::control::meta_backup::MetaBackup;
use crate::control::registration::{MIN_PAUSE, Registration};
use crate::process::config::SegdConfig;
use crate::process::health::NodeHealth;
use crate::process::inbox::{Inbox, SentAt};
use crate::repair::Repairs;
use seamlog_grpc::HeartbeatRequest;
use seamlog_journal::Disk;
use seamlog_transport::meta_client::{MetaClient, MetaError};
use seamlog_wire::message::{Body, Form};
use seamlog_wire::report::Report;
use seamlog_wire::{Incarnation, NodeId, TraceContext};
use segd_core::io::{Input, ReportId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A new leader does not know the heads' sizes until it has asked for them and counted them. So
/// the list of topics over a quota of stored bytes only grows in this first part of a session.
const RECOUNT_TIME: Duration = Duration::from_secs(5);

/// Talks to metad for this process and passes the answers to the node loop.
pub struct MetadLink {
    pub client: MetaClient,
    pub config: SegdConfig,
    /// The number of this run of the process. Registrations, heartbeats and reports carry it.
    pub incarnation: Incarnation,
    pub registration: Registration,
    /// Supplies the load for heartbeats, and records whether metad answers.
    pub health: Arc<NodeHealth>,
    /// The data directory. Heartbeats report its free space.
    pub home: Arc<dyn Disk>,
    /// The node loop's queues, which get metad's answers and updates.
    pub inbox: Inbox,
    /// Takes the orders to repair copies.
    pub repairs: Arc<Repairs>,
    pub compactor: Arc<Compactor>,
    pub backup: Arc<MetaBackup>,
    /// Takes the jobs in the bucket, if the node has one.
    pub bucket: Option<Arc<Bucket>>,
    /// The highest format level that this process has written to its data folder, or has tried to.
    pub marked: tokio::sync::watch::Sender<u32>,
}

impl MetadLink {
    /// Sends a report in the background. The core always gets `ReportAnswered`, with `done: false`
    /// if it should repeat the report. A refused report counts as done.
    pub fn report(self: &Arc<Self>, id: ReportId, report: Report, trace: Option<TraceContext>) {
        let link = Arc::clone(self);
        let node = NodeId(self.config.id);
        seamlog_work::spawn(async move {
            let call = link.client.report(node, link.incarnation, &report, trace);
            let answer = call.await.map(|answer| (answer.done, answer.why));
            let (done, why) = answer.unwrap_or_else(|error| (false, error.to_string()));
            if !done {
                tracing::debug!(?report, %why, "a report must be repeated later");
            } else if !why.is_empty() {
                tracing::warn!(?report, %why, "metad refused a report");
            }
            link.inbox.push(Input::ReportAnswered { id, done });
        });
    }

    /// Keeps a session open. Returns `Ok` when metad no longer knows this incarnation.
    pub(crate) async fn send_heartbeats(&self) -> Result<(), MetaError> {
        let mut round_trip = Duration::ZERO;
        loop {
            let since = Instant::now();
            self.health.copies.lock().rewind();
            self.repairs.on_new_session();
            self.bucket.iter().for_each(|it| it.drop_jobs());
            let mut sent = SentAt::now();
            let mut session = self.client.open_session(self.heartbeat(round_trip)).await?;
            let recounted_at = Instant::now() + RECOUNT_TIME;
            let why = loop {
                let (orders, expected_ms) = match session.answer().await {
                    Ok(answer) if !answer.known => {
                        self.health.metad_forgot();
                        return Ok(());
                    }
                    Ok(answer) => {
                        self.health.metad_answered(&answer);
                        self.health.clock.set(&answer, session.round_trip());
                        let mut space = self.health.space.lock();
                        space.full_disks = Some((answer.full_disks, Instant::now()));
                        if Instant::now() >= recounted_at {
                            space.full_topic_ids.clear();
                        }
                        space.full_topic_ids.extend(answer.full_topic_ids);
                        space.wants_head_sizes = answer.wants_head_sizes;
                        (answer.orders, answer.heartbeat_ms)
                    }
                    Err(why) => break why,
                };
                self.obey(&orders, sent).await?;
                let period = if self.has_backlog() {
                    Duration::ZERO
                } else {
                    heartbeat_period(self.config.limits.heartbeat_ms, expected_ms)
                };
                round_trip = session.round_trip();
                if let Ok(why) = tokio::time::timeout(period, session.over()).await {
                    break why;
                }
                sent = SentAt::now();
                if let Err(why) = session.beat(self.heartbeat(round_trip)).await {
                    break why;
                }
            };
            let why = MetaError::Refused(why);
            if why.is_final() {
                return Err(why);
            }
            tracing::info!(%why, "the session with metad ended; opening another");
            sleep(MIN_PAUSE.saturating_sub(since.elapsed())).await;
        }
    }

    fn heartbeat(&self, round_trip: Duration) -> HeartbeatRequest {
        let load = *self.health.load.lock();
        let space = self.health.space.lock().report;
        HeartbeatRequest {
            unix_ms: seamlog_transport::clock::unix_ms(),
            disk_wait_ms: self.health.disk_wait().as_millis() as u64,
            unreached: self.health.reach.is_unreached(),
            starting: self.health.is_starting(),
            stopping: self.health.handover.on_heartbeat(),
            node_id: self.config.id,
            host: self.config.host.clone(),
            incarnation: self.incarnation.0,
            free_bytes: self.home.free_bytes().unwrap_or(0),
            space: space.encode(Form::Named).into(),
            write_bytes_per_s: load.write_bytes_per_s,
            open_segments: load.open_segments,
            journal_end: self.registration.journal_end(),
            disk_failed: self.health.disk_failed.load(Ordering::Relaxed),
            round_trip_us: u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX),
            inventory: self.inventory().encode(Form::Named).into(),
        }
    }

    /// Marks the data folder whenever the cluster's format level rises. Restores the files `format`
    /// and `identity` within `folder_check_ms` if they are deleted or corrupt.
    pub async fn keep_folder_marked(self: Arc<Self>) {
        let mut levels = self.client.format_level();
        let period = Duration::from_millis(self.config.limits.folder_check_ms.max(10));
        let mut marked = seamlog_wire::codec::OLDEST_LEVEL;
        let mut failing = false;
        loop {
            let risen = tokio::time::timeout(period, levels.wait_for(|level| *level > marked));
            marked = risen
                .await
                .map_or(marked, |level| *level.expect("the client keeps the sender"));
            let link = Arc::clone(&self);
            let keep = move || -> anyhow::Result<()> {
                seamlog_journal::folder::keep(&*link.home, marked)?;
                match link.registration.journal.failed() {
                    // The next start must see all signs that the disk has lost something.
                    Some(_) => Ok(()),
                    None => link.registration.identity.restore(),
                }
            };
            let error = seamlog_work::blocking(keep)
                .await
                .ok()
                .and_then(Result::err);
            self.marked.send_replace(marked);
            if let (false, Some(error)) = (std::mem::replace(&mut failing, error.is_some()), error)
            {
                tracing::error!("{error:#}; the node keeps trying");
            }
        }
    }

    /// Passes every metadata update from metad's watch to the node loop.
    pub async fn watch(self: Arc<Self>) {
        let mut watch = self.client.watch(0, &self.config.name);
        let levels = self.client.format_level();
        let mut marked = self.marked.subscribe();
        while let Some(update) = watch.next().await {
            // The node stores specs, and the release before takes their new settings for
            // corruption.
            let level = *levels.borrow();
            drop(marked.wait_for(|marked| *marked >= level).await);
            self.inbox.push(Input::Meta(update));
        }
    }
}

/// Returns the shorter of the node's own interval and the one that the leader expects.
fn heartbeat_period(own_ms: u64, expected_ms: u64) -> Duration {
    Duration::from_millis(own_ms.min(expected_ms).max(10))
}

#[cfg(test)]
#[test]
fn a_node_sends_heartbeats_at_least_as_often_as_the_leader_expects() {
    for (own_ms, expected_ms, ms) in [(900, 200, 200), (50, 200, 50), (50, 1, 10)] {
        assert_eq!(heartbeat_period(own_ms, expected_ms).as_millis(), ms);
    }
}
