//! Knows which release each process runs, refuses those that do not know the cluster's format
//! level, and raises that level when an operator finishes an upgrade (ADR 28).
//!
//! Each node and router watches one member, so all members together know all running processes.

use crate::admin::AdminService;
use crate::engine::Engine;
use crate::status::{bad_request, read_failed};
use futures::{Stream, StreamExt};
use metad_core::{Command, FormatLevel};
use metad_log::raft::{CHECK_FILES_EVERY, Dialer};
use parking_lot::Mutex;
use seam_grpc::admin_client::AdminClient;
use seam_grpc::{ProcessRelease, Release, StatusRequest, StatusResponse, WatchUpdate};
use seam_transport::cluster::KnownCluster;
use seam_transport::meta_client::{RETRY_KEY, WRONG_RELEASE_KEY};
use seam_wire::access::Principal;
use seam_wire::members::MemberAddr;
use seam_wire::meta::NodeState;
use seam_wire::policy::Mode;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tonic::Status;
use tonic::metadata::MetadataValue;

/// How long the leader waits for a member's list of processes. A client waits 2.5 s for the leader.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(1500);
const MAX_VERSION_BYTES: usize = 64;

/// What one member knows about releases.
pub struct Releases {
    pub own: Release,
    /// The level in the member's state, for readers that must not wait for the engine's lock.
    pub level: watch::Sender<FormatLevel>,
    /// The nodes and routers that watch this member. Each watch stream owns its entry.
    watchers: Mutex<Vec<Weak<ProcessRelease>>>,
}

impl Releases {
    pub fn new(own: Release) -> Self {
        Releases {
            own,
            level: Default::default(),
            watchers: Default::default(),
        }
    }

    /// Returns the level to which this member can raise the cluster.
    pub fn newest_level(&self) -> FormatLevel {
        FormatLevel {
            number: self.own.newest_level,
            release: self.own.version.clone(),
        }
    }

    /// Notes the level of the member's state. Fails with the remedy if the member is too old.
    pub fn adopt(&self, level: &FormatLevel) -> Result<(), String> {
        if level.number > self.own.newest_level {
            return Err(mismatch(&self.own, level));
        }
        self.level.send_replace(level.clone());
        Ok(())
    }

    /// Lists this member under `own_name`, and then its watchers.
    pub fn list(&self, own_name: &str) -> Vec<ProcessRelease> {
        let mut all = vec![process(own_name, &self.own)];
        let watchers = self.watchers.lock();
        all.extend(
            watchers
                .iter()
                .filter_map(Weak::upgrade)
                .map(Arc::unwrap_or_clone),
        );
        all
    }
}

fn process(name: &str, release: &Release) -> ProcessRelease {
    ProcessRelease {
        name: name.to_owned(),
        release: Some(release.clone()),
    }
}

fn mismatch(release: &Release, level: &FormatLevel) -> String {
    let remedy = if level.number > release.newest_level {
        format!("start seamlog {} or later", level.release)
    } else {
        "upgrade one release at a time, and run `seam cluster finish-upgrade` after each".to_owned()
    };
    let (version, level) = (&release.version, level.number);
    format!("seamlog {version} does not know the cluster's format level {level}: {remedy}")
}

/// Refuses a caller for good if its release does not know the level. Only the leader refuses one
/// that is too new, because another member may not have applied the last rise yet.
pub fn check_caller(engine: &Engine, release: Option<&Release>) -> Result<(), Status> {
    let release = release.filter(|release| release.version.len() <= MAX_VERSION_BYTES);
    let release = release.ok_or_else(|| bad_request(engine, "the caller must name its release"))?;
    let leads = *engine.leads.borrow();
    let level = engine.releases.level.borrow();
    if release.knows(level.number) || (level.number < release.oldest_level && !leads) {
        return Ok(());
    }
    engine.metrics.bad_requests.inc();
    Err(marked(
        Status::permission_denied(mismatch(release, &level)),
        WRONG_RELEASE_KEY,
    ))
}

fn marked(mut status: Status, key: &'static str) -> Status {
    status
        .metadata_mut()
        .insert(key, MetadataValue::from_static("1"));
    status
}

/// Lists a node or router for as long as its stream of `updates` lives. Adds the level to each
/// update, or ends the stream as [`check_caller`] says.
pub fn track<S: Stream<Item = Result<WatchUpdate, Status>>>(
    engine: Arc<Engine>,
    watcher: Principal,
    release: Option<Release>,
    updates: S,
) -> impl Stream<Item = S::Item> {
    let name = watcher.name.to_string();
    let entry = Arc::new(ProcessRelease { name, release });
    let mut watchers = engine.releases.watchers.lock();
    watchers.retain(|entry| entry.strong_count() > 0);
    watchers.push(Arc::downgrade(&entry));
    drop(watchers);
    updates.map(move |update| {
        let format_level = engine.releases.level.borrow().number;
        check_caller(&engine, entry.release.as_ref())?;
        Ok(WatchUpdate {
            format_level,
            ..update?
        })
    })
}

