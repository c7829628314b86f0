//! The pool of free journal files. It creates zero-filled files (spares) before the writer needs
//! them, and turns released files, whose entries nobody needs any more, back into spares.
//!
//! A released file is reused or deleted only after its header is marked free and synced, oldest
//! file first. The live files on disk therefore always hold consecutive entries.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use seamlog_work::{Bell, Next, Work};

use crate::config::JournalConfig;
use crate::disk::{Disk, DiskFile, is_full};
use crate::end_file::EndFile;
use crate::format::{FileHeader, OpenCount};
use crate::health::FailureFlag;
use crate::stats::JournalCounters;
use crate::watched::WatchedDir;
use crate::wipe::Wipe;
use crate::{JournalError, Lsn, OpenError, whole, zeroes};

/// While a spare is ready, the background loop pauses after each write of zeroes, for this many
/// times the duration of that write.
const PAUSE_PER_STEP: u32 = 9;
/// How often a journal that lacks a file looks whether the disk has room again.
pub(crate) const ROOM_POLL: Duration = Duration::from_millis(500);

/// An open journal file, live (holding entries) or free.
pub(crate) struct JournalFile {
    pub name: String,
    pub file: Arc<dyn DiskFile>,
    /// The fixed length of the file.
    pub file_bytes: u64,
    /// `None` if the file has only its header, or the journal wipes nothing.
    pub wipe: Option<Wipe>,
}

impl JournalFile {
    /// Writes `header` and syncs the whole file.
    pub fn write_header(&self, header: &FileHeader) -> io::Result<()> {
        let bytes = header.encode();
        self.file.write_all_at(&mut [IoSlice::new(&bytes)], 0)?;
        self.file.sync_data()
    }
}

/// Returns a name such as `00000007.journal`.
pub(crate) fn file_name(number: u64) -> String {
    format!("{number:08}.journal")
}

/// Parses a name made by [`file_name`]; `None` for any other name.
pub(crate) fn file_number(name: &str) -> Option<u64> {
    let number = name.strip_suffix(".journal")?.parse().ok()?;
    (file_name(number) == name).then_some(number)
}

/// The files that hold no needed entries.
#[derive(Default)]
pub(crate) struct FreeFiles {
    /// Files that the writer may take, from the front. A recycled or new file joins at the back.
    pub ready: VecDeque<JournalFile>,
    /// Released files, oldest first, each with the free header that it still has to get.
    retiring: VecDeque<(JournalFile, FileHeader)>,
    /// The highest number used in a file name so far.
    pub last_number: u64,
    /// The number of all files: live, free and unfinished.
    pub total: usize,
    /// The writer found no file, and could not create one.
    pub is_awaited: bool,
    /// How many bytes of a new file [`SpareFileLoop`] has zeroed; `None` while it creates no file.
    filled_bytes: Option<u64>,
    /// Creating a spare failed for lack of space, so the background work pauses before the next.
    is_full: bool,
    /// Tells [`SpareFileLoop`] to end.
    is_stopping: bool,
}

/// One piece of background work.
enum PoolTask {
    /// Write this free header to a released file, which makes the file ready.
    Retire(JournalFile, FileHeader),
    /// Create a spare file with this name.
    Make(String),
    /// Delete a surplus free file.
    Remove(JournalFile),
}

/// A new file that is being filled with zeroes.
struct Filling {
    name: String,
    file: Arc<dyn DiskFile>,
    filled_bytes: u64,
}

/// The free files, and the settings, health and counters that all parts of a journal share.
pub(crate) struct Pool {
    pub disk: Arc<WatchedDir>,
    pub end_file: EndFile,
    pub config: JournalConfig,
    /// The journal's permanent failure, if any, and the listeners for it.
    pub health: FailureFlag,
    pub counters: Mutex<JournalCounters>,
    /// How often the journal has been opened, this time included. File headers record it, so that
    /// bytes from an earlier open never pass for new entries.
    pub open_count: OpenCount,
    /// The floor that the open found: all lower entries were released. New files record it.
    pub floor: Lsn,
    pub free: Mutex<FreeFiles>,
    /// Wakes [`SpareFileLoop`].
    pub changed: Bell,
    /// Wakes the writer when a file becomes ready, or [`Pool::position_limit`] rises.
    pub supplied: Bell,
}

