//! Keeps a recent backup of metad's state in the data folder, and hands it to `metad
//! --force-new-cluster`.
//!
//! Only a leader whose history contains all that this node has seen can replace the backup. So a
//! cluster that metad members with empty disks bootstrapped by accident cannot overwrite it.

use crate::store::Store;
use anyhow::{Result, ensure};
use seamlog_journal::{Disk, DiskFile, whole};
use seamlog_service::metrics::{Counter, Registry};
use seamlog_transport::meta_client::{BackupParts, MetaClient};
use seamlog_transport::quic::{RecvStream, SendStream};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::backup::{self, BackupMessage, HEAD_BYTES, MAX_BYTES, PART_BYTES};
use seamlog_wire::frame::Frame;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const NAME: &str = "metad-backup";
/// The name of a backup while it is being written.
const NEW_NAME: &str = "metad-backup.new";
/// The node reads its whole backup once in this many rounds, to find corruption.
const FULL_READ_ROUNDS: u64 = 30;
/// How long the leader may take for each part of a backup.
const PART_TIMEOUT: Duration = Duration::from_secs(30);
/// The node tells `--force-new-cluster` that it has no leader if none answers within this time.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The node's backup of metad.
pub struct MetaBackup {
    client: MetaClient,
    /// Gives access to the data folder.
    store: Arc<Store>,
    /// Counts the failed attempts to fetch or store a backup.
    failures: Counter,
    /// The version of the backup that this process has last found or made durable; 0 for none.
    version: AtomicU64,
}

impl MetaBackup {
    pub fn new(client: MetaClient, store: Arc<Store>, registry: &Registry) -> Arc<Self> {
        let help = "Attempts to fetch or store a backup of metad that failed";
        let failures = registry.counter("meta_backup_failures", help);
        Arc::new(MetaBackup {
            client,
            store,
            failures,
            version: AtomicU64::new(0),
        })
    }

    /// Returns the version of metad's state that the node's backup has at least; 0 if it has none.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    /// Asks the leader for a newer backup after every `interval_ms` (at least 10), once the node
    /// knows its cluster. After a failure the old backup stays. Never returns.
    pub async fn keep_fresh(self: Arc<Self>, interval_ms: u64) {
        let mut was_failing = false;
        for round in 0..u64::MAX {
            sleep(Duration::from_millis(interval_ms.max(10))).await;
            let outcome = self.refresh(round % FULL_READ_ROUNDS == 0).await;
            if let Err(why) = &outcome {
                self.failures.inc();
                if !was_failing {
                    tracing::warn!(%why, "cannot renew the backup of metad; the old one stays");
                }
            }
            was_failing = outcome.is_err();
        }
    }

    /// Returns the backup's version. Fails on corruption in its head, or with `reads_all` anywhere.
    async fn stored_version(&self, reads_all: bool) -> Result<u64> {
        let (version, bytes, file) = self.open().await?;
        let read = move |part: &mut [u8], at| file.read_exact_at(part, at);
        let check = self.on_disk(move |_| backup::has_intact_snapshot(bytes, read));
        ensure!(!reads_all || check.await?, "the backup is corrupt");
        Ok(version)
    }

    async fn refresh(&self, reads_all: bool) -> Result<()> {
        if self.client.seen().is_none() {
            return Ok(());
        }
        // A backup that is missing or corrupt is simply replaced.
        let stored = self.stored_version(reads_all).await.unwrap_or(0);
        self.version.fetch_min(stored, Ordering::Relaxed);
        let outcome = self.store(self.client.backup(stored).await?).await;
        if outcome.is_err() {
            self.on_disk(remove_unfinished).await?;
        } else {
            let version = self.stored_version(false).await.unwrap_or(0);
            self.version.store(version, Ordering::Relaxed);
        }
        outcome
    }

