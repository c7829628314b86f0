//! Knows which release each process runs, and the cluster's format level (ADR 28).
//!
//! Each node and router watches one member, so all members together know all running processes.

use crate::process::error::StartError;
use metad_core::{FormatLevel, Meta};
use metad_log::raft::CHECK_FILES_EVERY;
use parking_lot::Mutex;
use seamlog_grpc::{ProcessRelease, Release};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use tokio::sync::watch;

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

    /// Lists `watcher` until the caller drops it.
    pub fn add_watcher(&self, watcher: &Arc<ProcessRelease>) {
        let mut watchers = self.watchers.lock();
        watchers.retain(|entry| entry.strong_count() > 0);
        watchers.push(Arc::downgrade(watcher));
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

/// Says why `release` cannot run at `level`, and what the operator must do.
pub fn mismatch(release: &Release, level: &FormatLevel) -> String {
    let remedy = if level.number > release.newest_level {
        format!("start seamlog {} or later", level.release)
    } else {
        "upgrade one release at a time, and run `seam cluster finish-upgrade` after each".to_owned()
    };
    let version = &release.version;
    let level = level.number;
    format!("seamlog {version} does not know the cluster's format level {level}: {remedy}")
}

/// Fails if `meta` belongs to a cluster below `oldest_level`. A state without a term passes,
/// because its first leader raises the level.
pub fn check_state(meta: &Meta, oldest_level: u32) -> Result<(), StartError> {
    let level = meta.format_level().number;
    if level < oldest_level && meta.history_point().is_some() {
        return Err(StartError::LevelTooLow(level));
    }
    Ok(())
}

/// Marks the data folder `dir` whenever the level rises, and again if the mark is lost.
pub async fn keep_folder_marked(releases: &Releases, dir: PathBuf) {
    let home = match seamlog_journal::open_shared_dir(&dir) {
        Ok(home) => home,
        Err(error) => return tracing::error!(%error, "cannot note the format level"),
    };
    let mut levels = releases.level.subscribe();
    let mut marked = releases.own.oldest_level;
    let mut failing = false;
    loop {
        let risen = levels.wait_for(|level| level.number > marked);
        let risen = tokio::time::timeout(CHECK_FILES_EVERY, risen);
        marked = risen.await.map_or(marked, |level| {
            level.expect("the engine keeps the sender").number
        });
        let home = home.clone();
        let keep = move || seamlog_journal::folder::keep(&*home, marked);
        let error = seamlog_work::blocking(keep)
            .await
            .ok()
            .and_then(Result::err);
        if let (false, Some(error)) = (std::mem::replace(&mut failing, error.is_some()), error) {
            tracing::error!(%error, "cannot note the format level; the member keeps trying");
        }
    }
}
