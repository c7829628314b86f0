//! Tracks the parts in the folder: gives each to one repair at a time, and removes those that
//! nobody needs any more.
//!
//! A part is the file `ID.part`, in which a repair builds a copy.

use super::folder::FileKind;
use super::{PartError, Store};
use seamlog_wire::SegmentId;
use seamlog_wire::meta::MetaItem;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The segments that may have a part.
pub type Parts = BTreeMap<SegmentId, PartUse>;

#[derive(Clone, Copy, Debug)]
pub struct PartUse {
    /// Since when nobody has had the part; `None` while a repair has it or its file is being
    /// removed.
    pub idle_since: Option<Instant>,
    /// The part must not be installed, and its file is to be removed.
    pub deleted: bool,
}

/// The sole right to a segment's part. It ends when the value is dropped.
pub struct PartClaim {
    pub store: Arc<Store>,
    segment: SegmentId,
}

impl PartClaim {
    /// Claims the part and clears its `deleted` flag. Fails with `Busy` if it is claimed already.
    /// Touches no file.
    pub fn new(store: &Arc<Store>, segment: SegmentId) -> Result<PartClaim, PartError> {
        let mut parts = store.parts.lock();
        if parts
            .get(&segment)
            .is_some_and(|part| part.idle_since.is_none())
        {
            return Err(PartError::Busy);
        }
        parts.insert(
            segment,
            PartUse {
                idle_since: None,
                deleted: false,
            },
        );
        let store = Arc::clone(store);
        Ok(PartClaim { store, segment })
    }

    /// Calls `action`, or fails with `Deleted` if the part was cancelled or discarded. No deletion
    /// begins during the call.
    pub fn unless_deleted(&self, action: impl FnOnce(&Store)) -> Result<(), PartError> {
        let parts = self.store.parts.lock();
        if parts.get(&self.segment).is_none_or(|part| part.deleted) {
            return Err(PartError::Deleted);
        }
        action(&self.store);
        Ok(())
    }

    /// Fails with `Deleted` if the part was cancelled or discarded.
    pub fn check(&self) -> Result<(), PartError> {
        self.unless_deleted(|_| ())
    }

    /// Cancels the part and removes its file. If that fails, [`Store::remove_unused_parts`] tries
    /// again.
    pub fn discard(&self) {
        self.store.cancel_part(self.segment);
        let _ = self.store.folder.remove(FileKind::Part, self.segment);
    }

    /// Adds the part's path to a disk error. Keeps the file.
    pub fn error(&self, source: io::Error) -> PartError {
        let file = self.store.folder.path(FileKind::Part, self.segment);
        PartError::Io {
            file,
            cause: source,
        }
    }

    /// Discards the part after a disk error, because it may read back well and yet not be on disk.
    pub fn fail(&self, source: io::Error) -> PartError {
        self.discard();
        self.error(source)
    }
}

impl Drop for PartClaim {
    fn drop(&mut self) {
        if let Some(part) = self.store.parts.lock().get_mut(&self.segment) {
            part.idle_since = Some(Instant::now());
        }
    }
}

impl Store {
    /// Marks the part of `segment` as deleted, so that a running repair fails at its next write. A
    /// check of the folder removes the file once no repair has it. Does not block.
    pub fn cancel_part(&self, segment: SegmentId) {
        if let Some(part) = self.parts.lock().get_mut(&segment) {
            part.deleted = true;
        }
    }

    /// Cancels the parts of the segments that metad has removed, by a full snapshot's `items`. A
    /// node that was down has seen no view that reclaims them. Does not block.
    pub fn cancel_unlisted_parts(&self, items: &[MetaItem]) {
        let mut unlisted = BTreeSet::from_iter(self.parts.lock().keys().copied());
        let mut known_below = SegmentId(0);
        for item in items {
            if let MetaItem::Segment(view) = item {
                unlisted.remove(&view.spec.id);
            } else if let MetaItem::Ids { next_segment } = item {
                known_below = *next_segment;
            }
        }
        unlisted
            .range(..known_below)
            .for_each(|id| self.cancel_part(*id));
    }

    /// Removes the unclaimed parts that were cancelled or have been idle for `keep`. Blocks.
    pub(super) fn remove_unused_parts(&self, keep: Duration) {
        let mut unused = Vec::new();
        for (segment, part) in self.parts.lock().iter_mut() {
            // Taking the time claims the part.
            if let Some(since) = part
                .idle_since
                .take_if(|since| part.deleted || since.elapsed() >= keep)
            {
                unused.push((*segment, since));
            }
        }
        for (segment, since) in unused {
            if let Err(error) = self.folder.remove(FileKind::Part, segment) {
                let file = self.folder.path(FileKind::Part, segment);
                tracing::warn!(%file, %error, "cannot delete an unused part");
                self.parts.lock().insert(
                    segment,
                    PartUse {
                        idle_since: Some(since),
                        deleted: true,
                    },
                );
            } else {
                self.parts.lock().remove(&segment);
            }
        }
    }
}
