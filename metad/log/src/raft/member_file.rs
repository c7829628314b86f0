//! The identity of a data folder. Raft counts the votes of folders, not of names: an emptied folder
//! gets a new random id, so nobody takes it for the voter that it replaces (invariant H8).

use super::StartError;
use super::store::LogStore;
use super::types::RaftId;
use seamlog_journal::{Disk, whole};
use seamlog_wire::codec;
use seamlog_wire::traps::{self, Trap};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use tokio::sync::OnceCell;

pub const NAME: &str = "member";
/// The name of a marker file: a copy of the file `member`, made when the log was found to have gone
/// back, that is, to lack entries that this member had confirmed. It means nothing once the folder
/// has another id or log.
pub const WENT_BACK_NAME: &str = "member.went-back";

/// Tells one Raft log from all others, also from the one that it replaced after a disaster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogName {
    /// The folder that bootstrapped the log.
    pub founder: RaftId,
    /// 0 for a new cluster. It rises each time the cluster is bootstrapped again.
    pub lineage: u64,
}

/// The content of the file `member`. A CRC-32C follows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberFile {
    /// The member that owns the folder.
    pub name: String,
    /// The folder's random id in Raft.
    pub id: RaftId,
    /// The log to which the folder belongs. `None` for a blank folder, which has never voted.
    pub log: Option<LogName>,
    /// Bootstrapping again has begun in this folder and has not finished.
    #[serde(rename = "founding_again")]
    pub bootstrapping_again: bool,
}

impl MemberFile {
    /// Reads the file, or durably gives an empty folder a new identity and a first journal record.
    /// Fails if the file is corrupt or names another member than `name`, or if the folder has lost
    /// either the file or the journal.
    pub async fn claim(
        home: &Arc<dyn Disk>,
        name: &str,
        store: &LogStore,
    ) -> Result<MemberFile, StartError> {
        let (has_journal, is_used) = {
            let image = store.image();
            (
                image.release_below().is_some(),
                image.vote.is_some() || image.last().is_some(),
            )
        };
        match MemberFile::read(&**home)? {
            Some(file) if file.name != name => Err(StartError::OtherMember(file.name)),
            Some(file) if has_journal => Ok(file),
            Some(_) => Err(StartError::Incomplete(
                "the journal is missing from the folder `journal`",
            )),
            None if is_used => Err(StartError::Incomplete("the file `member` is missing")),
            None => {
                let id = match traps::active(Trap::BlankMemberVotes) {
                    true => crc32c::crc32c(name.as_bytes()).into(),
                    false => rand::random(),
                };
                // From now on the journal is never empty, so the next start notices its loss.
                let base = store.image().base();
                store.write(base).await?;
                let file = MemberFile {
                    name: name.to_owned(),
                    id,
                    log: None,
                    bootstrapping_again: false,
                };
                file.write(home).await?;
                Ok(file)
            }
        }
    }

    /// Returns `None` if there is no file. Fails if it is corrupt.
    pub fn read(home: &dyn Disk) -> Result<Option<MemberFile>, StartError> {
        let Some(bytes) = whole::read(home, NAME)? else {
            return Ok(None);
        };
        match bytes.split_last_chunk() {
            Some((body, sum)) if crc32c::crc32c(body).to_le_bytes() == *sum => {
                Ok(Some(codec::load(body).map_err(io::Error::other)?))
            }
            _ => Err(StartError::Incomplete("the file `member` is corrupt")),
        }
    }

    /// Returns whether an earlier process has found that this folder's log went back.
    pub fn has_gone_back(&self, home: &dyn Disk) -> io::Result<bool> {
        Ok(whole::read(home, WENT_BACK_NAME)? == Some(self.encode()))
    }

    /// Replaces the file durably.
    pub async fn write(&self, home: &Arc<dyn Disk>) -> io::Result<()> {
        let home = home.clone();
        let bytes = self.encode();
        let writing = seamlog_work::blocking(move || whole::replace(&*home, NAME, &[&bytes]));
        writing.await.map_err(io::Error::other)?
    }

    fn encode(&self) -> Vec<u8> {
        let body = codec::store(self);
        [&body[..], &crc32c::crc32c(&body).to_le_bytes()[..]].concat()
    }
}

/// The identity of a running member.
pub struct FolderIdentity {
    /// The file as it was at startup.
    file: MemberFile,
    /// The data folder.
    home: Arc<dyn Disk>,
    /// Set once the file durably names a log.
    log: OnceCell<LogName>,
}

impl FolderIdentity {
    pub fn new(file: MemberFile, home: Arc<dyn Disk>) -> Arc<Self> {
        let log = OnceCell::new_with(file.log);
        Arc::new(FolderIdentity { file, home, log })
    }

    pub fn id(&self) -> RaftId {
        self.file.id
    }

    /// Returns the log to which the folder belongs, or `None` while it is blank.
    pub fn log(&self) -> Option<LogName> {
        self.log.get().copied()
    }

    /// Writes the file again if it was deleted or changed. Skips a blank folder, whose file
    /// [`Self::join`] writes. Blocks.
    pub fn restore_file(&self) -> io::Result<()> {
        let log = self.log();
        let file = MemberFile {
            log,
            ..self.file.clone()
        };
        let bytes = file.encode();
        if log.is_some() && whole::read(&*self.home, NAME)?.as_ref() != Some(&bytes) {
            whole::replace(&*self.home, NAME, &[&bytes])?;
            tracing::warn!("the file `{NAME}` was deleted or changed; the member has restored it");
        }
        Ok(())
    }

    /// Durably makes [`MemberFile::has_gone_back`] true.
    pub async fn mark_as_gone_back(&self) -> io::Result<()> {
        let home = self.home.clone();
        let mut file = self.file.clone();
        file.log = self.log();
        let write = move || whole::replace(&*home, WENT_BACK_NAME, &[&file.encode()]);
        seamlog_work::blocking(write)
            .await
            .map_err(io::Error::other)?
    }

    /// Binds a blank folder to `log` for good. Returns false if it belongs to another log.
    pub async fn join(self: &Arc<Self>, log: LogName) -> io::Result<bool> {
        if self.log().is_none() {
            let own = self.clone();
            // A task, so that a caller that gives up cannot leave two writes running at once.
            let storing = tokio::spawn(async move {
                let file = MemberFile {
                    log: Some(log),
                    ..own.file.clone()
                };
                let store = || async { file.write(&own.home).await.map(|()| log) };
                own.log.get_or_try_init(store).await.map(drop)
            });
            storing.await.map_err(io::Error::other)??;
        }
        Ok(self.log() == Some(log))
    }
}
