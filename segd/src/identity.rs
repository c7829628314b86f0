//! The file `identity`, which says whose disk this is and what has run on it (ADR 24).
//!
//! It lies in the data directory. The journal's directory has a copy from the latest start, which
//! shows that the two belong together, and which names the owner if the first file is lost.

use anyhow::Context;
use parking_lot::Mutex;
use seam_journal::{Disk, whole};
use seam_wire::codec;
use seam_wire::identity::{HistoryPoint, MAX_EARLIER_INCARNATIONS};
use seam_wire::mix::Fnv;
use seam_wire::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

const NAME: &str = "identity";

/// A clock beyond this many microseconds counts as this, so that incarnations can always rise.
const MAX_CLOCK_US: u64 = 1 << 62;

/// The content of the file, after a checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Identity {
    pub node: NodeId,
    /// A random number that the disk drew at its first start.
    pub disk: u64,
    /// The newest stored point of metad's history. `None` until the disk joins a cluster.
    pub seen: Option<HistoryPoint>,
    /// The highest incarnation that the disk knows of.
    pub incarnation: Incarnation,
    /// The incarnations whose writes the disk claims to have, oldest first: the last one that is
    /// known to have registered, and those that started since, up to `MAX_EARLIER_INCARNATIONS`.
    /// The node empties it when it finds that the disk has lost writes.
    pub vouches_for: Vec<Incarnation>,
    /// The node has given up its journal and has not begun the new one yet.
    pub journal_given_up: bool,
}

impl Identity {
    /// Reads the file in `dir`. `None` if it is missing, unreadable or damaged. Fails if permission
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
            tracing::error!("one of the two files named `identity` is damaged");
            return Ok(None);
        };
        codec::load(body)
            .map(Some)
            .context("in the file `identity`")
    }

    /// Durably replaces the file in `dir`.
    pub fn write(&self, dir: &dyn Disk) -> io::Result<()> {
        let body = codec::store(self);
        whole::replace_padded(dir, NAME, &[&checksum(&body), &body[..]].concat())
    }

    /// Chooses a higher incarnation and adds it to `vouches_for`. It follows the clock only so that
    /// a new disk usually needs no second try. If the clock is behind, `random` keeps two images of
    /// one disk apart.
    pub fn begin_incarnation(&mut self, unix_us: u64, random: u32) {
        let (last, clock) = (self.incarnation.0, unix_us.min(MAX_CLOCK_US));
        let jumped = last.saturating_add(1 + u64::from(random));
        self.incarnation = Incarnation(if clock > last { clock } else { jumped });
        if self.vouches_for.len() >= MAX_EARLIER_INCARNATIONS {
            // If that one did register, metad takes the disk for an unknown one, which is safe.
            self.vouches_for.remove(MAX_EARLIER_INCARNATIONS / 2);
        }
        self.vouches_for.push(self.incarnation);
    }

    /// Notes that metad has committed the registration of the newest incarnation, by `point`. Drops
    /// all others from `vouches_for`.
    pub fn note_admitted(&mut self, point: HistoryPoint) {
        self.vouches_for = vec![self.incarnation];
        self.note_seen(point);
    }

    /// Keeps `point` if it is the first, or lies after the stored one in the same cluster.
    pub fn note_seen(&mut self, point: HistoryPoint) {
        let old = self.seen.get_or_insert(point);
        if point.succeeds(old) || (point.same_lineage(old) && point.version > old.version) {
            *old = point;
        }
    }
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
        identity.write(&*journal)?;
        identity.write(&*home)?;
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
        let written = seam_work::blocking(move || file.replace(change)).await?;
        written.context("cannot write the file `identity`")
    }

    fn replace(&self, change: impl FnOnce(&mut Identity)) -> io::Result<()> {
        let mut stored = self.stored.lock();
        let mut new = stored.clone();
        change(&mut new);
        let copied = |of: &Identity| (of.incarnation, of.seen.map(|seen| seen.lineage));
        if copied(&new) != copied(&stored) {
            new.write(&*self.journal)?;
        }
        if new != *stored {
            new.write(&*self.home)?;
            *stored = new;
        }
        Ok(())
    }
}
