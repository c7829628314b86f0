//! Opens a journal's directory: replays the entries, distinguishes a torn tail (bad bytes after
//! the last entry known to be synced) from corruption, and prepares the files for the writer. A
//! crash at any point of this is safe.

use crate::end_file::{self, EndFile};
use crate::format::{
    BLOCK_BYTES, FileHeader, FirstSector, GroupHeader, HEADER_BYTES, OpenCount, SECTOR_BYTES,
};
use crate::ledger::{ClosedFile, Ledger};
use crate::pool::{FreeFiles, JournalFile, Pool, file_number};
use crate::watched::{RESTORING, WatchedDir};
use crate::writer::GroupWriter;
use crate::{Disk, JournalConfig, Lsn, OpenError};
use bytes::Bytes;
use seamlog_wire::traps::{self, Trap};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Instant;

const SCAN_STEP_BYTES: u64 = 1 << 20;

/// What an open found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenReport {
    /// The number of replayed entries.
    pub entries: u64,
    /// The total size of the replayed entries.
    pub bytes: u64,
    /// Bytes of groups that were dropped as a torn tail. A lower bound: groups with a torn header
    /// are not counted.
    pub torn_bytes: u64,
    /// The number of the first entry replayed, or of the next append if there was none.
    pub first_lsn: Lsn,
    /// The number the next append gets.
    pub next_lsn: Lsn,
}

/// A file with a valid header.
struct ExistingFile {
    handle: JournalFile,
    header: FileHeader,
}

/// A live file whose entries were replayed.
struct ReplayedFile {
    file: ExistingFile,
    /// The headers of its intact groups, in order.
    groups: Vec<GroupHeader>,
    /// The number after its last replayed entry; its `first_lsn` if it has none.
    end_lsn: Lsn,
    /// The byte position after its last intact group, or after the header block if it has none.
    end_position: u64,
}

/// The journal's files, sorted by what their headers say.
#[derive(Default)]
struct Listing {
    /// Files that hold entries, oldest first.
    live: Vec<ExistingFile>,
    /// Files that are marked free, sorted by their header's floor, below which all entries were
    /// released.
    free: Vec<ExistingFile>,
    /// Names of files whose creation was interrupted.
    unfinished: Vec<String>,
    /// The highest number in a file name; 0 if there are no files.
    last_number: u64,
}

/// The progress of reading the live files.
struct FileScan<'a> {
    /// The totals so far. Its `next_lsn` is the entry that must come next.
    report: OpenReport,
    /// The highest `synced_through` in any header so far. Entries up to it must be intact.
    known_synced: Lsn,
    /// The owner's callback for each entry.
    deliver: &'a mut dyn FnMut(Lsn, Bytes),
}

