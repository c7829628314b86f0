//! An in-memory [`Disk`] with the faults of real disks, seeded and repeatable, for tests and
//! simulations.
//!
//! It behaves as badly as the contract allows. A power cut keeps a random version of each unsynced
//! sector and may undo each unsynced change of a name. A failed sync marks sectors as clean that
//! never reached the disk. Operations take no time.

#[cfg(feature = "simulated")]
pub mod machine;
mod tamper;

pub use tamper::Tampering;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use seamlog_wire::mix::SplitMix64;

use crate::disk::{Disk, DiskFile, FileStamp};

const SECTOR: usize = crate::format::SECTOR_BYTES;

/// What happens at a chosen operation (see [`SimDisk::fault_after`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails with `EIO`. A write is done in part. A sync stores a random part of the
    /// dirty sectors and marks all of them as clean.
    Eio,
    /// The operation fails with `ENOSPC`, with the same partial effects as `Eio`.
    NoSpace,
    /// The operation fails with `EMFILE`, as the creation of a file can.
    NoDescriptor,
    /// The next write reports success but lands on a random block of the same file, possibly the
    /// right one. Other operations do not trigger this.
    Misdirect,
    /// The machine or process stops in the middle of the operation: it and all later ones fail,
    /// until [`SimDisk::power_cut`] or [`SimDisk::kill`].
    Crash,
}

/// A simulated directory. Clones share it.
#[derive(Clone)]
pub struct SimDisk {
    sim: Arc<Mutex<SimDirectory>>,
}

/// The contents of one file.
#[derive(Clone, Default)]
struct Inode {
    /// The bytes that reads see: the page cache.
    current: Vec<u8>,
    /// The bytes on the disk itself.
    durable: Vec<u8>,
    /// The writes since the last sync, oldest first, widened to whole sectors: position and bytes.
    unsynced: Vec<(usize, Vec<u8>)>,
}

#[derive(Clone)]
struct SimDirectory {
    /// By inode number.
    inodes: BTreeMap<u64, Inode>,
    /// File names with their inode numbers.
    names: BTreeMap<String, u64>,
    /// `names` as of the last directory sync.
    durable_names: BTreeMap<String, u64>,
    next_inode: u64,
    /// By inode number, the token that the file's open handles share.
    handles: BTreeMap<u64, Weak<()>>,
    /// The number of power cuts and kills so far. Handles opened before the last one fail.
    restarts: u64,
    /// The number of modifying operations so far, including syncs and failed ones.
    operations: u64,
    /// The value of `operations` from which the planned fault strikes, and that fault. It strikes
    /// once.
    fault: Option<(u64, Fault)>,
    /// True between a [`Fault::Crash`] and the next restart.
    is_crashed: bool,
    /// The limit on the total size of all files; `u64::MAX` until one is set.
    capacity_bytes: u64,
    random: SplitMix64,
}

impl SimDisk {
    /// Creates an empty directory. `seed` determines all random choices.
    pub fn new(seed: u64) -> Self {
        let sim = SimDirectory {
            inodes: BTreeMap::new(),
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            next_inode: 0,
            handles: BTreeMap::new(),
            restarts: 0,
            operations: 0,
            fault: None,
            is_crashed: false,
            capacity_bytes: u64::MAX,
            random: SplitMix64(seed),
        };
        let sim = Arc::new(Mutex::new(sim));
        SimDisk { sim }
    }

    /// Returns an independent directory with the same files, synced or not, as a snapshot of the
    /// disk would. It has no planned fault.
    pub fn duplicate(&self) -> SimDisk {
        let mut sim = self.sim.lock().clone();
        sim.restart();
        let sim = Arc::new(Mutex::new(sim));
        SimDisk { sim }
    }

    /// Returns the number of creations, renames, removals, writes and syncs so far. Failed ones
    /// count too, unless the machine was already down.
    pub fn operations(&self) -> u64 {
        self.sim.lock().operations
    }

