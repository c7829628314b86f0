//! Readers that read an archive from the disk again and again, as fast as they can.

use crate::archive::Archive;
use crate::cluster::{ClusterTarget, ProducerArgs};
use anyhow::Result;
use futures::future::try_join_all;
use rustix::fs::{Advice, fadvise};
use seam_lab::Lab;
use std::time::Instant;
use tokio::sync::oneshot;

pub const MIB: f64 = (1 << 20) as f64;

/// Each reader has its own part of the archive, or the router would read once for all of them.
#[derive(Clone)]
pub struct OldReaders {
    pub lab: Lab,
    pub archive: Archive<ClusterTarget>,
    pub producer: ProducerArgs,
    /// The number of readers, which may be 0.
    pub count: u32,
}

impl OldReaders {
    /// Reads until `work` ends. Returns its output, and the MiB/s of all readers together.
    pub async fn during<T>(&self, work: impl Future<Output = T>) -> Result<(T, f64)> {
        let (readers, (stop, stopped)) = (self.clone(), oneshot::channel());
        // The readers have their own thread and client, as another program would.
        let reading = tokio::task::spawn_blocking(move || {
            seamlog_service::runtime(1)?.block_on(readers.read_until(stopped))
        });
        let output = work.await;
        drop(stop);
        Ok((output, reading.await??))
    }

    async fn read_until(self, stopped: oneshot::Receiver<()>) -> Result<f64> {
        if self.count == 0 {
            return Ok(0.0);
        }
        let client = seamlog::Client::new(self.lab.client_config()?)?;
        let target = ClusterTarget::new(client, self.producer);
        let began = Instant::now();
        let mut bytes = vec![0_u64; self.count as usize];
        let parts = (0..self.count).zip(&mut bytes);
        let readers = parts.map(|(part, bytes)| self.repeat(&target, part, bytes));
        tokio::select! {
            ended = try_join_all(readers) => drop(ended?),
            _ = stopped => {}
        }
        Ok(bytes.iter().sum::<u64>() as f64 / MIB / began.elapsed().as_secs_f64())
    }

    /// Returns only if it fails.
    async fn repeat(&self, target: &ClusterTarget, part: u32, bytes: &mut u64) -> Result<()> {
        loop {
            if part == 0 {
                evict_segment_files(&self.lab)?;
            }
            self.archive.read(target, part, self.count, bytes).await?;
        }
    }
}

/// Drops the segment files from the page cache, where old records would not be.
pub fn evict_segment_files(lab: &Lab) -> Result<()> {
    for node in lab.select("segd")? {
        for file in lab.segment_files(&node.name)? {
            match std::fs::File::open(file.path) {
                // A repair renames its files.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                opened => fadvise(opened?, 0, None, Advice::DontNeed)?,
            }
        }
    }
    Ok(())
}