/// Passes all intact entries to `deliver`, makes them durable, frees or deletes the other files and
/// records this open on disk. Changes nothing if the journal is corrupt.
pub(crate) fn recover(
    disk: Arc<dyn Disk>,
    config: &JournalConfig,
    deliver: &mut dyn FnMut(Lsn, Bytes),
) -> Result<(GroupWriter, OpenReport), OpenError> {
    let end_file = EndFile::new(disk.clone());
    let recorded = end_file
        .read()
        .map_err(OpenError::io("open", end_file::NAME))?;
    let recorded = recorded.filter(|_| !traps::active(Trap::LostJournalEndUnnoticed));
    let disk = Arc::new(WatchedDir::new(disk));
    let wipe_deadline = config.wipe_after.map(|after| Instant::now() + after);
    let listing = list_files(&*disk, wipe_deadline)?;
    let files = listing.live.iter().chain(&listing.free);
    let headers = || files.clone().map(|file| file.header);
    let floor = headers().map(|header| header.floor).max();
    let floor = floor.unwrap_or(Lsn::FIRST);
    let open_count = OpenCount::after(headers().map(|header| header.generation));
    let known_synced = headers().map(|header| header.synced_through).max();
    let mut replay = FileScan {
        report: OpenReport::default(),
        known_synced: known_synced.unwrap_or_default(),
        deliver,
    };
    let (replayed, mut unused) = replay.read_files(listing.live, floor)?;
    // The journal has had a file with a header ever since it first recorded its end.
    if recorded.is_some_and(|end| replay.report.next_lsn <= end || known_synced.is_none()) {
        return Err(lost_end(replay.report.next_lsn, &listing.unfinished));
    }

    // All checks have passed. Only now may the disk change.
    let mut closed = VecDeque::new();
    // The header of the last of `closed`, and the byte position after its last entry.
    let mut last_end = None;
    for replayed in replayed {
        let rewritten = replayed.rewrite_after(replay.known_synced);
        let ReplayedFile {
            file,
            end_lsn,
            groups,
            ..
        } = replayed;
        rewritten.map_err(OpenError::io("rewrite", &file.handle.name))?;
        if let Some(last) = groups.iter().rfind(|group| group.count > 0) {
            last_end = Some((file.header, last.position + last.padded_bytes()));
            closed.push_back(ClosedFile {
                handle: file.handle,
                first_lsn: file.header.first_lsn,
                end_lsn,
            });
        } else {
            unused.push(file);
        }
    }
    let synced_through = Lsn(replay.report.next_lsn.0 - 1);
    let mut free = FreeFiles::default();
    let mut too_small = Vec::new();
    free.last_number = listing.last_number;
    for ExistingFile { handle, header } in listing.free {
        // The last process may have died before it synced this header. A power cut would then bring
        // the file's entries back, after the entries that followed them are gone.
        let marked = handle.write_header(&header);
        marked.map_err(OpenError::io("mark", &handle.name))?;
        // A file that is too small for the settings stays, unused, while its header carries the
        // floor.
        if handle.file_bytes >= config.min_file_bytes() {
            free.ready.push_back(handle);
        } else if header.floor < floor {
            too_small.push(handle.name);
        }
    }
    // Mark the other live files as free, so that no later open can replay their contents.
    for ExistingFile { handle, header } in unused {
        let marked = handle.write_header(&FileHeader {
            live: false,
            first_lsn: Lsn(0),
            floor,
            synced_through,
            ..header
        });
        marked.map_err(OpenError::io("mark", &handle.name))?;
        if handle.file_bytes >= config.min_file_bytes() {
            free.ready.push_back(handle);
        }
    }
    free.total = closed.len() + free.ready.len();
    let pool = Arc::new(Pool {
        disk: disk.clone(),
        end_file,
        config: config.clone(),
        health: Default::default(),
        counters: Default::default(),
        open_count,
        floor,
        free: free.into(),
        changed: Default::default(),
        supplied: Default::default(),
    });
    // Unfinished files go first, because `record_open` may need their space.
    for name in &listing.unfinished {
        pool.discard(name).map_err(OpenError::io("remove", name))?;
    }
    if pool.record_open(synced_through)? {
        for name in &too_small {
            disk.remove(name).map_err(OpenError::io("remove", name))?;
        }
    } else if closed.is_empty() {
        return Err(OpenError::io("make", "its first file")(
            io::ErrorKind::StorageFull.into(),
        ));
    }
    pool.end_file
        .record(synced_through)
        .map_err(OpenError::io("write", end_file::NAME))?;
    disk.sync_dir()
        .map_err(OpenError::io("sync", "directory"))?;
    // An open normally begins a new file. On a full disk, a few restarts would use them all up.
    let resumed = last_end
        .filter(|_| pool.lacks_room())
        .and_then(|end| Some((closed.pop_back()?.handle, end)));
    let ledger = Arc::new(Ledger::new(pool, closed, synced_through));
    let mut writer = GroupWriter::new(ledger, replay.report.next_lsn);
    if let Some((handle, (header, position))) = resumed {
        clear_from(&handle, position).map_err(OpenError::io("clear", &handle.name))?;
        writer.resume(handle, &header, position);
    }
    Ok((writer, replay.report))
}

/// Describes the loss of the entries from `first` on. `blank` names the files without a header.
fn lost_end(first: Lsn, blank: &[String]) -> OpenError {
    match blank.iter().find(|name| file_number(name).is_some()) {
        Some(name) => {
            OpenError::corrupt(first, name, "synced entries are gone, and a file is blank")
        }
        None => {
            let what = "the newest file was deleted or changed, and the entries end too early";
            OpenError::corrupt(first, end_file::NAME, what)
        }
    }
}

