//! Opens the data directory at a start: checks that it and its journal belong to this node and to
//! each other, and stores the new incarnation (the number of this run of the process).
//!
//! A missing journal may be intact on a disk that is not mounted, and a read error may pass. The
//! node therefore replaces the journal with an empty one ("gives it up") only if an operator or,
//! for a corrupt one, metad's leader allows it.

use crate::control::identity::{self, IdentityFile};
use crate::process::config::SegdConfig;
use crate::store::{Store, StoredReplicas, segment_of};
use anyhow::{Context, bail, ensure};
use rustix::fs::Access;
use seamlog_journal::{Disk, OpenError, folder, open_dir, open_shared_dir};
use seamlog_service::disk_restart;
use seamlog_transport::TlsMaterial;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::NodeId;
use seamlog_wire::codec::{FIRST_LEVEL, OLDEST_LEVEL, UPGRADE_FIRST};
use seamlog_wire::identity::HistoryPoint;
use segd_core::identity::Identity;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const WAY_OUT: &str = "start segd once with --without-journal, which gives up this node's replicas \
    of open segments";

/// What a start does with a missing or corrupt journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadJournal {
    /// The start fails and changes nothing.
    Refuse,
    /// The node deletes the files and begins a new journal.
    Delete,
    /// The node renames the files to `NAME.kept`, because they may have the only copy of some
    /// records, and begins a new journal.
    SetAside,
}

/// An open data directory.
pub struct DataDir {
    pub store: Arc<Store>,
    /// The replicas and copies that the start found on the disk.
    pub stored: StoredReplicas,
    pub identity: Arc<IdentityFile>,
}

/// The journal is there, but a part of it or its file `identity` is unreadable.
#[derive(Debug, thiserror::Error)]
#[error("the journal is corrupt: {why}")]
pub struct CorruptJournal {
    why: String,
    /// The newest point of metad's history in the file `identity`; `None` if the disk has joined no
    /// cluster. Only a leader whose history contains it may let the node give up the journal.
    seen: Option<HistoryPoint>,
}

/// The folder does not show that its cluster has reached a level at which this release can run.
#[derive(Debug, thiserror::Error)]
#[error("the folder has format level {0}, and this release needs {OLDEST_LEVEL}")]
struct LowMark(u32);

/// Opens the data directory. While the journal is corrupt, waits until it can be read again, or
/// gives it up once the leader says that the other nodes can do without it. metad takes the node
/// for dead meanwhile, and moves its ranges. A missing journal fails the call. With
/// `without_journal`, gives up either kind at once.
///
/// If the folder's format level is too low, first asks metad for that of the cluster.
pub async fn open(config: &SegdConfig, metad: &MetaClient) -> anyhow::Result<DataDir> {
    let mut if_bad = BadJournal::Refuse;
    let mut logged = None;
    if config.without_journal {
        if_bad = BadJournal::Delete;
    }
    let mut least_level = OLDEST_LEVEL;
    loop {
        let settings = config.clone();
        let attempt = move || try_open_from(least_level, &settings, if_bad);
        let corruption = match seamlog_work::blocking(attempt).await? {
            Ok(dir) => return Ok(dir),
            Err(error) if error.is::<LowMark>() => {
                tracing::warn!(
                    "{error}; this node waits until metad tells the cluster's level. If metad \
                     cannot start, run this node with the release that it had"
                );
                confirm_level(config).await?;
                least_level = FIRST_LEVEL;
                continue;
            }
            Err(error) => error.downcast::<CorruptJournal>()?,
        };
        if let Some(seen) = corruption.seen {
            metad.note_seen(seen);
        }
        let why = match metad.give_up_journal(NodeId(config.id)).await {
            Ok(answer) if answer.allowed && answer.unprotected.is_empty() => {
                if_bad = BadJournal::Delete;
                continue;
            }
            // A disk that has just failed may well be readable again soon.
            Ok(answer) if answer.allowed && disk_restart::count() > 0 => format!(
                "it has the only copy of {:?}; restart this node to set it aside",
                answer.unprotected
            ),
            Ok(answer) if answer.allowed => {
                tracing::error!(
                    topics = ?answer.unprotected,
                    "{corruption}. Unless a last attempt can read it, the node renames its files \
                     to journal/*.kept and never reads them again. These topics have no other \
                     copy, so their open ranges on this node then wait for `seam range \
                     accept-loss`, which keeps the records in the segment files"
                );
                if_bad = BadJournal::SetAside;
                continue;
            }
            Ok(answer) => answer.why,
            Err(error) => error.to_string(),
        };
        if logged.as_ref() != Some(&why) {
            let waiting = "waiting until the other nodes can do without it";
            tracing::error!(why, "{corruption}; {waiting}. To go on now, {WAY_OUT}");
            logged = Some(why);
        }
        tokio::time::sleep(Duration::from_millis(
            config.limits.journal_retry_ms.max(10),
        ))
        .await;
        // No file is open now, so an operator can unmount the disk to check it.
        if disk_restart::count() > 0 {
            disk_restart::until_mounted(&config.data_dir).await;
        }
    }
}

