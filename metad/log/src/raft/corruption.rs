//! Handles a member whose journal or snapshot has lost something. It may have forgotten a vote or
//! an entry, so its data folder never votes again (invariant H8, ADR 43).
//!
//! Such a member changes nothing until a leader and a majority of its log answer, because its files
//! may be the best that are left. It then empties the folder, and joins like a new member.

use super::greeter::greet;
use super::greeting::{Greeting, has_led_majority};
use super::machine::AppliedProgress;
use super::member_file::{self, MemberFile};
use super::peers::{Contact, Dialer, Peers};
use super::snapshot::{self, CorruptSnapshot};
use super::store::LogStore;
use super::{RaftSettings, StartError};
use futures::future::join_all;
use seamlog_journal::{Disk, OpenError, open_dir, open_shared_dir, whole};
use seamlog_transport::cluster::KnownCluster;
use seamlog_wire::members::MemberAddr;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How often a running member checks its files.
pub const CHECK_FILES_EVERY: Duration = Duration::from_secs(10);
/// How often a corrupt or removed member asks who leads.
pub const ASK_EVERY: Duration = Duration::from_millis(500);
/// The name of the file `member` while its folder is being emptied.
const GIVEN_UP: &str = "member.given-up";

/// Tells corrupt content from a fault of the disk, of its permissions or of the release.
pub fn classify(error: io::Error) -> StartError {
    let is_corruption = error.get_ref().is_some_and(|inner| {
        inner.is::<CorruptSnapshot>()
            || matches!(
                inner.downcast_ref::<OpenError>(),
                Some(OpenError::Corrupt { .. })
            )
    });
    match is_corruption {
        true => StartError::Corrupt(error.to_string()),
        false => StartError::Storage(error),
    }
}

/// Call this after [`StartError::Corrupt`], with its text as `why`. Waits until other members in
/// the settings are a majority with a leader, and then empties the folder for the next start.
///
/// # Errors
/// Returns the corruption at once if the other members are too few to elect a leader. Also fails if
/// the folder is another member's, or cannot be changed.
pub async fn give_up_folder(
    settings: &RaftSettings,
    dial: &Dialer,
    why: String,
) -> Result<(), StartError> {
    let home = open_shared_dir(&settings.data_dir).map_err(io::Error::other)?;
    let corruption = StartError::Corrupt(why);
    let others = settings.others();
    let log = match MemberFile::read(&*home)? {
        Some(file) if file.name != settings.own().name => {
            return Err(StartError::OtherMember(file.name));
        }
        Some(file) if others.len() >= 2 => file.log,
        Some(_) | None => return Err(corruption),
    };
    let locked = open_dir(&settings.data_dir.join("journal")).map_err(io::Error::other)?;
    let data_dir = settings.data_dir.display();
    tracing::error!(
        %data_dir,
        "this member waits until the other [[members]] are a majority with a leader: {corruption}"
    );
    // A folder that has joined no log has nothing to lose.
    if let Some(log) = log {
        while !has_led_majority(log, &ask_all(settings, others.clone(), dial).await) {
            sleep(ASK_EVERY).await;
        }
    }
    tracing::warn!(%data_dir, "this member empties its folder, and copies the log from the leader");
    home.rename(member_file::NAME, GIVEN_UP)?;
    drop(locked);
    Ok(finish_giving_up(settings, &*home)?)
}

/// Greets `members` as a blank folder would, and returns the answers that arrive in time.
pub async fn ask_all(
    settings: &RaftSettings,
    members: Vec<MemberAddr>,
    dial: &Dialer,
) -> Vec<Greeting> {
    let own = &Greeting {
        member: settings.own(),
        ..Greeting::default()
    };
    let mut calls = Vec::new();
    for member in members {
        calls.push(async move {
            let client = Contact::new(&member, dial).ok()?.control;
            let unknown = KnownCluster::default();
            greet(client, &member.name, own, &unknown).await.ok()
        });
    }
    join_all(calls).await.into_iter().flatten().collect()
}

/// Removes the log from the data folder `home`, if the member has given it up. Blocks.
pub fn finish_giving_up(settings: &RaftSettings, home: &dyn Disk) -> io::Result<()> {
    if whole::open(home, GIVEN_UP)?.is_none() || whole::open(home, member_file::NAME)?.is_some() {
        return Ok(());
    }
    let journal = open_dir(&settings.data_dir.join("journal")).map_err(io::Error::other)?;
    // The id must be gone for good before the rest of the log is.
    home.sync_dir()?;
    for name in journal.list()? {
        if name.ends_with(".journal") {
            journal.remove(&name)?;
        }
    }
    journal.sync_dir()?;
    for name in [snapshot::NAME, member_file::WENT_BACK_NAME, GIVEN_UP] {
        whole::remove(home, name)?;
        home.sync_dir()?;
    }
    Ok(())
}

/// Restores the files of a running member that another program deletes or changes. Stops the member
/// if its journal has lost something.
pub async fn watch_files(store: LogStore, progress: Arc<AppliedProgress>, peers: Arc<Peers>) {
    let mut failing = false;
    loop {
        sleep(CHECK_FILES_EVERY).await;
        let store = store.clone();
        let progress = progress.clone();
        let peers = peers.clone();
        let check = move || -> io::Result<()> {
            if let Some(error) = store.check_files() {
                peers.reason_to_stop.get_or_init(|| error.to_string());
                return Ok(());
            }
            peers.identity.restore_file()?;
            progress.restore_file()
        };
        let error = seamlog_work::blocking(check)
            .await
            .ok()
            .and_then(Result::err);
        if let (false, Some(error)) = (std::mem::replace(&mut failing, error.is_some()), error) {
            tracing::error!(%error, "cannot check or restore the files `member` and `snapshot`");
        }
    }
}
