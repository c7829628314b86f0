//! Removes files through a *trash*, which frees their space in small steps in the background, so
//! that a journal on the same disk is not held up.

use super::{Folder, if_present};
use parking_lot::Mutex;
use seamlog_journal::{RealDisk, Trash};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fs, io};

/// An empty trash stops within this time, because its open folder would keep a network share from
/// being unmounted.
const IDLE: Duration = Duration::from_secs(1);

/// The running trash of each subfolder.
pub(super) type Trashes = Mutex<BTreeMap<String, Weak<Trash>>>;

impl Folder {
    /// Removes a file below the root, if there is one. Blocks.
    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        let (subfolder, file) = name.rsplit_once('/').unwrap_or(("", name));
        let removed = self.trash(subfolder).and_then(|trash| trash.remove(file));
        match if_present(&self.root, removed)? {
            Some(true) => Ok(()),
            Some(false) | None => fs::metadata(&self.root).map(drop),
        }
    }

    /// Returns the subfolder's trash. A new one frees what any node has left there. Blocks.
    pub(super) fn trash(&self, subfolder: &str) -> io::Result<Arc<Trash>> {
        let mut trashes = self.trashes.lock();
        if let Some(running) = trashes.get(subfolder).and_then(Weak::upgrade) {
            return Ok(running);
        }
        let disk = RealDisk::open_existing(&self.root.join(subfolder))?;
        let trash = Arc::new(Trash::start(Arc::new(disk))?);
        trashes.insert(subfolder.to_owned(), Arc::downgrade(&trash));
        seamlog_work::spawn(keep_while_busy(Arc::clone(&trash)));
        Ok(trash)
    }
}

async fn keep_while_busy(trash: Arc<Trash>) {
    tokio::time::sleep(IDLE).await;
    while Arc::strong_count(&trash) > 1 || trash.bytes() > 0 {
        tokio::time::sleep(IDLE).await;
    }
}
