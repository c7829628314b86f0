//! Registers this process with metad, tells the core which of the disk's replicas metad trusts, and
//! stores how much of metad's history the node has seen.

use crate::control::identity::IdentityFile;
use crate::control::metad::MetadLink;
use seamlog_grpc::RegisterRequest;
use seamlog_journal::Journal;
use seamlog_transport::meta_client::MetaError;
use seamlog_wire::identity::{Admission, HistoryPoint, Verdict};
use segd_core::identity::Identity;
use segd_core::io::Input;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The shortest time between two attempts to register or to open a session.
pub(crate) const MIN_PAUSE: Duration = Duration::from_millis(50);
/// The limit of the backoff between registrations. A certificate error jumps to it at once.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Why this process cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum Exit {
    /// An operator has to step in.
    #[error("{0}")]
    Refused(String),
    /// A new process on the same disk can go on.
    #[error("{0}")]
    Restart(String),
}

/// What this process tells metad about its disk.
pub struct Registration {
    pub identity: Arc<IdentityFile>,
    pub journal: Journal,
    /// The journal's end as the start found it, or as the latest heartbeat told it.
    told_end: AtomicU64,
    /// Set once metad has admitted this process.
    admitted: AtomicBool,
}

impl Registration {
    /// Call this before anything is appended to `journal`.
    pub fn new(identity: Arc<IdentityFile>, journal: Journal) -> Self {
        Registration {
            told_end: journal.synced_through().0.into(),
            admitted: false.into(),
            identity,
            journal,
        }
    }

    /// Returns the number of the journal's last synced entry, for a heartbeat. The next
    /// registration repeats that number, so that newer writes cannot hide a rollback which the
    /// heartbeat has shown.
    pub fn journal_end(&self) -> u64 {
        let end = self.journal.synced_through().0;
        self.told_end.store(end, Ordering::Relaxed);
        end
    }
}

impl MetadLink {
    /// Registers this process and sends its heartbeats, and retries after failures. Returns
    /// `Restart`, after updating the file `identity`, if the cluster was bootstrapped again, the
    /// journal was rolled back or the incarnation was too low from the start. Returns `Refused` if
    /// metad refuses for good, a newer process has replaced this one, or that update fails.
    pub async fn stay_registered(self: Arc<Self>) -> Exit {
        tokio::select! {
            biased;
            at = self.client.bootstrapped_again() => {
                let why = format!("the cluster was bootstrapped again, as {}", at.lineage);
                self.restart(why, move |identity| identity.note_seen(at)).await
            }
            why = self.client.release_refused() => Exit::Refused(why),
            exit = self.register_repeatedly() => exit,
        }
    }

    async fn register_repeatedly(&self) -> Exit {
        let mut last_warning = String::new();
        let mut pause = MIN_PAUSE;
        loop {
            let since = Instant::now();
            match self.register_and_beat(&mut last_warning).await {
                Ok(None) => {}
                Ok(Some(exit)) => return exit,
                Err(error) if error.is_final() => return Exit::Refused(error.to_string()),
                Err(error) => {
                    let warning = match &error {
                        MetaError::Refused(_) => "metad does not accept this node yet; retrying",
                        _ => "metad does not answer; continuing with the known metadata",
                    };
                    // Each kind of refusal is logged once. Only its numbers change.
                    let reason = error
                        .code()
                        .map_or(warning.to_owned(), |_| error.to_string());
                    let kind = reason.replace(char::is_numeric, "");
                    if last_warning != kind {
                        last_warning = kind;
                        tracing::warn!(%error, "{warning}");
                    }
                    if matches!(error, MetaError::Untrusted { .. }) {
                        pause = MAX_PAUSE;
                    }
                    self.health.metad_failed(error.to_string());
                }
            }
            let took = since.elapsed();
            sleep(pause.saturating_sub(took)).await;
            let doubled = (pause * 2).min(MAX_PAUSE);
            pause = if took < MAX_PAUSE { doubled } else { MIN_PAUSE };
        }
    }

