//! metad, as seen from here: registration, the session, the watch stream, reports.

use crate::config::Config;
use crate::driver::{Gauges, Inbox};
use crate::health::Health;
use seam_grpc::{HeartbeatRequest, RegisterRequest};
use seam_transport::meta_client::{MetaClient, MetaError};
use seam_wire::report::Report;
use seam_wire::{Incarnation, NodeId, SegmentId, TraceContext};
use segd_core::io::{Input, ReportId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Sends reports; every one is answered to the node, with `done: false` when metad could not be
/// reached in time.
#[derive(Clone)]
pub struct Reporter {
    pub client: MetaClient,
    pub node: NodeId,
    pub incarnation: Incarnation,
}

impl Reporter {
    pub fn report(&self, id: ReportId, report: Report, trace: Option<TraceContext>, inbox: Inbox) {
        let this = self.clone();
        tokio::spawn(async move {
            let done = match this
                .client
                .report(this.node, this.incarnation, &report, trace)
                .await
            {
                Ok(answer) => {
                    if !answer.done {
                        tracing::debug!(?report, why = %answer.why, "metad wants this report again later");
                    } else if !answer.why.is_empty() {
                        tracing::warn!(?report, why = %answer.why, "metad refused a report");
                    }
                    answer.done
                }
                Err(error) => {
                    tracing::debug!(?report, %error, "a report did not reach metad; it is repeated");
                    false
                }
            };
            inbox.complete(Input::ReportAnswered { id, done });
        });
    }
}

/// A session that ended sooner is opened again only after so long: refusals must not make a tight
/// loop.
const REOPEN_PAUSE: Duration = Duration::from_millis(50);
/// Rounds with metad that end at once are put off, each longer than the one before, up to this. The
/// pause at once where metad and this node do not trust each other's certificates: that needs a
/// person.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Registers, then keeps a session with the metad leader, for as long as the process lives: while
/// it stands metad knows that this process does. Registers again whenever metad does not know this
/// life. Returns why metad will never take this process, or nothing once told to stop.
pub async fn stay_registered(
    client: MetaClient,
    config: Config,
    incarnation: Incarnation,
    health: Arc<Health>,
    inbox: Inbox,
    stop: CancellationToken,
) -> Option<MetaError> {
    let mut told = "";
    let mut pause = REOPEN_PAUSE;
    loop {
        let since = tokio::time::Instant::now();
        let outcome = tokio::select! {
            () = stop.cancelled() => return None,
            outcome = register_and_beat(&client, &config, incarnation, &health, &inbox, &mut told) => outcome,
        };
        if let Err(error) = outcome {
            if error.is_final() {
                return Some(error);
            }
            let what = match &error {
                MetaError::Refused(_) => "metad does not take this node yet; asking again",
                _ => "metad does not answer; going on with what is known",
            };
            if std::mem::replace(&mut told, what) != what {
                tracing::warn!(%error, "{what}");
            }
            if matches!(error, MetaError::Untrusted { .. }) {
                pause = LONGEST_PAUSE;
            }
            health.missed(error.to_string());
        }
        let took = since.elapsed();
        tokio::select! {
            () = stop.cancelled() => return None,
            () = tokio::time::sleep(pause.saturating_sub(took)) => {}
        }
        pause = if took < LONGEST_PAUSE {
            (pause * 2).min(LONGEST_PAUSE)
        } else {
            REOPEN_PAUSE
        };
    }
}

/// Until metad does not know this life any more (`Ok`), or cannot be reached.
async fn register_and_beat(
    client: &MetaClient,
    config: &Config,
    incarnation: Incarnation,
    health: &Health,
    inbox: &Inbox,
    told: &mut &'static str,
) -> Result<(), MetaError> {
    let answer = client.register(registration(config, incarnation)).await?;
    *told = "";
    tracing::info!(version = answer.version, "registered with metad");
    inbox.complete(Input::Registered {
        next_segment: SegmentId(answer.next_segment),
    });
    let gauges = &health.gauges;
    let period = Duration::from_millis(config.limits.heartbeat_ms.max(10));
    let mut round_trip = Duration::ZERO;
    loop {
        let since = tokio::time::Instant::now();
        let mut session = client
            .open_session(heartbeat(config, incarnation, gauges, round_trip))
            .await?;
        let why = loop {
            match session.answer().await {
                Ok(answer) if !answer.known => return Ok(()),
                Ok(_) => health.known(),
                Err(why) => break why,
            }
            round_trip = session.round_trip();
            let over = tokio::time::timeout(period, session.over()).await;
            if let Ok(why) = over {
                break why;
            }
            if let Err(why) = session
                .beat(heartbeat(config, incarnation, gauges, round_trip))
                .await
            {
                break why;
            }
        };
        let over = MetaError::Refused(why);
        if over.is_final() {
            return Err(over);
        }
        tracing::info!(why = %over, "the session with metad is over; opening another");
        tokio::time::sleep(REOPEN_PAUSE.saturating_sub(since.elapsed())).await;
    }
}

fn registration(config: &Config, incarnation: Incarnation) -> RegisterRequest {
    RegisterRequest {
        node_id: config.id,
        name: config.name.clone(),
        addr: config.advertised(),
        domain: config.domain.clone(),
        incarnation: incarnation.0,
    }
}

fn heartbeat(
    config: &Config,
    incarnation: Incarnation,
    gauges: &Gauges,
    round_trip: Duration,
) -> HeartbeatRequest {
    let load = gauges.load();
    HeartbeatRequest {
        node_id: config.id,
        incarnation: incarnation.0,
        free_bytes: gauges.free_bytes(),
        write_bytes_per_s: load.write_bytes_per_s,
        open_segments: load.open_segments,
        disk_failed: gauges.disk_failed.load(Ordering::Relaxed),
        round_trip_us: u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX),
    }
}

/// Brings metad's views to the node, for as long as the process lives.
pub async fn follow(client: MetaClient, who: String, inbox: Inbox, stop: CancellationToken) {
    let mut watch = client.watch(0, &who);
    loop {
        let update = tokio::select! {
            () = stop.cancelled() => return,
            update = watch.next() => update,
        };
        let Some(update) = update else { return };
        inbox.complete(Input::Meta(update));
    }
}