/// Durably zeroes a file from the byte `start` on. Otherwise a group of a torn tail could pass for
/// the continuation of new entries.
fn clear_from(handle: &JournalFile, start: u64) -> io::Result<()> {
    for position in (start..handle.file_bytes).step_by(SCAN_STEP_BYTES as usize) {
        let step = vec![0; SCAN_STEP_BYTES.min(handle.file_bytes - position) as usize];
        handle
            .file
            .write_all_at(&mut [IoSlice::new(&step)], position)?;
    }
    handle.file.sync_data()
}

fn list_files(disk: &dyn Disk, wipe_deadline: Option<Instant>) -> Result<Listing, OpenError> {
    let mut listing = Listing::default();
    let mut names = disk.list().map_err(OpenError::io("list", "directory"))?;
    names.sort_by_key(|name| file_number(name));
    for name in names {
        let Some(number) = file_number(&name) else {
            listing
                .unfinished
                .extend((name == RESTORING).then_some(name));
            continue;
        };
        listing.last_number = number;
        let file = disk.open(&name).map_err(OpenError::io("open", &name))?;
        let file_bytes = file.bytes().map_err(OpenError::io("measure", &name))?;
        let mut handle = JournalFile {
            name,
            file,
            file_bytes,
            wipe: None,
        };
        handle.note_used(wipe_deadline);
        let mut sector = [0; SECTOR_BYTES];
        if file_bytes >= SECTOR_BYTES as u64 {
            read(&handle, &mut sector, 0)?;
        }
        let corrupt = |at, what| Err(OpenError::corrupt(at, &handle.name, what));
        match FileHeader::decode(&sector) {
            FirstSector::Blank => listing.unfinished.push(handle.name),
            FirstSector::Newer(version) => {
                let file = handle.name;
                return Err(OpenError::Newer { file, version });
            }
            FirstSector::Unreadable => return corrupt(Lsn(0), "the file header is corrupt"),
            FirstSector::Header(header) if header.file_bytes != file_bytes => {
                return corrupt(header.first_lsn, "the file's length changed");
            }
            FirstSector::Header(header) if header.live => {
                listing.live.push(ExistingFile { handle, header })
            }
            FirstSector::Header(header) => listing.free.push(ExistingFile { handle, header }),
        }
    }
    let Listing { live, free, .. } = &mut listing;
    live.sort_by_key(|file| file.header.generation);
    free.sort_by_key(|file| (file.header.floor, file.header.generation));
    Ok(listing)
}