    /// Lets `operations` more modifying operations succeed and injects `fault` into the next.
    /// Replaces any fault planned earlier.
    pub fn fault_after(&self, operations: u64, fault: Fault) {
        let mut sim = self.sim.lock();
        sim.fault = Some((sim.operations + operations, fault));
    }

    /// Limits the total size of all files. Writes beyond the limit fail with `ENOSPC`. A removed
    /// file counts until its removal is durable.
    pub fn set_capacity(&self, bytes: u64) {
        self.sim.lock().capacity_bytes = bytes;
    }

    /// Lets the files grow by only `bytes` more, as if another program had taken the rest.
    /// `set_capacity(u64::MAX)` ends that.
    pub fn leave_free(&self, bytes: u64) {
        let mut sim = self.sim.lock();
        sim.capacity_bytes = sim.used_bytes().saturating_add(bytes);
    }

    /// Simulates a power cut and a reboot: keeps all synced data and a random part of the rest.
    /// Open handles and any planned fault become void.
    pub fn power_cut(&self) {
        let mut sim = self.sim.lock();
        sim.restart();
        sim.settle_names();
        sim.settle_sectors();
    }

    /// Simulates a restart of the process: keeps all written data, synced or not. Open handles and
    /// any planned fault become void.
    pub fn kill(&self) {
        self.sim.lock().restart();
    }

    /// Flips the bit with index `bit` of a file, on the disk and in the cache. Panics if there is
    /// no such bit.
    pub fn flip_bit(&self, name: &str, bit: u64) {
        let mut sim = self.sim.lock();
        let id = sim.names[name];
        let inode = sim.inode(id);
        let byte = (bit / 8) as usize;
        let mask = 1 << (bit % 8);
        inode.current[byte] ^= mask;
        if let Some(durable) = inode.durable.get_mut(byte) {
            *durable ^= mask;
        }
    }

    /// Returns the contents of a file as reads see them, or `None` if there is no such file. Works
    /// even while the machine is down.
    pub fn contents(&self, name: &str) -> Option<Vec<u8>> {
        let sim = self.sim.lock();
        Some(sim.inodes[sim.names.get(name)?].current.clone())
    }

    /// Locks the directory. Fails while the machine is down.
    fn running(&self) -> io::Result<MutexGuard<'_, SimDirectory>> {
        let sim = Some(self.sim.lock()).filter(|sim| !sim.is_crashed);
        sim.ok_or_else(|| Fault::Crash.error())
    }

    /// Locks the directory for an atomic change, unless a planned fault strikes it.
    fn begin_change(&self) -> io::Result<MutexGuard<'_, SimDirectory>> {
        let mut sim = self.running()?;
        let fault = sim.count_operation(false);
        fault.map_or(Ok(sim), |fault| Err(fault.error()))
    }

    fn handle(&self, sim: &mut SimDirectory, id: u64) -> Arc<dyn DiskFile> {
        let shared = sim.handles.entry(id).or_default();
        let token = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&token);
        Arc::new(SimFile {
            disk: self.clone(),
            id,
            restarts: sim.restarts,
            token,
        })
    }
}

impl SimDirectory {
    fn below(&mut self, bound: usize) -> usize {
        (self.random.next_u64() % bound as u64) as usize
    }

    fn inode(&mut self, id: u64) -> &mut Inode {
        self.inodes.get_mut(&id).expect("only a restart drops one")
    }

    fn restart(&mut self) {
        self.restarts += 1;
        self.handles.clear();
        self.is_crashed = false;
        self.fault = None;
    }

    /// Keeps or undoes each unsynced change of a name, at random.
    fn settle_names(&mut self) {
        let new = std::mem::replace(&mut self.names, self.durable_names.clone());
        let old = std::mem::take(&mut self.durable_names);
        for name in new.keys().chain(old.keys()) {
            if new.get(name) != old.get(name) && self.below(2) == 0 {
                match new.get(name) {
                    Some(id) => self.names.insert(name.clone(), *id),
                    None => self.names.remove(name),
                };
            }
        }
        self.inodes
            .retain(|id, _| self.names.values().any(|kept| kept == id));
        self.durable_names = self.names.clone();
    }

