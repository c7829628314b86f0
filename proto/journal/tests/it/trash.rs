//! Tests that the trash frees files in steps, and harms no file that somebody still uses.

use crate::until;
use parking_lot::Mutex;
use seamlog_journal::sim::{Fault, SimDisk};
use seamlog_journal::{Disk, DiskFile, FileStamp, RealDisk, Trash, whole};
use std::fs::{self, File};
use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

const MIB: u64 = 1 << 20;

/// A real directory that records how many MiB each truncation and each removal frees.
#[derive(Clone)]
struct Recorded {
    disk: Arc<RealDisk>,
    freed_mib: Arc<Mutex<Vec<u64>>>,
    free_bytes: u64,
}

struct RecordedFile(Arc<dyn DiskFile>, Recorded);

impl Disk for Recorded {
    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.disk.create(name)
    }
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(RecordedFile(self.disk.open(name)?, self.clone())))
    }
    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        self.disk.stamp(name)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.freed_mib.lock().push(self.stamp(name)?.bytes / MIB);
        self.disk.remove(name)
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }
    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.free_bytes)
    }
    fn total_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl DiskFile for RecordedFile {
    fn bytes(&self) -> io::Result<u64> {
        self.0.bytes()
    }
    fn stamp(&self) -> io::Result<FileStamp> {
        self.0.stamp()
    }
    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.1.freed_mib.lock().push((self.bytes()? - bytes) / MIB);
        self.0.truncate(bytes)
    }
    fn is_open_elsewhere(&self) -> io::Result<bool> {
        self.0.is_open_elsewhere()
    }
    fn write_all_at(&self, _: &mut [IoSlice<'_>], _: u64) -> io::Result<()> {
        unreachable!("the trash does not write")
    }
    fn read_exact_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
        unreachable!("the trash does not read")
    }
    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}

struct Rig {
    dir: tempfile::TempDir,
    disk: Recorded,
    trash: Trash,
}

impl Rig {
    fn with_free_bytes(free_bytes: u64) -> Rig {
        let dir = tempfile::tempdir().unwrap();
        let disk = Recorded {
            disk: Arc::new(RealDisk::open(dir.path()).unwrap()),
            freed_mib: Arc::default(),
            free_bytes,
        };
        let trash = Trash::start(Arc::new(disk.clone())).unwrap();
        Rig { dir, disk, trash }
    }

    fn new() -> Rig {
        Rig::with_free_bytes(u64::MAX)
    }

    /// Creates a sparse file, and returns its path.
    fn create(&self, name: &str, mib: u64) -> PathBuf {
        let path = self.dir.path().join(name);
        File::create(&path).unwrap().set_len(mib * MIB).unwrap();
        path
    }

    /// Waits until the trash is empty, and returns the steps since the last call.
    fn steps(&self) -> Vec<u64> {
        until(|| self.trash.bytes() == 0);
        std::mem::take(&mut self.disk.freed_mib.lock())
    }
}

fn mib_of(path: &PathBuf) -> u64 {
    fs::metadata(path).unwrap().len() / MIB
}

#[test]
fn a_file_loses_its_name_at_once_and_its_bytes_in_steps() {
    let rig = Rig::new();
    let path = rig.create("a", 14);
    assert!(rig.trash.remove("a").unwrap() && !path.exists());
    assert!(!rig.trash.remove("a").unwrap());
    assert_eq!(rig.steps(), [1; 14]);
    assert!(rig.disk.list().unwrap().is_empty());
}

#[test]
fn the_steps_grow_if_the_disk_is_low_or_the_trash_is_large() {
    let low = Rig::new();
    low.trash.set_disk_is_low(true);
    for rig in [low, Rig::with_free_bytes(MIB)] {
        rig.create("a", 130);
        rig.trash.remove("a").unwrap();
        assert_eq!(rig.steps(), [64, 64, 2]);
    }
    let rig = Rig::new();
    rig.create("a", 640 << 10);
    rig.trash.remove("a").unwrap();
    until(|| !rig.disk.freed_mib.lock().is_empty());
    assert_eq!(rig.disk.freed_mib.lock()[0], 10);
}

#[test]
fn a_file_with_another_name_is_only_unlinked() {
    let rig = Rig::new();
    let backup = rig.dir.path().join("backup");
    fs::hard_link(rig.create("hard", 14), &backup).unwrap();
    std::os::unix::fs::symlink(&backup, rig.dir.path().join("soft")).unwrap();
    for name in ["hard", "soft"] {
        rig.trash.remove(name).unwrap();
    }
    rig.trash.free(rig.disk.open("backup").unwrap());
    rig.steps();
    assert_eq!(rig.disk.list().unwrap(), ["backup"]);
    assert_eq!(mib_of(&backup), 14);

    // A backup may also link a file that is in the trash already.
    rig.trash.stop();
    fs::hard_link(&backup, rig.dir.path().join("late.1.trash")).unwrap();
    let restarted = Trash::start(Arc::new(rig.disk.clone())).unwrap();
    until(|| restarted.bytes() == 0);
    assert_eq!(rig.disk.list().unwrap(), ["backup"]);
    assert_eq!(mib_of(&backup), 14);
}

