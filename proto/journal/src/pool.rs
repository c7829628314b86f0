//! The supply of zero-filled files: makes spares ahead of the writer and turns released files back
//! into spares.
//!
//! A released file is first marked free, and the mark synced, oldest file first; only then is it
//! ready for reuse or deleted. So the live files on disk are one unbroken run at every instant.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use seam_work::{Bell, Next, Work};

use crate::config::{JournalConfig, SyncMode};
use crate::disk::{Disk, DiskFile};
use crate::format::{FileHeader, Run};
use crate::health::Health;
use crate::stats::Counters;
use crate::{JournalError, Lsn, OpenError, whole};

const FILL_STEP_BYTES: usize = 1 << 20;

/// A file of the journal, whatever it holds.
#[derive(Clone)]
pub(crate) struct Slot {
    pub name: String,
    pub file: Arc<dyn DiskFile>,
    pub file_bytes: u64,
}

pub(crate) fn file_name(number: u64) -> String {
    format!("{number:08}.journal")
}

/// The number in a file name of ours.
pub(crate) fn file_number(name: &str) -> Option<u64> {
    let number = name.strip_suffix(".journal")?.parse().ok()?;
    (file_name(number) == name).then_some(number)
}

/// What an open found of files that hold nothing.
pub(crate) struct FoundSupply {
    /// Usable files. Those that carry a floor in the order of it, highest last.
    pub ready: VecDeque<Slot>,
    /// Files that were being made when a life ended. They never held anything.
    pub unfinished: Vec<String>,
    /// Files to delete once the mark of this run is durable.
    pub doomed: Vec<String>,
    pub next_number: u64,
    pub run: Run,
    pub floor: Lsn,
}

struct Retired {
    slot: Slot,
    header: FileHeader,
}

struct Supply {
    ready: VecDeque<Slot>,
    retiring: VecDeque<Retired>,
    next_number: u64,
    /// The disk was full at the last try; waits for the next change before trying again.
    is_full: bool,
    is_stopping: bool,
}

enum Task {
    Retire(Retired),
    Make { name: String },
    Remove(Slot),
}

/// A file that is being filled.
struct Filling {
    name: String,
    file: Arc<dyn DiskFile>,
    at: u64,
}

pub(crate) struct Pool {
    disk: Arc<dyn Disk>,
    config: JournalConfig,
    health: Arc<Health>,
    counters: Arc<Counters>,
    unfinished: Vec<String>,
    doomed: Vec<String>,
    run: Run,
    floor: Lsn,
    supply: Mutex<Supply>,
    changed: Bell,
}

impl Pool {
    pub fn new(
        disk: Arc<dyn Disk>,
        config: JournalConfig,
        health: Arc<Health>,
        counters: Arc<Counters>,
        found: FoundSupply,
    ) -> Self {
        let FoundSupply {
            ready,
            unfinished,
            doomed,
            next_number,
            run,
            floor,
        } = found;
        let retiring = VecDeque::new();
        let supply = Supply {
            ready,
            retiring,
            next_number,
            is_full: false,
            is_stopping: false,
        };
        Pool {
            disk,
            config,
            health,
            counters,
            unfinished,
            doomed,
            run,
            floor,
            supply: Mutex::new(supply),
            changed: Bell::default(),
        }
    }

    /// Makes a file if there is none ready, so that the first append need not, and puts the mark of
    /// this run and the floor on it. Only when that is durable may anything be written or deleted,
    /// but for files that never held anything: their room may be what the new one needs.
    pub fn start(&self, synced_through: Lsn) -> Result<(), OpenError> {
        for name in &self.unfinished {
            self.discard(name).map_err(OpenError::io("remove", name))?;
        }
        let mut supply = self.supply.lock();
        if supply.ready.is_empty() {
            let name = supply.take_name();
            // Nobody else uses the pool yet, so the lock may be let go.
            let slot = MutexGuard::unlocked(&mut supply, || self.make(&name));
            supply
                .ready
                .push_back(slot.map_err(OpenError::io("make", &name))?);
        }
        let slot = supply
            .ready
            .back()
            .expect("a file was just made if there was none");
        let header = self.free_header(slot, self.floor, synced_through);
        self.write_header(slot, &header)
            .map_err(OpenError::io("mark", &slot.name))?;
        for name in &self.doomed {
            self.disk
                .remove(name)
                .map_err(OpenError::io("remove", name))?;
        }
        if self.is_durable() {
            self.disk
                .sync_dir()
                .map_err(OpenError::io("sync", "directory"))?;
        }
        Ok(())
    }

