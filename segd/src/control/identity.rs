//! The file `identity`, which says whose disk this is and what has run on it (ADR 24).
//!
//! It lies in the data directory. The journal's directory has a copy from the latest start, which
//! shows that the two belong together, and which names the owner if the first file is lost.

use anyhow::Context;
use parking_lot::Mutex;
use seamlog_journal::{Disk, whole};
use seamlog_wire::codec;
use seamlog_wire::mix::Fnv;
use segd_core::identity::Identity;
use std::io;
use std::sync::Arc;

pub const NAME: &str = "identity";

/// Reads the file in `dir`. `None` if it is missing, unreadable or corrupt. Fails if permission
/// is denied, or if the file is intact but does not decode.
pub fn read(dir: &dyn Disk) -> anyhow::Result<Option<Identity>> {
    let bytes = match whole::read_padded(dir, NAME) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            return Err(error).context("cannot read the file `identity`: check its owner");
        }
        Err(error) => {
            tracing::error!(%error, "cannot read one of the two files named `identity`");
            return Ok(None);
        }
    };
    let parts = bytes.split_first_chunk();
    let Some((_, body)) = parts.filter(|(stored, body)| **stored == checksum(body)) else {
        tracing::error!("one of the two files named `identity` is corrupt");
        return Ok(None);
    };
    codec::load(body)
        .map(Some)
        .context("in the file `identity`")
}

/// Durably replaces the file in `dir`.
pub fn write(identity: &Identity, dir: &dyn Disk) -> io::Result<()> {
    let body = codec::store(identity);
    whole::replace_padded(dir, NAME, &[&checksum(&body), &body[..]].concat())
}

fn checksum(body: &[u8]) -> [u8; 8] {
    Fnv::default().write(body).finish().to_le_bytes()
}

/// The identity of a running node.
pub struct IdentityFile {
    /// What this process stored when it started.
    pub at_start: Identity,
    /// What the file holds now. The lock is held while the file is replaced.
    stored: Mutex<Identity>,
    /// The data directory.
    home: Arc<dyn Disk>,
    /// The journal's directory, which has the copy.
    journal: Arc<dyn Disk>,
}

impl IdentityFile {
    /// Stores `identity` in both directories. Blocks.
    pub fn create(
        identity: Identity,
        home: Arc<dyn Disk>,
        journal: Arc<dyn Disk>,
    ) -> io::Result<Arc<Self>> {
        // In this order, only a rollback leaves an older incarnation in the journal's copy.
        write(&identity, &*journal)?;
        write(&identity, &*home)?;
        Ok(Arc::new(IdentityFile {
            stored: Mutex::new(identity.clone()),
            at_start: identity,
            home,
            journal,
        }))
    }

    /// Changes the identity durably. Writes nothing if `change` changes nothing, and the journal's
    /// copy only if the incarnation or the lineage changes.
    pub async fn update(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Identity) + Send + 'static,
    ) -> anyhow::Result<()> {
        let file = Arc::clone(self);
        let written = seamlog_work::blocking(move || file.replace(change)).await?;
        written.context("cannot write the file `identity`")
    }

    /// Writes each of the two files again if it was deleted, corrupt or replaced. Leaves a
    /// directory alone that has taken the place of this node's. Blocks.
    pub fn restore(&self) -> anyhow::Result<()> {
        let stored = self.stored.lock();
        let is_own = |it: Identity| it.disk == stored.disk && it.incarnation >= stored.incarnation;
        for (dir, path) in [(&self.journal, "journal/"), (&self.home, "")] {
            if dir.is_in_place()? && !read(&**dir)?.is_some_and(is_own) {
                write(&stored, &**dir).with_context(|| format!("cannot write {path}{NAME}"))?;
                tracing::warn!("{path}{NAME} was deleted or changed; the node has restored it");
            }
        }
        Ok(())
    }

    fn replace(&self, change: impl FnOnce(&mut Identity)) -> io::Result<()> {
        let mut stored = self.stored.lock();
        let mut new = stored.clone();
        change(&mut new);
        let copied = |of: &Identity| (of.incarnation, of.seen.map(|seen| seen.lineage));
        if copied(&new) != copied(&stored) {
            write(&new, &*self.journal)?;
        }
        if new != *stored {
            write(&new, &*self.home)?;
            *stored = new;
        }
        Ok(())
    }
}
