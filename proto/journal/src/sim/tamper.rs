//! What another program may do to a file of a simulated disk.

use super::{Inode, SECTOR, SimDisk};
use crate::format::{FileHeader, FirstSector};

/// A change that costs a file its name or some of its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tampering {
    Delete,
    /// Shortens the file to this number of bytes.
    CutTo(usize),
    /// Overwrites the file with zeroes from this byte position on.
    ZeroFrom(usize),
}

impl SimDisk {
    /// Changes a file durably, whatever fault is planned. Panics if there is no such file.
    pub fn tamper(&self, name: &str, how: Tampering) {
        let mut sim = self.sim.lock();
        let id = sim.names[name];
        let mut current = sim.inode(id).current.clone();
        match how {
            Tampering::Delete => {
                sim.names.remove(name);
                sim.durable_names.remove(name);
                return;
            }
            Tampering::CutTo(bytes) => current.truncate(bytes),
            Tampering::ZeroFrom(position) => current[position..].fill(0),
        }
        *sim.inode(id) = Inode {
            durable: current.clone(),
            current,
            unsynced: Vec::new(),
        };
    }

    /// Returns the names of the journal files that have a valid header: the free ones, and then the
    /// live ones from the oldest to the newest.
    pub fn journal_files(&self) -> Vec<String> {
        let (sim, mut files) = (self.sim.lock(), Vec::new());
        for (name, id) in &sim.names {
            if let Some(sector) = sim.inodes[id].current.first_chunk::<SECTOR>()
                && let FirstSector::Header(header) = FileHeader::decode(sector)
                && crate::pool::file_number(name).is_some()
            {
                files.push((header.live, header.generation, name.clone()));
            }
        }
        files.sort();
        files.into_iter().map(|(.., name)| name).collect()
    }
}