    fn free_header(&self, slot: &Slot, floor: Lsn, synced_through: Lsn) -> FileHeader {
        let (live, generation, first_lsn) = (false, self.run.mark(), Lsn(0));
        FileHeader {
            live,
            generation,
            file_bytes: slot.file_bytes,
            first_lsn,
            floor,
            synced_through,
        }
    }

    pub fn is_durable(&self) -> bool {
        self.config.sync == SyncMode::Durable
    }

    pub fn ready(&self) -> usize {
        self.supply.lock().ready.len()
    }

    /// A file for the writer: a ready one, or one made here and now.
    pub fn take(&self) -> io::Result<Slot> {
        let name = {
            let mut supply = self.supply.lock();
            supply.is_full = false;
            self.changed.ring();
            match supply.ready.pop_front() {
                Some(slot) => return Ok(slot),
                None => supply.take_name(),
            }
        };
        self.counters.file_waits.fetch_add(1, Relaxed);
        self.make(&name)
    }

    /// Queues a released file, whose entries all lie below `floor`, for reuse. The caller keeps the
    /// order of the files.
    pub fn retire(&self, slot: Slot, floor: Lsn, synced_through: Lsn) {
        let header = self.free_header(&slot, floor, synced_through);
        self.supply
            .lock()
            .retiring
            .push_back(Retired { slot, header });
        self.changed.ring();
    }

    /// What its keeper waits for.
    pub fn changed(&self) -> Bell {
        self.changed.clone()
    }

    pub fn stop(&self) {
        self.supply.lock().is_stopping = true;
        self.changed.ring();
    }

    /// Does one piece of waiting work; `false` if there is none.
    pub fn work_once(&self) -> Result<bool, JournalError> {
        let task = self.supply.lock().next_task(&self.config);
        task.map_or(Ok(false), |task| self.execute(task).map(|()| true))
    }

    fn execute(&self, task: Task) -> Result<(), JournalError> {
        match task {
            Task::Retire(Retired { slot, header }) => {
                self.write_header(&slot, &header)
                    .map_err(|error| self.fail("recycle", &slot.name, &error))?;
                self.counters.files_recycled.fetch_add(1, Relaxed);
                let mut supply = self.supply.lock();
                supply.is_full = false;
                supply.ready.push_back(slot);
                Ok(())
            }
            Task::Make { name } => self.take_spare(&name, self.make(&name)),
            Task::Remove(slot) => self
                .disk
                .remove(&slot.name)
                .map_err(|error| self.fail("remove", &slot.name, &error))
                .map(drop),
        }
    }