    /// Registers, and then sends heartbeats. Returns `None` if the node must register again.
    async fn register_and_beat(
        &self,
        last_warning: &mut String,
    ) -> Result<Option<Exit>, MetaError> {
        let was_admitted = self.registration.admitted.load(Ordering::Relaxed);
        Ok(match self.client.register(self.request()).await? {
            Admission::Admitted { verdict, at } => {
                if self.client.note_seen(at) {
                    tracing::info!(cluster = %at.cluster, ?verdict, "registered with metad");
                    last_warning.clear();
                    self.admit(verdict, at).await;
                    self.send_heartbeats().await?;
                }
                None
            }
            Admission::BootstrappedAgain { at } => {
                self.client.note_seen(at); // This ends `stay_registered`.
                None
            }
            Admission::Outdated { .. } if was_admitted => Some(Exit::Refused(format!(
                "a newer process has registered as {}: stop the process that should not run, then \
                 restart the other",
                self.config.name
            ))),
            Admission::Outdated { current } => {
                let why = format!("metad knows {current}, which is ahead of this disk and clock");
                let catch_up = move |identity: &mut Identity| identity.incarnation = current;
                Some(self.restart(why, catch_up).await)
            }
            Admission::RolledBack { synced } => {
                let why = format!("the journal had reached entry {synced} and was rolled back");
                let forget = |identity: &mut Identity| identity.vouches_for.clear();
                Some(self.restart(why, forget).await)
            }
        })
    }

    fn request(&self) -> RegisterRequest {
        let started = self.registration.identity.at_start.vouches_for.iter();
        let earlier = started.filter(|earlier| **earlier != self.incarnation);
        RegisterRequest {
            node_id: self.config.id,
            name: self.config.name.clone(),
            addr: self.config.advertised(),
            zone: self.config.zone.clone(),
            incarnation: self.incarnation.0,
            earlier_incarnations: earlier.map(|earlier| earlier.0).collect(),
            journal_end: self.registration.told_end.load(Ordering::Relaxed),
            ..Default::default()
        }
    }

    /// Lets the core begin, the first time. The disk must name its cluster before it holds records.
    async fn admit(&self, verdict: Verdict, at: HistoryPoint) {
        let registration = &self.registration;
        if registration.admitted.swap(true, Ordering::Relaxed) {
            return;
        }
        let stored = registration
            .identity
            .update(move |identity| identity.note_admitted(at));
        match stored.await {
            Ok(()) => self.inbox.push(Input::Admitted(verdict)),
            Err(error) => registration.journal.fail(format!("{error:#}")),
        }
        // The first inventory must show the lost replicas.
        self.inbox.flush().await;
    }

    /// Stores what the next process must know.
    async fn restart(
        &self,
        why: String,
        change: impl FnOnce(&mut Identity) + Send + 'static,
    ) -> Exit {
        match self.registration.identity.update(change).await {
            Ok(()) => Exit::Restart(why),
            Err(error) => Exit::Refused(format!("{why}, and this node {error:#}")),
        }
    }

    /// Stores the newest point of metad's history that the node has seen, if it is not stored yet.
    pub async fn store_history(&self) -> anyhow::Result<()> {
        let Some(seen) = self.client.seen() else {
            return Ok(());
        };
        let identity = &self.registration.identity;
        identity.update(move |stored| stored.note_seen(seen)).await
    }

    /// Calls [`Self::store_history`] every `history_sync_ms` (at least 10). Only logs failures, and
    /// never returns.
    pub async fn keep_history_stored(self: Arc<Self>) {
        let mut failing = false;
        loop {
            sleep(Duration::from_millis(
                self.config.limits.history_sync_ms.max(10),
            ))
            .await;
            let error = self.store_history().await.err();
            if let (false, Some(error)) = (std::mem::replace(&mut failing, error.is_some()), error)
            {
                tracing::warn!("{error:#}; check the disk");
            }
        }
    }
}
