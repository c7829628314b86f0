//! Writes an object into a partial file, which gets the object's name once it is durable.

use super::{Folder, drop_cache};
use crate::{Pieces, StoreError};
use futures::TryStreamExt;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

/// A put syncs after so many bytes, since one large sync would hold up a journal on the same disk.
const SYNC_BYTES: usize = 1 << 20;
/// The start of a partial file's name. No object's name has a dot.
pub(super) const PARTIAL: &str = ".seam-partial-";
/// Only the owner and the group get in, because backups hold the verifiers of passwords.
const FOLDER_MODE: u32 = 0o770;
const FILE_MODE: u32 = 0o660;

pub(super) async fn put(
    folder: &Folder,
    name: &str,
    mut pieces: Pieces<'_>,
) -> Result<(), StoreError> {
    let owner = folder.clone();
    let name = name.to_owned();
    let mut partial = folder
        .run("write", |_| Partial::create(owner, name))
        .await?;
    while let Some(mut piece) = pieces.try_next().await? {
        while !piece.is_empty() {
            let step = piece.split_to(piece.len().min(SYNC_BYTES - partial.unsynced));
            let write = move |_: &Path| partial.write(&step).map(|()| partial);
            partial = folder.run("write", write).await?;
        }
    }
    folder.run("write", |_| partial.finish()).await
}

/// A file that is no object yet. Dropping it removes the file.
struct Partial {
    folder: Folder,
    /// The object's name.
    name: String,
    /// The file's current name below the root.
    own_name: String,
    /// It is `None` once the file has the object's name.
    file: Option<File>,
    unsynced: usize,
}

impl Partial {
    fn create(folder: Folder, name: String) -> io::Result<Self> {
        let mut path = folder.root.to_path_buf();
        let parent = name.trim_end_matches(|it| it != '/');
        for part in Path::new(parent) {
            path.push(part);
            match DirBuilder::new().mode(FOLDER_MODE).create(&path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                outcome => outcome?,
            }
        }
        let own_name = format!("{parent}{PARTIAL}{:016x}", rand::random::<u64>());
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(FILE_MODE)
            .open(folder.root.join(&own_name))?;
        Ok(Self {
            folder,
            name,
            own_name,
            file: Some(file),
            unsynced: 0,
        })
    }

    fn file(&self) -> &File {
        self.file.as_ref().expect("only the last step closes it")
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file().write_all(bytes)?;
        self.unsynced += bytes.len();
        if self.unsynced >= SYNC_BYTES {
            self.unsynced = 0;
            self.file().sync_data()?;
            drop_cache(self.file(), self.file().stream_position()?);
        }
        Ok(())
    }

    fn finish(mut self) -> io::Result<()> {
        self.file().sync_all()?;
        let root = &self.folder.root;
        fs::rename(root.join(&self.own_name), root.join(&self.name))?;
        self.file = None;
        // Even a folder that existed needs the sync: another put may have just created it.
        for above in Path::new(&self.name).ancestors().skip(1) {
            File::open(root.join(above))?.sync_all()?;
        }
        Ok(())
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        let Some(file) = self.file.take() else { return };
        // If the file stays for any reason, a listing removes it after a day.
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let folder = self.folder.clone();
        let own_name = self.own_name.clone();
        let owner = folder.clone();
        // Both the close and the removal can hang on a share, and this may be an async thread.
        let remove = move |_: &Path| {
            drop(file);
            owner.remove(&own_name)
        };
        seamlog_work::spawn(async move { drop(folder.run("delete", remove).await) });
    }
}
