//! The faults that are injected into a disk. Any of them can be active together.

use parking_lot::Mutex;
use rustix::io::Errno;
use serde::Serialize;
use std::io;
use std::time::Duration;

/// The active faults. The default is a healthy disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ActiveFaults {
    /// Syncs report success and do nothing.
    pub lies: bool,
    /// Writes, syncs and changes to directories fail with EIO. Reads still work.
    pub fails: bool,
    /// The delay added to each write, sync and change to a directory.
    pub slow_ms: u64,
    /// How much the files can still grow in total. `None` sets no limit.
    pub room_bytes: Option<u64>,
}

/// The active faults, shared by the control thread and the FUSE threads.
#[derive(Debug, Default)]
pub struct Faults(pub Mutex<ActiveFaults>);

impl Faults {
    /// Runs before each write and sync: sleeps if the disk is slow, and returns `EIO` if it fails.
    /// Otherwise returns the active faults.
    pub fn delay_or_fail(&self) -> io::Result<ActiveFaults> {
        let active = *self.0.lock();
        std::thread::sleep(Duration::from_millis(active.slow_ms));
        if active.fails {
            return Err(Errno::IO.into());
        }
        Ok(active)
    }

    /// Takes up to `requested` bytes of free space and returns the number granted: all of them if
    /// there is no limit. Returns `ENOSPC` if no space is left, unless `requested` is 0.
    pub fn allocate(&self, requested: u64) -> io::Result<u64> {
        let mut now = self.0.lock();
        let Some(room) = now.room_bytes.as_mut().filter(|_| requested > 0) else {
            return Ok(requested);
        };
        let granted = requested.min(*room);
        if granted == 0 {
            return Err(Errno::NOSPC.into());
        }
        *room -= granted;
        Ok(granted)
    }

    /// Adds the space of a truncated or removed file to `room_bytes`, if there is a limit.
    pub fn free(&self, bytes: u64) {
        if let Some(room) = &mut self.0.lock().room_bytes {
            *room += bytes;
        }
    }
}