    /// Keeps a random version of each unsynced sector.
    fn settle_sectors(&mut self) {
        for (id, mut inode) in std::mem::take(&mut self.inodes) {
            for (sector, versions) in inode.take_dirty_sectors() {
                let choice = self.below(versions.len() + 1);
                if let Some(kept) = choice.checked_sub(1).and_then(|index| versions.get(index)) {
                    put(&mut inode.durable, sector * SECTOR, kept);
                }
            }
            inode.current = inode.durable.clone();
            self.inodes.insert(id, inode);
        }
    }

    /// Counts an operation and returns the fault that strikes it. `Misdirect` waits for a write.
    fn count_operation(&mut self, is_write: bool) -> Option<Fault> {
        let strikes = |(at, fault): &mut (u64, Fault)| {
            *at <= self.operations && (is_write || *fault != Fault::Misdirect)
        };
        let fault = self.fault.take_if(strikes).map(|(_, fault)| fault);
        self.operations += 1;
        self.is_crashed = fault == Some(Fault::Crash);
        fault
    }

    /// Draws the position of a misdirected write: `offset` moved by whole blocks within the file.
    fn misdirect(&mut self, id: u64, offset: usize, bytes: usize) -> usize {
        let block = crate::format::BLOCK_BYTES as usize;
        let file_bytes = self.inode(id).current.len();
        let within = offset % block;
        let places = file_bytes.saturating_sub(bytes + within) / block + 1;
        let place = self.below(places) * block + within;
        let fits = place + bytes <= file_bytes;
        if fits { place } else { offset }
    }

    /// Returns the size of all files, including removed ones that a power cut may bring back.
    fn used_bytes(&self) -> u64 {
        let named = BTreeSet::from_iter(self.names.values().chain(self.durable_names.values()));
        let sizes = named.iter().map(|id| self.inodes[id].current.len() as u64);
        sizes.sum()
    }

    fn write(&mut self, id: u64, data: &[u8], offset: usize) -> io::Result<()> {
        let grown = (offset + data.len()).saturating_sub(self.inode(id).current.len());
        let is_limited = self.capacity_bytes < u64::MAX;
        if is_limited && grown > 0 && self.used_bytes() + grown as u64 > self.capacity_bytes {
            return Err(Fault::NoSpace.error());
        }
        self.inode(id).write(data, offset);
        Ok(())
    }
}

impl Fault {
    fn error(self) -> io::Error {
        match self {
            Fault::Eio => io::Error::from_raw_os_error(rustix::io::Errno::IO.raw_os_error()),
            Fault::NoSpace => io::Error::from_raw_os_error(rustix::io::Errno::NOSPC.raw_os_error()),
            Fault::NoDescriptor => {
                io::Error::from_raw_os_error(rustix::io::Errno::MFILE.raw_os_error())
            }
            Fault::Crash | Fault::Misdirect => io::Error::other("the simulated machine is down"),
        }
    }
}

fn put(target: &mut Vec<u8>, at: usize, data: &[u8]) {
    target.resize(target.len().max(at + data.len()), 0);
    target[at..at + data.len()].copy_from_slice(data);
}

impl Inode {
    fn write(&mut self, data: &[u8], offset: usize) {
        if data.is_empty() {
            return;
        }
        put(&mut self.current, offset, data);
        let start = offset / SECTOR * SECTOR;
        let end = (offset + data.len()).next_multiple_of(SECTOR);
        let sectors = &self.current[start..end.min(self.current.len())];
        self.unsynced.push((start, sectors.to_vec()));
    }

    /// Removes the unsynced writes. Returns the versions of each sector by its index, oldest first.
    fn take_dirty_sectors(&mut self) -> BTreeMap<usize, Vec<Vec<u8>>> {
        let mut dirty = BTreeMap::<_, Vec<_>>::new();
        for (start, bytes) in self.unsynced.drain(..) {
            for (sector, version) in (start / SECTOR..).zip(bytes.chunks(SECTOR)) {
                dirty.entry(sector).or_default().push(version.to_vec());
            }
        }
        dirty
    }
}

