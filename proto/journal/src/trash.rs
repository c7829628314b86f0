//! Deletes files in small steps, on a thread of its own (ADR 108).
//!
//! A file system that frees a gigabyte at once can stop its disk for seconds, and every append
//! with it. The trash therefore renames a file, which frees its name at once, and truncates it with
//! pauses. It never truncates a file that has another name or a reader: both would see corruption.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use seamlog_work::{Bell, Next, Work, Worker};

use crate::disk::{Disk, DiskFile};
use crate::whole;

/// The least that one step frees while the disk has enough space. Simulated files are small.
const STEP_BYTES: u64 = if cfg!(feature = "simulated") {
    4 << 10
} else {
    1 << 20
};
/// The shortest pause between two steps.
const PAUSE: Duration = Duration::from_millis(8);
/// A step frees at least the trash's size divided by this number, so the trash holds at most about
/// ten minutes of what the writers discard, however fast they are.
const STEPS_IN_TRASH: u64 = 65_536;
/// A file counts as at least this large, because each costs the disk a few writes.
const MIN_FILE_BYTES: u64 = STEP_BYTES / 16;
/// While the disk is low on space, a step frees at least this much, and no pause follows it.
const URGENT_STEP_BYTES: u64 = 64 * STEP_BYTES;
/// The trash waits this long for a file's readers, and then only unlinks it. A network file system
/// may claim a reader for every file.
const READER_WAIT: Duration = Duration::from_secs(60);

/// The files of one directory that wait to be freed. Dropping the trash stops its thread.
pub struct Trash {
    disk: Arc<dyn Disk>,
    queue: Arc<Mutex<Queue>>,
    added: Bell,
    /// `None` after [`Trash::stop`].
    worker: Mutex<Option<Worker>>,
}

#[derive(Default)]
struct Queue {
    files: VecDeque<Garbage>,
    /// The size of `files`, and of the one that the thread has taken.
    bytes: u64,
    disk_is_low: bool,
    is_stopped: bool,
}

struct Garbage {
    place: Place,
    bytes: u64,
    /// When the trash first found a reader.
    waits_since: Option<Instant>,
}

enum Place {
    Named {
        name: String,
        /// A power cut cannot bring the file's old name back.
        is_durable: bool,
    },
    /// Only this handle keeps the file.
    Unlinked(Arc<dyn DiskFile>),
}

impl Place {
    fn named(name: String) -> Place {
        let is_durable = false;
        Place::Named { name, is_durable }
    }

    /// Returns the file's name, for messages.
    fn name(&self) -> &str {
        match self {
            Place::Named { name, .. } => name,
            Place::Unlinked(_) => "a replaced file",
        }
    }
}

impl Trash {
    /// Returns whether a trash has given a file this name: `NAME.NUMBER.trash`.
    pub fn is_its_name(name: &str) -> bool {
        let parts = name
            .strip_suffix(".trash")
            .and_then(|it| it.rsplit_once('.'));
        parts.is_some_and(|(_, number)| number.parse::<u64>().is_ok())
    }

    /// Starts the thread, which first frees what an earlier process has left.
    ///
    /// Nobody else should use the handle `disk`, because a handle reports a failed sync only once.
    pub fn start(disk: Arc<dyn Disk>) -> io::Result<Trash> {
        let names = disk.list()?;
        let queue = Arc::<Mutex<Queue>>::default();
        for name in names.into_iter().filter(|it| Self::is_its_name(it)) {
            let bytes = disk.stamp(&name).map_or(0, |stamp| stamp.bytes);
            queue.lock().add(Place::named(name), bytes);
        }
        let emptier = Emptier {
            disk: Arc::clone(&disk),
            queue: Arc::clone(&queue),
            step: None,
            next_step_at: Instant::now(),
            logged: Vec::new(),
        };
        let added = Bell::default();
        let worker = Worker::start("trash", added.clone(), emptier)?;
        Ok(Trash {
            disk,
            queue,
            added,
            worker: Mutex::new(Some(worker)),
        })
    }