    /// Replaces the backup once all of `parts` are durable. Does nothing if there are none.
    async fn store(&self, mut parts: BackupParts) -> Result<()> {
        let Some(mut part) = timeout(PART_TIMEOUT, parts.message()).await?? else {
            return Ok(());
        };
        let total = part.total_bytes;
        let mut written = 0;
        ensure!(
            total <= MAX_BYTES,
            "it has {total} bytes; the limit is {MAX_BYTES}"
        );
        let file = self
            .on_disk(|home| remove_unfinished(home).and_then(|()| home.create(NEW_NAME)))
            .await?;
        loop {
            let file = file.clone();
            let data = part.data;
            let at = written;
            written += data.len() as u64;
            // One large sync at the end would hold up the journal's.
            self.on_disk(move |_| {
                file.write_all_at(&mut [IoSlice::new(&data)], at)?;
                file.sync_data()
            })
            .await?;
            match timeout(PART_TIMEOUT, parts.message()).await?? {
                Some(next) if written < total => part = next,
                _ => break,
            }
        }
        ensure!(
            written == total,
            "the leader sent {written} of {total} bytes"
        );
        let store = Arc::clone(&self.store);
        self.on_disk(move |home| {
            let replaced = home.open(NAME);
            home.rename(NEW_NAME, NAME)?;
            home.sync_dir()?;
            if let Ok(file) = replaced {
                store.trash().free(file);
            }
            Ok(())
        })
        .await
    }

    /// Returns the backup's version, size and file. Fails if there is none, or its head is corrupt.
    async fn open(&self) -> Result<(u64, u64, Arc<dyn DiskFile>)> {
        self.on_disk(|home| {
            let file = home.open(NAME)?;
            let mut head = [0; HEAD_BYTES];
            file.read_exact_at(&mut head, 0)?;
            let version = backup::version_of(&head).ok_or(io::ErrorKind::InvalidData)?;
            Ok((version, file.bytes()?, file))
        })
        .await
    }

    /// Answers one stream of a metad: says what the node has seen and whether a leader answers it,
    /// and then sends the backup if it is newer than metad asks. A failure is only logged.
    pub async fn serve(&self, send: SendStream, receive: RecvStream) {
        let mut writer = FrameWriter::new(send);
        let outcome = self.answer(&mut writer, FrameReader::new(receive)).await;
        if let Err(why) = outcome.and(writer.finish().map_err(Into::into)) {
            tracing::warn!(%why, "cannot hand the file {NAME} to metad");
        }
    }

    async fn answer(&self, writer: &mut FrameWriter, mut reader: FrameReader) -> Result<()> {
        let first = reader.read().await?.map(|frame| frame.msg);
        let Some(BackupMessage::Ask { newer_than }) = first else {
            anyhow::bail!("the stream does not start with a question");
        };
        let has_leader = matches!(
            timeout(LEADER_TIMEOUT, self.client.backup(u64::MAX)).await,
            Ok(Ok(_))
        );
        let seen = self.client.seen();
        writer
            .write(&Frame::new(BackupMessage::Answer { seen, has_leader }))
            .await?;
        let (version, bytes, file) = self.open().await?;
        if version <= newer_than {
            return Ok(());
        }
        for at in (0..bytes).step_by(PART_BYTES) {
            let file = file.clone();
            let mut data = vec![0; PART_BYTES.min((bytes - at) as usize)];
            let payload = self
                .on_disk(move |_| file.read_exact_at(&mut data, at).map(|()| data.into()))
                .await?;
            writer
                .write(&Frame {
                    payload,
                    ..Frame::new(BackupMessage::Part)
                })
                .await?;
        }
        Ok(())
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Disk) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let home = self.store.home();
        Ok(seamlog_work::blocking(move || work(&*home)).await??)
    }
}

fn remove_unfinished(home: &dyn Disk) -> io::Result<()> {
    whole::unlink_in_steps(home, NEW_NAME, || whole::remove(home, NEW_NAME).map(drop))
}