impl FileScan<'_> {
    /// Replays the live files for as long as their entries are consecutive, and checks that no
    /// synced entry is missing. Returns the replayed files, and the files before and after them.
    fn read_files(
        &mut self,
        mut live: Vec<ExistingFile>,
        floor: Lsn,
    ) -> Result<(Vec<ReplayedFile>, Vec<ExistingFile>), OpenError> {
        // Start at the newest file that begins at or below the floor. Older files were released,
        // but not yet marked as free. Without such a file nothing is replayed.
        let start = live.iter().rposition(|file| file.header.first_lsn <= floor);
        self.report.first_lsn = start.map_or(floor, |start| live[start].header.first_lsn);
        self.report.next_lsn = self.report.first_lsn;
        let mut rest = live.split_off(start.unwrap_or(0)).into_iter().peekable();
        let mut replayed = Vec::new();
        let mut unused = live;
        while let Some(file) = rest.next_if(|file| file.header.first_lsn <= self.report.next_lsn) {
            if file.header.first_lsn < self.report.next_lsn {
                let at = file.header.first_lsn;
                let what = "the file overlaps the previous one";
                return Err(OpenError::corrupt(at, &file.handle.name, what));
            }
            replayed.push(self.read_file(file)?);
        }
        if let Some(last) = replayed.last() {
            self.scan_torn_tail(&last.file, last.end_position)?;
        }
        for file in rest {
            self.scan_torn_tail(&file, BLOCK_BYTES)?;
            unused.push(file);
        }
        let what = match self.report.next_lsn {
            end if end <= self.known_synced => "a synced entry is corrupt or missing",
            end if end < floor => "the entries end before the release floor",
            _ => return Ok((replayed, unused)),
        };
        let name = replayed
            .last()
            .map_or("none", |last| &last.file.handle.name);
        Err(OpenError::corrupt(self.report.next_lsn, name, what))
    }

    /// Replays one file up to its first group that is not intact.
    fn read_file(&mut self, file: ExistingFile) -> Result<ReplayedFile, OpenError> {
        let mut groups = Vec::new();
        let mut position = BLOCK_BYTES;
        let report = &mut self.report;
        while let Some((header, body)) = file.read_group(position)?
            && header.first_lsn == report.next_lsn
            && let Some(entries) = header.split(&body)
        {
            for entry in entries {
                report.entries += 1;
                report.bytes += entry.len() as u64;
                (self.deliver)(report.next_lsn, body.slice_ref(entry));
                report.next_lsn = report.next_lsn.next();
            }
            self.known_synced = self.known_synced.max(header.synced_through);
            position += header.padded_bytes();
            groups.push(header);
        }
        Ok(ReplayedFile {
            file,
            groups,
            end_lsn: report.next_lsn,
            end_position: position,
        })
    }

    /// Searches every block from byte `start` on for valid group headers. They may prove that the
    /// corruption before them lies in synced entries.
    fn scan_torn_tail(&mut self, file: &ExistingFile, start: u64) -> Result<(), OpenError> {
        for position in (start..file.handle.file_bytes).step_by(SCAN_STEP_BYTES as usize) {
            let mut step = vec![0; SCAN_STEP_BYTES.min(file.handle.file_bytes - position) as usize];
            read(&file.handle, &mut step, position)?;
            for (index, block) in step.chunks(BLOCK_BYTES as usize).enumerate() {
                let at = position + index as u64 * BLOCK_BYTES;
                if let Some(header) = GroupHeader::decode(block, file.header.generation, at) {
                    self.known_synced = self.known_synced.max(header.synced_through);
                    self.report.torn_bytes += header.padded_bytes();
                }
            }
        }
        Ok(())
    }
}

impl ExistingFile {
    /// Returns the header and the unchecked body of the group at `position`, if the header is
    /// valid.
    fn read_group(&self, position: u64) -> Result<Option<(GroupHeader, Bytes)>, OpenError> {
        let fits = |bytes| position + bytes <= self.handle.file_bytes;
        if !fits(BLOCK_BYTES) {
            return Ok(None);
        }
        let mut group = vec![0; BLOCK_BYTES as usize];
        read(&self.handle, &mut group, position)?;
        let header = GroupHeader::decode(&group, self.header.generation, position);
        let Some(header) = header.filter(|header| fits(header.padded_bytes())) else {
            return Ok(None);
        };
        group.resize(HEADER_BYTES + header.body_bytes as usize, 0);
        if let Some(rest) = group.get_mut(BLOCK_BYTES as usize..) {
            read(&self.handle, rest, position + BLOCK_BYTES)?;
        }
        Ok(Some((header, Bytes::from(group).slice(HEADER_BYTES..))))
    }
}

impl ReplayedFile {
    /// Rewrites and syncs the groups with entries after `known_synced`. They may exist only in the
    /// page cache, and after a failed sync the cache may call them clean, so a sync alone is not
    /// enough.
    fn rewrite_after(&self, known_synced: Lsn) -> io::Result<()> {
        let is_doubtful = |group: &&GroupHeader| group.end_lsn() > known_synced.next();
        let doubtful: Vec<_> = self.groups.iter().filter(is_doubtful).collect();
        if doubtful.is_empty() {
            return Ok(());
        }
        let file = &self.file.handle.file;
        for group in doubtful {
            let mut bytes = vec![0; group.padded_bytes() as usize];
            file.read_exact_at(&mut bytes, group.position)?;
            file.write_all_at(&mut [IoSlice::new(&bytes)], group.position)?;
        }
        self.file.handle.write_header(&self.file.header)
    }
}

fn read(handle: &JournalFile, buffer: &mut [u8], position: u64) -> Result<(), OpenError> {
    let read = handle.file.read_exact_at(buffer, position);
    read.map_err(OpenError::io("read", &handle.name))
}