/// Marks the data folder `dir` whenever the level rises, and again if the mark is lost.
pub async fn keep_folder_marked(engine: Arc<Engine>, dir: PathBuf) {
    let home = match seam_journal::open_shared_dir(&dir) {
        Ok(home) => home,
        Err(error) => return tracing::error!(%error, "cannot note the format level"),
    };
    let mut levels = engine.releases.level.subscribe();
    let (mut marked, mut failing) = (engine.releases.own.oldest_level, false);
    loop {
        let risen = levels.wait_for(|level| level.number > marked);
        let risen = tokio::time::timeout(CHECK_FILES_EVERY, risen);
        marked = risen.await.map_or(marked, |level| {
            level.expect("the engine keeps the sender").number
        });
        let home = home.clone();
        let keep = move || seam_journal::folder::keep(&*home, marked);
        let error = seam_work::blocking(keep).await.ok().and_then(Result::err);
        if let (false, Some(error)) = (std::mem::replace(&mut failing, error.is_some()), error) {
            tracing::error!(%error, "cannot note the format level; the member keeps trying");
        }
    }
}

impl AdminService {
    /// Raises the level to the newest that any process knows, and returns it. Refuses while a
    /// member or a live node has not told its release, or a process does not know that level.
    /// Also refuses while a member names no admin, because the mode becomes `warn` if it is `off`.
    pub async fn finish_upgrade(&self) -> Result<u32, Status> {
        let live_nodes = {
            let guard = self.lock_current().await?;
            let live = guard
                .meta()
                .nodes()
                .filter(|node| node.state != NodeState::Dead);
            Vec::from_iter(live.map(|node| node.name.clone()))
        };
        let members = self.current_members();
        let others = members.iter().filter(|member| member.name != self.name);
        let ask = |member| ask_status(&self.dialer, &self.engine.cluster, member);
        let lists = futures::future::join_all(others.map(ask)).await;
        let releases = &self.engine.releases;
        let mut processes = releases.list(&self.name);
        let lacks_admin = self.engine.access.config.admins.is_empty();
        let mut without_admin = Vec::from_iter(lacks_admin.then(|| self.name.clone()));
        for status in lists.into_iter().flatten() {
            processes.extend(status.releases);
            without_admin.extend(status.admins.is_empty().then_some(status.name));
        }

        let required = members
            .into_iter()
            .map(|member| member.name)
            .chain(live_nodes);
        let obstacles = obstacles(&processes, required).join("; ");
        if !obstacles.is_empty() {
            let why = format!("{obstacles}; then run `seam cluster finish-upgrade` again");
            // A process may only be between two watches.
            return Err(marked(Status::failed_precondition(why), RETRY_KEY));
        }
        if !without_admin.is_empty() {
            without_admin.sort();
            return Err(Status::failed_precondition(format!(
                "access.admins is empty on {}: list the common name of your client certificate in \
                 metad.toml, such as admins = [\"ops\"] under [access], and restart one member at \
                 a time; then run `seam cluster finish-upgrade` again",
                without_admin.join(", ")
            )));
        }
        let raised = self
            .engine
            .commit(Command::RaiseLevel(releases.newest_level()))
            .await;
        raised.map_err(|why| read_failed(&self.engine, &why))?;
        let started = self.engine.start_policy(Mode::Warn).await;
        started.map_err(|why| read_failed(&self.engine, &why))?;
        Ok(releases.own.newest_level)
    }
}

/// Returns the status of `member`, or `None` if it does not answer.
pub async fn ask_status(
    dial: &Dialer,
    cluster: &KnownCluster,
    member: &MemberAddr,
) -> Option<StatusResponse> {
    let mut client = AdminClient::new(dial(member).ok()?);
    let request = cluster.request(StatusRequest {});
    let answer = tokio::time::timeout(SURVEY_TIMEOUT, client.status(request)).await;
    Some(answer.ok()?.ok()?.into_inner())
}

/// Says what the operator must do until the `required` names are among the `processes`, and these
/// all have the same newest level.
fn obstacles(processes: &[ProcessRelease], required: impl Iterator<Item = String>) -> Vec<String> {
    let silent = required.filter(|name| processes.iter().all(|process| process.name != *name));
    let silent = silent.map(|name| format!("{name} does not answer: start it or remove it"));
    let releases = processes
        .iter()
        .filter_map(|one| Some((&one.name, one.release.as_ref()?)));
    let newest = releases
        .clone()
        .map(|(_, release)| release)
        .max_by_key(|one| one.newest_level);
    let old = releases.filter_map(|(name, release)| {
        let newest = newest.filter(|newest| newest.newest_level > release.newest_level)?;
        Some(format!(
            "{name} runs {}: restart it with {}",
            release.version, newest.version
        ))
    });
    silent.chain(old).collect()
}
