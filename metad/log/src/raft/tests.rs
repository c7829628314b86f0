//! Runs openraft's storage test suite against this crate's log store and state machine.

use super::machine::RaftMachine;
use super::settings::RaftSettings;
use super::snapshot::SnapshotFile;
use super::store::LogStore;
use super::types::Types;
use crate::contract::{RestoreError, StateMachine};
use bytes::Bytes;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

/// Counts the applied commands.
#[derive(Default)]
struct Count(u64);

impl StateMachine for Count {
    fn apply(&mut self, _index: u64, _command: &[u8]) -> Bytes {
        self.0 += 1;
        Bytes::copy_from_slice(&self.0.to_le_bytes())
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.to_le_bytes().to_vec()
    }

    fn restore(&mut self, _index: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        self.0 = u64::from_le_bytes(snapshot.try_into().unwrap());
        Ok(())
    }
}

struct Builder;

impl StoreBuilder<Types, LogStore, RaftMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, RaftMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let mut settings = RaftSettings::default();
        settings.storage.journal_file_bytes = 2 << 20;
        settings.data_dir = dir.path().to_owned();
        let store = LogStore::open(&settings, 0).await.unwrap();
        let file = SnapshotFile::new(seamlog_journal::open_dir(dir.path()).unwrap());
        let machine = RaftMachine::open(Box::<Count>::default(), file).unwrap();
        Ok((dir, store, machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn openrafts_own_suite_passes() {
    Suite::test_all(Builder).await.unwrap();
}
