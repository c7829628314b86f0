//! How a disk misbehaves now. Anything may hold at once; without any, it does what it is asked.

use parking_lot::Mutex;
use rustix::io::Errno;
use serde::Serialize;
use std::io;
use std::time::Duration;

/// The switches of one disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Settings {
    /// A sync does nothing and says that it is done.
    pub lies: bool,
    /// Writes and syncs fail with EIO.
    pub fails: bool,
    /// So much longer takes each write and each sync.
    pub slow_ms: u64,
    /// Files may grow by so much more; `None`: as the disk below has it.
    pub room_bytes: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Faults(Mutex<Settings>);

impl Faults {
    pub fn now(&self) -> Settings {
        *self.0.lock()
    }

    pub fn change(&self, change: impl FnOnce(&mut Settings)) {
        change(&mut self.0.lock());
    }

    /// What every write and every sync meets first.
    pub fn meet(&self) -> io::Result<Settings> {
        let now = self.now();
        if now.slow_ms > 0 {
            std::thread::sleep(Duration::from_millis(now.slow_ms));
        }
        if now.fails {
            Err(Errno::IO.into())
        } else {
            Ok(now)
        }
    }

    /// Takes room for a file to grow by `wanted` bytes; returns how much there is. `ENOSPC` if
    /// there is none.
    pub fn grow(&self, wanted: u64) -> io::Result<u64> {
        let mut now = self.0.lock();
        let Some(room) = now.room_bytes.as_mut().filter(|_| wanted > 0) else {
            return Ok(wanted);
        };
        let granted = wanted.min(*room);
        if granted == 0 {
            return Err(Errno::NOSPC.into());
        }
        *room -= granted;
        Ok(granted)
    }

    /// A file became shorter, or is gone.
    pub fn give_back(&self, bytes: u64) {
        if let Some(room) = &mut self.0.lock().room_bytes {
            *room += bytes;
        }
    }
}