impl Pool {
    /// Durably records the open count, the floor and `synced_through` in the header of a ready
    /// file, which it creates if there is none. An open must do this before it writes entries or
    /// deletes a file that has a header.
    ///
    /// Returns false if there is no room for a file. The open may write all the same, because each
    /// file that becomes ready later gets the open count before its first entry.
    pub fn record_open(&self, synced_through: Lsn) -> Result<bool, OpenError> {
        if self.ready_count() == 0 {
            let Some(handle) = self.try_make().map_err(OpenError::io("make", "a file"))? else {
                return Ok(false);
            };
            self.free.lock().ready.push_back(handle);
        }
        let free = self.free.lock();
        let handle = free.ready.back().expect("a file is ready by now");
        handle
            .write_header(&self.free_header(handle, self.floor, synced_through))
            .map_err(OpenError::io("mark", &handle.name))?;
        Ok(true)
    }

    fn free_header(&self, handle: &JournalFile, floor: Lsn, synced_through: Lsn) -> FileHeader {
        FileHeader {
            live: false,
            generation: self.open_count.base_generation(),
            file_bytes: handle.file_bytes,
            first_lsn: Lsn(0),
            floor,
            synced_through,
        }
    }

    pub fn ready_count(&self) -> usize {
        self.free.lock().ready.len()
    }

    /// Returns the byte position at which the writer must pause, while [`SpareFileLoop`] still
    /// zeroes the next file. The writer would otherwise stall to create a file itself (ADR 76).
    ///
    /// The limit starts at an eighth of the file, so that a light load does not wait. It ends at
    /// seven eighths, because the writer may exceed it by one entry.
    pub fn position_limit(&self) -> Option<u64> {
        let free = self.free.lock();
        let filled_bytes = free.filled_bytes.filter(|_| free.ready.is_empty())?;
        Some(self.config.file_bytes / 8 + filled_bytes / 4 * 3)
    }

    /// Records the progress of [`SpareFileLoop`], for which the writer may wait.
    fn note_filled(&self, bytes: Option<u64>) {
        let mut free = self.free.lock();
        free.filled_bytes = bytes;
        if free.ready.is_empty() {
            self.supplied.ring();
        }
    }

    /// Takes a ready file for the writer, and wakes the loop that replaces it. If there is none,
    /// counts a wait and creates one, which blocks for long. Returns `None` if there is no room.
    pub fn take(&self) -> io::Result<Option<JournalFile>> {
        let mut handle = self.free.lock().ready.pop_front();
        if handle.is_none() {
            handle = self.try_make()?;
            self.counters.lock().stats.journal_file_waits += u64::from(handle.is_some());
        }
        let mut free = self.free.lock();
        free.is_full = false;
        if !std::mem::replace(&mut free.is_awaited, handle.is_none()) && handle.is_none() {
            tracing::warn!("the journal waits: it is at its limit, or the disk is full");
        }
        self.changed.ring();
        Ok(handle)
    }

    /// Creates a file, unless the limit or the disk has no room for it.
    fn try_make(&self) -> io::Result<Option<JournalFile>> {
        let Some(name) = self.free.lock().take_name(&self.config) else {
            return Ok(None);
        };
        match self.make(&name) {
            Err(error) if is_full(&error) => {
                self.free.lock().total -= 1;
                Ok(None)
            }
            made => made.map(Some),
        }
    }

    /// Returns whether the disk says that another file does not fit.
    pub fn lacks_room(&self) -> bool {
        self.disk
            .free_bytes()
            .is_ok_and(|free| free < self.config.file_bytes)
    }

    /// Queues a released file, whose entries all lie below `floor`, for reuse. Its free header will
    /// record `floor` and `synced_through`, the last durable entry. The caller must retire files
    /// oldest first.
    pub fn retire(&self, handle: JournalFile, floor: Lsn, synced_through: Lsn) {
        let header = self.free_header(&handle, floor, synced_through);
        self.free.lock().retiring.push_back((handle, header));
        self.changed.ring();
    }