    /// A spare is made, or could not be.
    fn take_spare(&self, name: &str, made: io::Result<Slot>) -> Result<(), JournalError> {
        match made {
            Ok(slot) => self.supply.lock().ready.push_back(slot),
            // No space for a spare is no harm yet: released files may still keep the writer going.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                tracing::warn!(%name, "no space for a spare journal file; release entries or free space");
                self.supply.lock().is_full = true;
                self.discard(name)
                    .map_err(|error| self.fail("remove", name, &error))?;
            }
            Err(error) => return Err(self.fail("make", name, &error)),
        }
        Ok(())
    }

    fn fail(&self, action: &str, name: &str, error: &io::Error) -> JournalError {
        self.health
            .fail(format!("could not {action} file {name}: {error}"))
    }

    pub fn sync(&self, file: &dyn DiskFile) -> io::Result<()> {
        match self.config.sync {
            SyncMode::Durable => file.sync_data(),
            SyncMode::None => Ok(()),
        }
    }

    fn write_header(&self, slot: &Slot, header: &FileHeader) -> io::Result<()> {
        slot.file
            .write_all_at(&mut [IoSlice::new(&header.encode())], 0)?;
        self.sync(&*slot.file)
    }

    fn make(&self, name: &str) -> io::Result<Slot> {
        let make = || {
            let mut filling = self.begin(name.to_owned())?;
            loop {
                if let Some(slot) = self.fill(&mut filling)? {
                    return Ok(slot);
                }
            }
        };
        make().inspect_err(|_| {
            // Half a file must not keep the room that somebody frees. What cannot be removed is
            // found by the next open.
            let _ = self.discard(name);
        })
    }

    /// Its room is free when this returns.
    fn discard(&self, name: &str) -> io::Result<()> {
        whole::remove(&*self.disk, name)?;
        self.disk.sync_dir()
    }

    fn begin(&self, name: String) -> io::Result<Filling> {
        Ok(Filling {
            file: self.disk.create(&name)?,
            name,
            at: 0,
        })
    }

    /// Does one step of a file of zeroes that are really written: reserved-only space would still
    /// cost a metadata write at each first use. Synced in steps, so that no sync of the writer
    /// waits behind a whole file. The file, when it is done.
    fn fill(&self, filling: &mut Filling) -> io::Result<Option<Slot>> {
        let left = self.config.file_bytes - filling.at;
        let step = vec![0; FILL_STEP_BYTES.min(left as usize)];
        filling
            .file
            .write_all_at(&mut [IoSlice::new(&step)], filling.at)?;
        self.sync(&*filling.file)?;
        filling.at += step.len() as u64;
        if filling.at < self.config.file_bytes {
            return Ok(None);
        }
        if self.is_durable() {
            self.disk.sync_dir()?;
        }
        // The header says that all of the above is durable: an open deletes a file without one.
        let (name, file) = (filling.name.clone(), filling.file.clone());
        let slot = Slot {
            name,
            file,
            file_bytes: self.config.file_bytes,
        };
        self.write_header(&slot, &self.free_header(&slot, self.floor, Lsn(0)))?;
        self.counters.files_made.fetch_add(1, Relaxed);
        Ok(Some(slot))
    }
}

/// The loop that keeps the supply, until it is told to stop or the journal fails.
pub(crate) struct Keeper {
    pool: Arc<Pool>,
    filling: Option<Filling>,
}

impl Keeper {
    pub fn new(pool: Arc<Pool>) -> Self {
        Keeper {
            pool,
            filling: None,
        }
    }

    /// Pauses between two steps, or not if the writer has nothing left.
    fn go_on_filling(&mut self, mut filling: Filling) -> Next {
        let pool = &self.pool;
        match pool.fill(&mut filling) {
            Ok(None) => {
                self.filling = Some(filling);
                let is_urgent = pool.ready() == 0;
                if is_urgent {
                    Next::Again
                } else {
                    Next::Wait(Some(Instant::now() + pool.config.fill_pause))
                }
            }
            Ok(Some(slot)) => next(pool.take_spare(&filling.name, Ok(slot))),
            Err(error) => next(pool.take_spare(&filling.name, Err(error))),
        }
    }
}

/// A failure ends the journal, and with it this.
fn next(done: Result<(), JournalError>) -> Next {
    if done.is_ok() { Next::Again } else { Next::End }
}

impl Work for Keeper {
    fn turn(&mut self) -> Next {
        if self.pool.health.is_failed() || self.pool.supply.lock().is_stopping {
            return Next::End; // The open after this one finds a file cut short, and removes it.
        }
        if let Some(filling) = self.filling.take() {
            return self.go_on_filling(filling);
        }
        let task = self.pool.supply.lock().next_task(&self.pool.config);
        match task {
            None => Next::Wait(None),
            Some(Task::Make { name }) => match self.pool.begin(name.clone()) {
                Ok(filling) => self.go_on_filling(filling),
                Err(error) => next(self.pool.take_spare(&name, Err(error))),
            },
            Some(task @ (Task::Retire(_) | Task::Remove(_))) => next(self.pool.execute(task)),
        }
    }
}

impl Supply {
    fn take_name(&mut self) -> String {
        let name = file_name(self.next_number);
        self.next_number += 1;
        name
    }

    /// Recycling comes before making. Deleting takes the oldest mark: the newest one carries the
    /// floor.
    fn next_task(&mut self, config: &JournalConfig) -> Option<Task> {
        if let Some(retired) = self.retiring.pop_front() {
            return Some(Task::Retire(retired));
        }
        if self.ready.len() > config.keep_files {
            return self.ready.pop_front().map(Task::Remove);
        }
        if self.ready.len() < config.spare_files && !self.is_full {
            return Some(Task::Make {
                name: self.take_name(),
            });
        }
        None
    }
}