    /// Works like [`whole::remove`], but frees the file's space later.
    pub fn remove(&self, name: &str) -> io::Result<bool> {
        // A file with another hard link may be somebody's backup, and its removal frees nothing.
        if let Ok(stamp) = self.disk.stamp(name)
            && stamp.links == 1
        {
            let aside = format!("{name}.{}.trash", stamp.id);
            // A new name can need room that a full disk lacks.
            if self.disk.rename(name, &aside).is_ok() {
                self.add(Place::named(aside), stamp.bytes);
                return Ok(true);
            }
        }
        whole::remove(&*self.disk, name)
    }

    /// Takes the last handle of a file that has durably lost its name to a rename, and frees the
    /// file later. A file that still has a name stays as it is.
    pub fn free(&self, file: Arc<dyn DiskFile>) {
        // Each waiting handle is a file descriptor, so small files must not wait.
        if let Ok(bytes) = file.bytes()
            && bytes > STEP_BYTES
        {
            self.add(Place::Unlinked(file), bytes);
        }
    }

    /// Makes the trash hurry or not. It always hurries if it holds more than the disk has free.
    pub fn set_disk_is_low(&self, is_low: bool) {
        self.queue.lock().disk_is_low = is_low;
    }

    /// Returns the size of the files that wait.
    pub fn bytes(&self) -> u64 {
        self.queue.lock().bytes
    }

    /// Ends the thread after its present call to the disk. The next start frees the other files.
    pub fn stop(&self) {
        self.ask_to_stop();
        if let Some(worker) = self.worker.lock().take()
            && worker.join().is_err()
        {
            tracing::error!("the thread that frees deleted files panicked");
        }
    }

    fn ask_to_stop(&self) {
        self.queue.lock().is_stopped = true;
        self.added.ring();
    }

    fn add(&self, place: Place, bytes: u64) {
        self.queue.lock().add(place, bytes);
        self.added.ring();
    }
}

impl Drop for Trash {
    fn drop(&mut self) {
        self.ask_to_stop();
    }
}

impl Queue {
    fn add(&mut self, place: Place, bytes: u64) {
        self.bytes += bytes;
        self.files.push_back(Garbage {
            place,
            bytes,
            waits_since: None,
        });
    }
}

/// The work between two pauses: a piece of a large file, or several small files.
struct Step {
    bytes: u64,
    /// What the step has freed so far, with each file at [`MIN_FILE_BYTES`] or more.
    spent_bytes: u64,
    is_urgent: bool,
    began: Instant,
    has_unlinked: bool,
}

impl Step {
    fn new(trash_bytes: u64, is_urgent: bool) -> Step {
        let least_bytes = match is_urgent {
            true => URGENT_STEP_BYTES,
            false => STEP_BYTES,
        };
        Step {
            bytes: least_bytes.max(trash_bytes / STEPS_IN_TRASH),
            spent_bytes: 0,
            is_urgent,
            began: Instant::now(),
            has_unlinked: false,
        }
    }
}

/// What one attempt has done to a file.
enum Outcome {
    Truncated {
        to_bytes: u64,
    },
    /// The file is gone, or the trash has given it up.
    Unlinked,
    /// The file has a reader, or the disk has refused its removal.
    Postponed,
}

/// The loop of the trash's thread. Each iteration handles one file, so a stop waits for at most
/// one.
struct Emptier {
    disk: Arc<dyn Disk>,
    queue: Arc<Mutex<Queue>>,
    step: Option<Step>,
    next_step_at: Instant,
    /// The messages that the log has already.
    logged: Vec<&'static str>,
}

impl Work for Emptier {
    fn turn(&mut self) -> Next {
        let mut queue = self.queue.lock();
        if queue.is_stopped {
            return Next::End;
        }
        if Instant::now() < self.next_step_at {
            return Next::Wait(Some(self.next_step_at));
        }
        let Some(mut garbage) = queue.files.pop_front() else {
            return Next::Wait(None);
        };
        let trash_bytes = queue.bytes;
        let disk_is_low = queue.disk_is_low;
        drop(queue);
        let mut step = self.step.take().unwrap_or_else(|| {
            let crowds_disk = self.disk.free_bytes().is_ok_and(|free| free < trash_bytes);
            Step::new(trash_bytes, disk_is_low || crowds_disk)
        });
        let outcome = self.free(&mut garbage, &step);
        let has_more = self.book(garbage, &outcome, &mut step);
        if has_more && step.spent_bytes < step.bytes {
            self.step = Some(step);
        } else {
            self.finish(&step, &outcome);
        }
        Next::Sync
    }
}