    /// Tells [`SpareFileLoop`] to end, without waiting for it.
    pub fn stop(&self) {
        self.free.lock().is_stopping = true;
        self.changed.ring();
    }

    /// Recycles, deletes or creates one file. Returns `false` if there was nothing to do. A disk
    /// error fails the journal, but lack of space for a new spare is no error.
    pub fn work_once(&self) -> Result<bool, JournalError> {
        let task = self.free.lock().next_task(&self.config);
        task.map_or(Ok(false), |task| self.execute(task).map(|()| true))
    }

    fn execute(&self, task: PoolTask) -> Result<(), JournalError> {
        match task {
            PoolTask::Retire(handle, header) => {
                handle
                    .write_header(&header)
                    .map_err(|error| self.fail("recycle", &handle.name, &error))?;
                self.counters.lock().stats.files_recycled += 1;
                let mut free = self.free.lock();
                free.is_full = false;
                free.ready.push_back(handle);
                self.supplied.ring();
                Ok(())
            }
            PoolTask::Make(name) => self.add_spare(&name, self.make(&name)),
            PoolTask::Remove(JournalFile { name, file, .. }) => {
                // A file that is still open would be freed at once.
                drop(file);
                let removed = self.disk.remove(&name);
                removed.map_err(|error| self.fail("remove", &name, &error))
            }
        }
    }

    /// Adds a newly created file to the pool, or handles the error of its creation.
    fn add_spare(&self, name: &str, made: io::Result<JournalFile>) -> Result<(), JournalError> {
        match made {
            Ok(handle) => {
                self.free.lock().ready.push_back(handle);
                self.supplied.ring();
            }
            Err(error) if is_full(&error) => {
                let mut free = self.free.lock();
                (free.is_full, free.total) = (true, free.total - 1);
                drop(free);
                self.discard(name)
                    .map_err(|error| self.fail("remove", name, &error))?;
            }
            Err(error) => return Err(self.fail("make", name, &error)),
        }
        Ok(())
    }

    pub fn fail(&self, action: &str, name: &str, error: &io::Error) -> JournalError {
        self.health
            .fail(format!("could not {action} file {name}: {error}"))
    }

    /// Creates and fills a whole file without pauses.
    fn make(&self, name: &str) -> io::Result<JournalFile> {
        let make = || {
            let mut filling = self.begin(name.to_owned())?;
            loop {
                if let Some(handle) = self.fill(&mut filling)? {
                    return Ok(handle);
                }
            }
        };
        make().inspect_err(|_| {
            // A partial file must not use up space. If removing it fails, the next open tries
            // again.
            let _ = self.discard(name);
        })
    }

    /// Durably removes the file `name`, if it exists, so that its space is free.
    pub fn discard(&self, name: &str) -> io::Result<()> {
        if whole::remove(&*self.disk, name)? {
            self.disk.sync_dir()?;
        }
        Ok(())
    }

    fn begin(&self, name: String) -> io::Result<Filling> {
        // A file that cannot be finished would take the last bytes from the owner's other files.
        if self.lacks_room() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(Filling {
            file: self.disk.create(&name)?,
            name,
            filled_bytes: 0,
        })
    }

    /// Writes and syncs the next step of zeroes, and returns the file once it is complete. Space
    /// that is only reserved would cost a metadata write at its first use. Small steps keep the
    /// writer's syncs from waiting behind a whole file.
    fn fill(&self, filling: &mut Filling) -> io::Result<Option<JournalFile>> {
        let file = &filling.file;
        let file_bytes = self.config.file_bytes;
        filling.filled_bytes = zeroes::write_step(&**file, filling.filled_bytes..file_bytes)?;
        if filling.filled_bytes < file_bytes {
            return Ok(None);
        }
        self.disk.sync_dir()?;
        // The header proves that the zeroes and the name are durable. An open deletes a file
        // without one.
        let handle = JournalFile {
            name: filling.name.clone(),
            file: file.clone(),
            file_bytes,
            wipe: None,
        };
        handle.write_header(&self.free_header(&handle, self.floor, Lsn(0)))?;
        self.counters.lock().stats.files_made += 1;
        Ok(Some(handle))
    }
}

