//! Starts a new log with a given state in the folder of a stopped member, after a majority of the
//! old log's members was lost. No member of the old log can talk to the new one.

use super::member_file::{LogName, MemberFile};
use super::peers::Dialer;
use super::record::LogRecord;
use super::settings::RaftSettings;
use super::snapshot::SnapshotFile;
use super::store::LogStore;
use super::types::{LogId, Membership, SnapshotMeta, StoredMembership, Vote};
use super::{StartError, corruption};
use bytes::Bytes;
use openraft::EntryPayload;
use seamlog_journal::Disk;
use seamlog_wire::members::MemberAddr;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// The locked data folder of a member that does not run. Its methods block on the disk.
pub struct StoppedMember {
    /// The state in the folder's snapshot, if it has one.
    pub snapshot: Option<Bytes>,
    /// All commands after the snapshot, since the lost members may have committed any of them.
    pub commands: Vec<Bytes>,
    settings: RaftSettings,
    /// The data folder.
    home: Arc<dyn Disk>,
    /// The old log's journal.
    store: LogStore,
    /// The last entry in the snapshot or the journal.
    last: Option<LogId>,
    /// The members that the old log names.
    members: Vec<MemberAddr>,
}

impl StoppedMember {
    /// Locks and reads the folder, and writes a new identity into an empty one. Fails if the
    /// settings are invalid, or if the folder is in use, corrupt, or another member's.
    pub async fn open(settings: RaftSettings) -> Result<StoppedMember, StartError> {
        settings.validate()?;
        let home =
            seamlog_journal::open_shared_dir(&settings.data_dir).map_err(io::Error::other)?;
        corruption::finish_giving_up(&settings, &*home)?;
        let store = LogStore::open(&settings, 0).await;
        let store = store.map_err(corruption::classify)?;
        MemberFile::claim(&home, &settings.own().name, &store).await?;
        let stored = SnapshotFile::new(home.clone()).read();
        let (meta, snapshot) = stored.map_err(corruption::classify)?.unzip();
        let meta = meta.unwrap_or_default();
        if store.image().purged > meta.last_log_id {
            return Err(StartError::Incomplete("the snapshot is missing"));
        }
        let mut last = meta.last_log_id;
        let mut commands = Vec::new();
        let mut membership = meta.last_membership.membership().clone();
        let entries = store
            .image()
            .read(last.map_or(0, |id| id.index + 1), u64::MAX, u64::MAX);
        // A crash can leave entries of an older leader after an installed snapshot.
        for entry in entries
            .into_iter()
            .take_while(|entry| Some(entry.log_id) > meta.last_log_id)
        {
            last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => commands.push(command.0),
                EntryPayload::Membership(newer) => membership = newer,
            }
        }
        let members = membership
            .nodes()
            .map(|(_, member)| member.clone())
            .collect();
        Ok(StoppedMember {
            snapshot,
            commands,
            settings,
            home,
            store,
            last,
            members,
        })
    }

    /// Unlocks the folder.
    pub async fn close(self) {
        self.store.close().await;
    }

    /// Greets the members in the settings and in the old log, and returns the name of one that
    /// answers and belongs to any log. A member that does not answer in time counts as stopped.
    pub async fn running_member(&self, dial: &Dialer) -> Option<String> {
        let members = [self.settings.others(), self.members.clone()].concat();
        let answers = corruption::ask_all(&self.settings, members, dial).await;
        let running = answers.into_iter().find(|answer| answer.log.is_some());
        running.map(|answer| answer.member.name)
    }

    /// Replaces the folder's log with one that starts from `state`. This member is its only voter,
    /// and the others in the settings may join. `lineage` numbers this bootstrap; the caller must
    /// choose it above the old log's, so that old members stop.
    ///
    /// After a crash the folder has the old or the new state, and no member starts on it until this
    /// call is repeated.
    pub async fn bootstrap_again(self, lineage: u64, state: &[u8]) -> Result<(), StartError> {
        let own = self.settings.own();
        let id = rand::random();
        let log = Some(LogName {
            founder: id,
            lineage,
        });
        let mut file = MemberFile {
            name: own.name.clone(),
            id,
            log,
            bootstrapping_again: true,
        };
        file.write(&self.home).await?;

        // The new snapshot lies beyond the whole journal, so the next start purges the old entries.
        let (term, index) = self
            .last
            .map_or((0, 0), |last| (last.leader_id.term, last.index));
        let voted = self
            .store
            .image()
            .vote
            .map_or(0, |vote| vote.leader_id.term);
        let vote = Vote::new_committed(term.max(voted) + 1, id);
        self.store.write(LogRecord::Vote(vote)).await?;
        let last_log_id = Some(LogId::new(
            vote.leader_id,
            index.max(self.store.last_index()) + 1,
        ));
        let awaited = self
            .settings
            .others()
            .into_iter()
            .map(|member| (rand::random(), member));
        let members = BTreeMap::from_iter(awaited.chain([(id, own)]));
        let membership = Membership::new(vec![[id].into()], members).map_err(io::Error::other)?;
        let last_membership = StoredMembership::new(last_log_id, membership);
        SnapshotFile::new(self.home.clone()).write(
            &SnapshotMeta {
                last_log_id,
                last_membership,
            },
            state,
        )?;

        file.bootstrapping_again = false;
        file.write(&self.home).await?;
        self.store.close().await;
        Ok(())
    }
}