impl Emptier {
    /// Frees one step's worth of the file, or all of it if it cannot be truncated.
    fn free(&mut self, garbage: &mut Garbage, step: &Step) -> Outcome {
        if garbage.bytes > step.bytes {
            match self.truncate(&mut garbage.place, step.bytes) {
                Ok(Some(Outcome::Postponed)) => {
                    let since = garbage.waits_since.get_or_insert_with(Instant::now);
                    if !step.is_urgent && since.elapsed() < READER_WAIT {
                        return Outcome::Postponed;
                    }
                }
                Ok(Some(outcome)) => return outcome,
                Ok(None) => {}
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => self.warn_once(
                    "cannot free a deleted file in steps, so appends may feel such deletions",
                    garbage.place.name(),
                    &error,
                ),
            }
        }
        if let Place::Named { name, .. } = &garbage.place
            && let Err(error) = whole::remove(&*self.disk, name)
        {
            use ErrorKind::{IsADirectory, PermissionDenied, ReadOnlyFilesystem};
            if !matches!(
                error.kind(),
                IsADirectory | PermissionDenied | ReadOnlyFilesystem
            ) {
                self.warn_once("cannot remove a deleted file; retrying", name, &error);
                return Outcome::Postponed;
            }
            self.warn_once(
                "cannot remove a deleted file; remove it by hand",
                name,
                &error,
            );
        }
        Outcome::Unlinked
    }

    /// Returns `None` if the file has another name, or is the target of a symbolic link.
    fn truncate(&self, place: &mut Place, by_bytes: u64) -> io::Result<Option<Outcome>> {
        let (file, is_ours) = match place {
            Place::Named { name, is_durable } => {
                if !*is_durable {
                    self.disk.sync_dir()?;
                    *is_durable = true;
                }
                let file = self.disk.open(name)?;
                let named = self.disk.stamp(name)?;
                let is_ours = named.links == 1 && named.id == file.stamp()?.id;
                (file, is_ours)
            }
            Place::Unlinked(file) => (Arc::clone(file), file.stamp()?.links == 0),
        };
        if !is_ours {
            return Ok(None);
        }
        if file.is_open_elsewhere()? {
            return Ok(Some(Outcome::Postponed));
        }
        let to_bytes = file.bytes()?.saturating_sub(by_bytes);
        file.truncate(to_bytes)?;
        // A journaling file system would otherwise discard the blocks of many steps together.
        file.sync_data()?;
        Ok(Some(Outcome::Truncated { to_bytes }))
    }

    /// Counts the outcome, and queues what is left of the file. Returns whether any file waits.
    fn book(&self, mut garbage: Garbage, outcome: &Outcome, step: &mut Step) -> bool {
        let mut queue = self.queue.lock();
        match *outcome {
            Outcome::Truncated { to_bytes } => {
                queue.bytes = queue.bytes - garbage.bytes + to_bytes;
                garbage.bytes = to_bytes;
                step.spent_bytes = step.bytes;
                queue.files.push_front(garbage);
            }
            Outcome::Unlinked => {
                queue.bytes -= garbage.bytes;
                step.spent_bytes += garbage.bytes.max(MIN_FILE_BYTES);
                step.has_unlinked = true;
            }
            Outcome::Postponed => {
                step.spent_bytes = step.bytes;
                queue.files.push_back(garbage);
            }
        }
        !queue.files.is_empty()
    }

    /// Ends a step. Unless it was urgent, the trash takes at most half of the disk's time.
    fn finish(&mut self, step: &Step, last: &Outcome) {
        // Some file systems return the space only when the removal is durable.
        if step.has_unlinked
            && let Err(error) = self.disk.sync_dir()
        {
            self.warn_once("cannot sync the folder of deleted files", ".", &error);
        }
        if !step.is_urgent || matches!(last, Outcome::Postponed) {
            self.next_step_at = Instant::now() + PAUSE.max(step.began.elapsed());
        }
    }

    fn warn_once(&mut self, message: &'static str, file: &str, error: &io::Error) {
        if !self.logged.contains(&message) {
            self.logged.push(message);
            tracing::warn!(%error, file, "{message}");
        }
    }
}