/// The background loop that recycles, deletes, creates and wipes files until the journal ends.
pub(crate) struct SpareFileLoop {
    pool: Arc<Pool>,
    /// The spare file under construction, if any.
    filling: Option<Filling>,
    /// The earliest time for the next step of a wipe.
    wipe_at: Instant,
}

impl SpareFileLoop {
    pub fn new(pool: Arc<Pool>) -> Self {
        SpareFileLoop {
            pool,
            filling: None,
            wipe_at: Instant::now(),
        }
    }

    /// Takes a step of a wipe if one is due. Otherwise waits for one, or until `poll_at`.
    fn wipe_or_wait(&mut self, poll_at: Option<Instant>) -> Next {
        let due = self.pool.next_wipe();
        let began = Instant::now();
        let due = due.map(|due| due.max(self.wipe_at));
        if due.is_none_or(|due| due > began) {
            return Next::Wait(due.into_iter().chain(poll_at).min());
        }
        if self.pool.wipe_step().is_err() {
            return Next::End;
        }
        let pause = began.elapsed() * PAUSE_PER_STEP;
        self.wipe_at = Instant::now() + pause.max(self.pool.config.fill_pause);
        Next::Wait(Some(self.wipe_at))
    }
}

impl Work for SpareFileLoop {
    fn turn(&mut self) -> Next {
        let pool = &self.pool;
        if pool.health.is_failed() || pool.free.lock().is_stopping {
            return Next::End; // The next open removes an unfinished file.
        }
        let next = |done: Result<(), JournalError>| done.map_or(Next::End, |()| Next::Again);
        let mut filling = match self.filling.take() {
            Some(filling) => filling,
            None => {
                let task = pool.free.lock().next_task(&pool.config);
                match task {
                    None => {
                        let was_full = std::mem::take(&mut pool.free.lock().is_full);
                        return self.wipe_or_wait(was_full.then(|| Instant::now() + ROOM_POLL));
                    }
                    Some(PoolTask::Make(name)) => match pool.begin(name.clone()) {
                        Ok(filling) => filling,
                        Err(error) => return next(pool.add_spare(&name, Err(error))),
                    },
                    Some(task) => return next(pool.execute(task)),
                }
            }
        };
        pool.note_filled(Some(filling.filled_bytes));
        let began = Instant::now();
        if let Some(made) = pool.fill(&mut filling).transpose() {
            let added = pool.add_spare(&filling.name, made);
            pool.note_filled(None);
            return next(added);
        }
        self.filling = Some(filling);
        let pause = pool.config.fill_pause.max(began.elapsed() * PAUSE_PER_STEP);
        match pool.ready_count() {
            0 => Next::Again,
            _ => Next::Wait(Some(Instant::now() + pause)),
        }
    }
}

impl FreeFiles {
    /// Counts a new file and returns its name; `None` at the limit.
    fn take_name(&mut self, config: &JournalConfig) -> Option<String> {
        (self.total < config.max_files).then(|| {
            self.total += 1;
            self.last_number += 1;
            file_name(self.last_number)
        })
    }

    /// Prefers recycling to creating. Deletes the oldest free file, because the newest one's header
    /// carries the floor.
    fn next_task(&mut self, config: &JournalConfig) -> Option<PoolTask> {
        if let Some((handle, header)) = self.retiring.pop_front() {
            return Some(PoolTask::Retire(handle, header));
        }
        let keep = if self.total > config.max_files {
            1
        } else {
            config.keep_files
        };
        if self.ready.len() > keep {
            self.total -= 1;
            return self.ready.pop_front().map(PoolTask::Remove);
        }
        let needs_spare = self.ready.len() < config.spare_files && !self.is_full;
        needs_spare
            .then(|| self.take_name(config))?
            .map(PoolTask::Make)
    }
}