/// Waits until metad names a level at which this release can run. Fails if its leader refuses.
async fn confirm_level(config: &SegdConfig) -> anyhow::Result<()> {
    // The node's own client must learn its cluster from the disk, and not from this watch.
    let tls = TlsMaterial::load(&config.tls)?;
    let metad = MetaClient::new(&config.metad, &tls, &config.grpc, Default::default())?;
    let mut watch = metad.watch(0, &config.name);
    let level = metad.format_level();
    while *level.borrow() < OLDEST_LEVEL {
        tokio::select! {
            biased;
            why = metad.release_refused() => {
                bail!("{why}. From a lower level, {UPGRADE_FIRST}; nothing was changed")
            }
            update = watch.next() => ensure!(update.is_some(), "the watch of metad has ended"),
        }
    }
    Ok(())
}

/// Tries once to open the data directory. Replaces a missing or corrupt journal with an empty one
/// as `if_bad` says, or if an earlier start began to. Otherwise a corrupt one fails with
/// [`CorruptJournal`], and a missing one with another error. Blocks.
pub fn try_open(config: &SegdConfig, if_bad: BadJournal) -> anyhow::Result<DataDir> {
    try_open_from(OLDEST_LEVEL, config, if_bad)
}

/// Like [`try_open`], and fails with [`LowMark`] if the folder's level is below `least_level`.
fn try_open_from(
    least_level: u32,
    config: &SegdConfig,
    if_bad: BadJournal,
) -> anyhow::Result<DataDir> {
    let may_give_up = if_bad != BadJournal::Refuse;
    let path = config.data_dir.join("journal");
    ensure!(
        path.exists() || !path.is_symlink(),
        "{} is a link that leads nowhere: mount the journal's volume, or correct the link; nothing \
         was changed",
        path.display()
    );
    if config.journal_volume {
        require_both_volumes(config, &path)?;
    }
    let home = open_shared_dir(&config.data_dir)?;
    let level = folder::claim(&*home)?;
    ensure!(level >= least_level, LowMark(level));
    let locked = open_dir(&path)?;
    let own = identity::read(&*home)?;
    let copy = identity::read(&*locked).context("in journal/")?;
    let mut identity = reconcile(config, own, copy.as_ref())?;
    let has_files = !journal_files(&*locked)?.is_empty();
    drop(locked); // The store takes the lock itself.

    let seen = identity.seen;
    let was_used = identity.incarnation.0 > 0;
    let opened = if identity.journal_given_up {
        Err("an earlier start gave it up".to_owned())
    } else if was_used && !has_files {
        let path = path.display();
        ensure!(
            may_give_up,
            "the journal in {path} is missing: mount it. If it is lost, {WAY_OUT}"
        );
        Err("it is missing".to_owned())
    } else if was_used && copy.is_none() {
        Err("its file `identity` is missing or corrupt".to_owned())
    } else {
        match Store::open(&config.data_dir, &config.limits) {
            Err(error) if is_corruption(&error) => Err(format!("{error:#}")),
            opened => Ok(opened?),
        }
    };
    let (store, stored) = match opened {
        Ok(opened) => opened,
        Err(why) if may_give_up || identity.journal_given_up => {
            tracing::warn!(
                why,
                "giving up the journal and the replicas of open segments"
            );
            give_up_journal(&mut identity, &*home, &*open_dir(&path)?, if_bad)?;
            Store::open(&config.data_dir, &config.limits)?
        }
        Err(why) => bail!(CorruptJournal { why, seen }),
    };
    if stored.forgot_writes {
        identity.vouches_for.clear();
    }
    identity.journal_given_up = false;
    let clock = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    identity.begin_incarnation(clock.as_micros().try_into().unwrap_or(0), rand::random());
    let identity = IdentityFile::create(identity, home, open_shared_dir(&path)?);
    let identity = identity.context("cannot write the file `identity`")?;
    Ok(DataDir {
        store,
        stored,
        identity,
    })
}