impl Disk for SimDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.running()?.names.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut sim = self.begin_change()?;
        if sim.names.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let id = sim.next_inode;
        sim.next_inode += 1;
        sim.inodes.insert(id, Inode::default());
        sim.names.insert(name.to_owned(), id);
        Ok(self.handle(&mut sim, id))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut sim = self.running()?;
        let id = *sim.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(self.handle(&mut sim, id))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let removed = self.begin_change()?.names.remove(name);
        removed.map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut sim = self.begin_change()?;
        let id = sim.names.remove(from).ok_or(io::ErrorKind::NotFound)?;
        sim.names.insert(to.to_owned(), id);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut sim = self.begin_change()?;
        sim.durable_names = sim.names.clone();
        Ok(())
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(self.running()?.capacity_bytes)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let sim = self.running()?;
        Ok(sim.capacity_bytes.saturating_sub(sim.used_bytes()))
    }
}

struct SimFile {
    disk: SimDisk,
    /// The inode number.
    id: u64,
    /// The directory's count of restarts when this handle was opened.
    restarts: u64,
    token: Arc<()>,
}

impl SimFile {
    /// Locks the directory. Fails if the machine is down or has restarted since the file was
    /// opened.
    fn running(&self) -> io::Result<MutexGuard<'_, SimDirectory>> {
        let sim = Some(self.disk.running()?).filter(|sim| sim.restarts == self.restarts);
        sim.ok_or_else(|| Fault::Crash.error())
    }
}

impl DiskFile for SimFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.running()?.inode(self.id).current.len() as u64)
    }

    fn stamp(&self) -> io::Result<FileStamp> {
        let mut sim = self.running()?;
        Ok(FileStamp {
            id: self.id,
            bytes: sim.inode(self.id).current.len() as u64,
            links: sim.names.values().filter(|id| **id == self.id).count() as u64,
            changed_ns: 0,
        })
    }

    /// It is durable at once, which is the worst case for a caller that has not synced a rename.
    fn truncate(&self, bytes: u64) -> io::Result<()> {
        drop(self.running()?);
        let mut sim = self.disk.begin_change()?;
        let inode = sim.inode(self.id);
        inode.current.truncate(bytes as usize);
        inode.durable.clone_from(&inode.current);
        inode.unsynced.clear();
        Ok(())
    }

    fn is_open_elsewhere(&self) -> io::Result<bool> {
        Ok(Arc::strong_count(&self.token) > 1)
    }

    fn write_all_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        let data = Vec::from_iter(pieces.iter().map(|piece| &**piece)).concat();
        let mut sim = self.running()?;
        match sim.count_operation(true) {
            None => sim.write(self.id, &data, offset as usize),
            Some(Fault::Misdirect) => {
                let place = sim.misdirect(self.id, offset as usize, data.len());
                sim.write(self.id, &data, place)
            }
            Some(fault) => {
                // An interrupted write ends at a sector border.
                let end = offset as usize + sim.below(data.len() + 1);
                let part = (end / SECTOR * SECTOR).saturating_sub(offset as usize);
                sim.write(self.id, &data[..part], offset as usize)?;
                Err(fault.error())
            }
        }
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let mut sim = self.running()?;
        let at = offset as usize;
        let data = sim.inode(self.id).current.get(at..at + buf.len());
        buf.copy_from_slice(data.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut sim = self.running()?;
        let Some(fault) = sim.count_operation(false) else {
            let inode = sim.inode(self.id);
            for (start, bytes) in inode.unsynced.drain(..) {
                put(&mut inode.durable, start, &bytes);
            }
            return Ok(());
        };
        // After a crash the sectors stay dirty, and the power cut decides which of them survive.
        if fault != Fault::Crash {
            for (sector, versions) in sim.inode(self.id).take_dirty_sectors() {
                let newest = versions.last().expect("a dirty sector has a version");
                if sim.below(2) == 0 {
                    put(&mut sim.inode(self.id).durable, sector * SECTOR, newest);
                }
            }
        }
        Err(fault.error())
    }
}