/// Regression: metad freed its old snapshot at once.
#[test]
fn a_replaced_file_is_freed_in_steps_unless_somebody_still_has_it() {
    let rig = Rig::new();
    let content = Vec::from_iter((0..10 * MIB).map(|it| (it % 251) as u8));
    let (head, rest) = content.split_at(20);
    let replace = || whole::replace(&rig.disk, "a", &[head, rest]).unwrap();
    let path = rig.create("a", 14);
    replace();
    assert_eq!(rig.steps(), [2, 4, 4, 4]);
    assert!(fs::read(&path).unwrap() == content);

    let backup = rig.dir.path().join("backup");
    fs::hard_link(&path, &backup).unwrap();
    replace();
    let reader = File::open(&path).unwrap();
    replace();
    assert!(rig.steps().is_empty());
    assert_eq!(mib_of(&backup), 10);
    assert_eq!(reader.metadata().unwrap().len(), 10 * MIB);
}

#[test]
fn a_start_leaves_foreign_files_and_gives_a_folder_up() {
    let rig = Rig::new();
    rig.create("notes.trash", 1);
    rig.create("a.1.trash", 1);
    fs::create_dir(rig.dir.path().join("b.1.trash")).unwrap();
    let restarted = Trash::start(Arc::new(rig.disk.clone())).unwrap();
    until(|| restarted.bytes() == 0);
    let mut names = rig.disk.list().unwrap();
    names.sort();
    assert_eq!(names, ["b.1.trash", "notes.trash"]);
}

#[test]
fn a_file_waits_for_its_reader_and_holds_up_no_other() {
    let rig = Rig::new();
    let reader = File::open(rig.create("read", 9)).unwrap();
    rig.create("other", 6);
    for name in ["read", "other"] {
        rig.trash.remove(name).unwrap();
    }
    until(|| rig.trash.bytes() <= 9 * MIB);
    assert_eq!(reader.metadata().unwrap().len(), 9 * MIB);
    drop(reader);
    assert_eq!(rig.steps(), [1; 15]);
}

#[test]
fn a_low_disk_waits_for_no_reader_and_leaves_it_its_bytes() {
    let rig = Rig::new();
    rig.trash.set_disk_is_low(true);
    let reader = File::open(rig.create("read", 100)).unwrap();
    rig.trash.remove("read").unwrap();
    assert_eq!(rig.steps(), [100]);
    assert_eq!(reader.metadata().unwrap().len(), 100 * MIB);
}

#[test]
fn a_replaced_file_is_freed_through_its_last_handle() {
    let rig = Rig::new();
    let path = rig.create("a", 14);
    rig.create("a.new", 5);
    let replaced = rig.disk.open("a").unwrap();
    rig.disk.rename("a.new", "a").unwrap();
    rig.trash.free(replaced);
    assert_eq!(rig.steps(), [1; 13]);
    assert_eq!(mib_of(&path), 5);
}

#[test]
fn a_power_cut_at_any_point_leaves_the_whole_file_or_none() {
    let content = vec![7; 9 * MIB as usize / 4];
    let original = SimDisk::new(0);
    let file = original.create("a").unwrap();
    file.write_all_at(&mut [IoSlice::new(&content)], 0).unwrap();
    file.sync_data().unwrap();
    original.sync_dir().unwrap();
    let mut survivals = 0;
    for (operations, draws) in (0..7).flat_map(|it| (0..4).map(move |draws| (it, draws))) {
        let disk = original.duplicate();
        // Each of these cuts draws a random number, so the last one decides differently.
        for _ in 0..draws {
            disk.create(&format!("other-{}", disk.operations()))
                .unwrap();
            disk.power_cut();
        }
        let crashes_at = disk.operations() + operations;
        disk.fault_after(operations, Fault::Crash);
        let trash = Trash::start(Arc::new(disk.clone())).unwrap();
        let _ = trash.remove("a");
        until(|| disk.operations() > crashes_at);
        trash.stop();
        disk.power_cut();

        let trash = Trash::start(Arc::new(disk.clone())).unwrap();
        until(|| trash.bytes() == 0);
        let names = disk.list().unwrap();
        assert!(!names.iter().any(|it| Trash::is_its_name(it)));
        if let Some(found) = disk.contents("a") {
            assert!(found == content, "a crash at operation {operations}");
            survivals += u32::from(operations > 0);
        }
    }
    assert!(survivals > 0, "some power cut must undo the rename");
}