/// Fails unless `journal` is a writable volume, and `data_dir` has the data that goes with it.
///
/// The files `identity` cannot show either. A first start would put the journal on the data's disk,
/// where a later mount hides it. A start without the data would replay the journal into the wrong
/// disk and release it, so the right disk would return without its newest records.
fn require_both_volumes(config: &SegdConfig, journal: &Path) -> anyhow::Result<()> {
    let data_dir = &config.data_dir;
    let home = data_dir.display();
    let shown = journal.display();
    // Linux compares the two mounts before it looks for the file. Device numbers would miss a bind
    // mount, which is how a container gets two volumes of one file system.
    let renamed = std::fs::rename(journal.join(".no-file"), data_dir.join(".no-file"));
    ensure!(
        renamed.is_err_and(|why| why.kind() != ErrorKind::NotFound),
        "journal_volume is set, but no volume is mounted at {shown}: mount it; nothing was changed"
    );
    if let Err(why) = rustix::fs::access(journal, Access::WRITE_OK | Access::EXEC_OK) {
        bail!(
            "cannot write to {shown}: {why}; mount the journal's volume for writing, and give it \
             to the node's user with chown; nothing was changed"
        );
    }
    // A first start writes `format` before any file of the journal.
    if data_dir.join("format").exists() || data_dir.join("identity").exists() {
        return Ok(());
    }
    let volume = open_shared_dir(journal)?;
    let node = NodeId(config.id);
    if let Some(owner) = identity::read(&*volume)?.filter(|it| it.node != node) {
        bail!(
            "the journal in {shown} belongs to {}, and this is {node}: mount the right volume; \
             nothing was changed",
            owner.node
        );
    }
    ensure!(
        journal_files(&*volume)?.is_empty(),
        "{shown} has a journal, but {home} has none of the node's data: mount the data's volume. \
         If that is lost or new, empty the journal's volume too; nothing was changed"
    );
    Ok(())
}

/// Returns the disk's identity, from its `own` file and the journal's `copy`. Fails if they belong
/// to another node or to two disks, or if nothing says whose segments these are.
fn reconcile(
    config: &SegdConfig,
    own: Option<Identity>,
    copy: Option<&Identity>,
) -> anyhow::Result<Identity> {
    let node = NodeId(config.id);
    let from_copy = copy.map(|copy| Identity {
        vouches_for: Vec::new(),
        ..copy.clone()
    });
    let Some(mut identity) = own.or(from_copy) else {
        let names = open_shared_dir(&config.data_dir.join("segments"))?.list()?;
        ensure!(
            names.iter().all(|name| segment_of(name).is_none()),
            "there are segment files, but no file `identity` says which cluster they belong to: \
             put that file back, or use an empty data_dir; nothing was changed"
        );
        let disk = rand::random();
        return Ok(Identity {
            node,
            disk,
            ..Identity::default()
        });
    };
    ensure!(
        identity.node == node,
        "the disk belongs to {}, and this is {node}: mount the right disk, or use an empty \
         data_dir; nothing was changed",
        identity.node
    );
    if let Some(copy) = copy {
        ensure!(
            copy.disk == identity.disk,
            "journal/ belongs to disk {:x} of {}, and the rest to disk {:x} of {node}: mount the \
             right journal. If that is lost, move this one away and {WAY_OUT}",
            copy.disk,
            copy.node,
            identity.disk
        );
        if copy.incarnation < identity.incarnation {
            identity.vouches_for.clear();
        }
    }
    Ok(identity)
}

/// Removes or renames the journal's files, after storing that the disk has lost writes.
fn give_up_journal(
    identity: &mut Identity,
    home: &dyn Disk,
    journal: &dyn Disk,
    if_bad: BadJournal,
) -> std::io::Result<()> {
    identity.vouches_for.clear();
    identity.journal_given_up = true;
    identity::write(identity, home)?;
    let taken = journal.list()?;
    for name in journal_files(journal)? {
        match if_bad {
            BadJournal::Delete => journal.remove(&name)?,
            // With `Refuse`, an earlier start was interrupted, and may have had to keep the files.
            BadJournal::SetAside | BadJournal::Refuse => {
                // Each new journal uses the same names again.
                let mut kept = format!("{name}.kept");
                while taken.contains(&kept) {
                    kept.push_str(".kept");
                }
                journal.rename(&name, &kept)?;
            }
        }
    }
    journal.sync_dir()
}

fn journal_files(journal: &dyn Disk) -> std::io::Result<Vec<String>> {
    let mut names = journal.list()?;
    names.retain(|name| name.ends_with(".journal"));
    Ok(names)
}

/// Returns whether the journal's content is at fault, and not its format, room or permissions.
fn is_corruption(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(OpenError::Corrupt { .. } | OpenError::Io { action: "read", .. })
    )
}
