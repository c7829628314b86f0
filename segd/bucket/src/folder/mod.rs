//! A folder as a bucket: each object is a file. Several nodes may share the folder over a network.

mod put;
mod remove;
mod walk;

use crate::{Listed, ObjectStore, Pieces, StoreError, name};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::Semaphore;
use walk::Walk;

/// The most blocking threads that a hanging mount can take from the node's own disk.
const THREADS: usize = 8;
/// A get reads this much at a time. A journal on the same disk waits behind all queued reads.
const READ_BYTES: usize = 256 << 10;

#[derive(Clone)]
pub(crate) struct Folder {
    /// The bucket's folder. Nothing here creates it, because it may be an unmounted network share.
    root: Arc<Path>,
    threads: Arc<Semaphore>,
    trashes: Arc<remove::Trashes>,
}

impl Folder {
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            root: root.into(),
            threads: Arc::new(Semaphore::new(THREADS)),
            trashes: Arc::default(),
        }
    }

    /// Runs `call` with the root on a blocking thread. `verb` names it in an error.
    async fn run<T: Send + 'static>(
        &self,
        verb: &'static str,
        call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let root = Arc::clone(&self.root);
        let outcome = seamlog_work::blocking(move || {
            // A call outlives a caller that gives up, and must count until it ends.
            let _permit = permit;
            call(&root).map_err(|error| explain(&root, verb, &error))
        });
        let stopped = |_| StoreError::Failed("the node is stopping".to_owned());
        outcome.await.map_err(stopped)?
    }
}

fn explain(root: &Path, verb: &str, error: &io::Error) -> StoreError {
    let folder = root.display();
    if is_absent(error) && !root.is_dir() {
        return StoreError::Failed(format!(
            "the bucket's folder {folder} does not exist: mount or create it, or correct the URL"
        ));
    }
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => "; let segd's user or group read and write there",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "; make room there",
        ErrorKind::ReadOnlyFilesystem => "; mount it for writing",
        _ => "",
    };
    StoreError::Failed(format!("cannot {verb} in {folder}: {error}{remedy}"))
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Turns the error of a missing file into `None`, unless the whole root is missing.
fn if_present<T>(root: &Path, outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if is_absent(&error) && root.is_dir() => Ok(None),
        outcome => outcome.map(Some),
    }
}

fn read(root: &Path, name: &str, range: Range<u64>) -> io::Result<Option<Bytes>> {
    let Some(file) = if_present(root, File::open(root.join(name)))? else {
        return Ok(None);
    };
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(None);
    }
    let length = range.end.min(metadata.len()).saturating_sub(range.start);
    let mut bytes = vec![0; length as usize];
    // The kernel's read-ahead would queue the large reads after all.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random);
    let positions = (range.start..).step_by(READ_BYTES);
    for (piece, position) in bytes.chunks_mut(READ_BYTES).zip(positions) {
        file.read_exact_at(piece, position)?;
    }
    drop_cache(&file, range.start + length);
    Ok(Some(bytes.into()))
}

/// Drops the file's synced bytes before `end` from the page cache. Nodes cache objects themselves,
/// and a read-back must see the disk.
fn drop_cache(file: &File, end: u64) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, end.try_into().ok(), rustix::fs::Advice::DontNeed);
}

impl ObjectStore for Folder {
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: Pieces<'a>,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move { put::put(self, name::object(name)?, pieces).await })
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        bytes: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>> {
        Box::pin(async move {
            let name = name::object(name)?.to_owned();
            let found = self.run("read", move |root| read(root, &name, bytes));
            found.await?.ok_or(StoreError::NotFound)
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxStream<'a, Result<Listed, StoreError>> {
        let batches = stream::try_unfold(None, move |walk: Option<Walk>| async move {
            let mut walk = match walk {
                Some(walk) if walk.has_ended() => return Ok::<_, StoreError>(None),
                Some(walk) => walk,
                None => {
                    let folder = name::folder(folder)?.to_owned();
                    self.run("list", |root| Walk::start(root, folder)).await?
                }
            };
            let owner = self.clone();
            let step = move |_: &Path| Ok((walk.step(&owner)?, walk));
            let (batch, walk) = self.run("list", step).await?;
            Ok(Some((stream::iter(batch).map(Ok), Some(walk))))
        });
        batches.try_flatten().boxed()
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let name = name::object(name)?.to_owned();
            let owner = self.clone();
            self.run("delete", move |_| owner.remove(&name)).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::sync::Barrier;

    #[tokio::test]
    async fn calls_that_hang_keep_their_threads_after_their_callers_have_left() {
        let folder = Folder::new(Path::new("/"));
        let mount = Arc::new(Barrier::new(THREADS + 1));
        for _ in 0..THREADS {
            let mount = Arc::clone(&mount);
            let hang = folder.run("read", move |_| Ok(mount.wait()));
            assert!(hang.now_or_never().is_none());
        }
        let free = folder.threads.available_permits();
        mount.wait();
        assert_eq!(free, 0);
        folder.run("read", |_| Ok(())).await.expect("a free thread");
    }
}
