//! Starts on data directories that are foreign, incomplete, corrupt or partly rolled back.

#![allow(clippy::unwrap_used)]

use seamlog_wire::identity::MAX_EARLIER_INCARNATIONS;
use segd::SegdConfig;
use segd::control::data_dir::{BadJournal, CorruptJournal, DataDir, try_open};
use segd_core::identity::Identity;
use std::fs;
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

struct Folder {
    dir: TempDir,
    journal_volume: bool,
}

impl Folder {
    /// Returns a data directory on which segd-1 has run once.
    fn used() -> Folder {
        let folder = Folder {
            dir: tempfile::tempdir().unwrap(),
            journal_volume: false,
        };
        assert!(!folder.start(1, false).unwrap());
        folder
    }

    /// Returns an empty data directory with `journal_volume`, on another mount than [`volume`].
    fn expecting_a_volume() -> Folder {
        Folder {
            dir: tempfile::tempdir_in("/dev/shm").unwrap(),
            journal_volume: true,
        }
    }

    /// Puts `volume` at `journal`. A link stands in for the mount, which would need root.
    fn mount(&self, volume: impl AsRef<Path>) {
        symlink(volume, self.path("journal")).unwrap();
    }

    fn unmount(&self) {
        fs::remove_file(self.path("journal")).unwrap();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Starts and stops node `id`. Returns whether it claimed to have all its earlier writes.
    fn start(&self, id: u32, without_journal: bool) -> anyhow::Result<bool> {
        let if_bad = if without_journal {
            BadJournal::Delete
        } else {
            BadJournal::Refuse
        };
        self.start_with(id, if_bad)
    }

    fn start_with(&self, id: u32, if_bad: BadJournal) -> anyhow::Result<bool> {
        let dir = self.open(id, if_bad)?;
        dir.store.shutdown(&Default::default());
        Ok(dir.identity.at_start.vouches_for.len() > 1)
    }

    fn open(&self, id: u32, if_bad: BadJournal) -> anyhow::Result<DataDir> {
        let settings = format!(
            "id = {id}\nname = ''\nzone = ''\nlisten = '0.0.0.0:0'\nmetrics_listen = '0.0.0.0:0'\n\
             data_dir = {:?}\ntls = {{ ca = '', cert = '', key = '' }}\nmetad = []\n\
             journal_volume = {}\nlimits.journal_file_bytes = {}",
            self.dir.path(),
            self.journal_volume,
            21 << 20
        );
        let config: SegdConfig = toml::from_str(&settings).unwrap();
        try_open(&config, if_bad)
    }

    #[track_caller]
    fn refuses(&self, id: u32, without_journal: bool, words: &str) {
        let before = fs::read(self.path("identity")).ok();
        let why = self.start(id, without_journal).unwrap_err().to_string();
        assert!(why.contains(words), "{why}");
        assert_eq!(fs::read(self.path("identity")).ok(), before);
    }
}

/// Returns a folder that looks like a new ext4 file system.
fn volume() -> TempDir {
    let volume = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    fs::create_dir(volume.path().join("lost+found")).unwrap();
    volume
}

fn count_entries(dir: impl AsRef<Path>) -> usize {
    fs::read_dir(dir).unwrap().count()
}

#[test]
fn a_first_start_needs_a_journal_volume_that_it_can_write() {
    let folder = Folder::expecting_a_volume();
    folder.refuses(1, false, "no volume is mounted");
    fs::create_dir(folder.path("journal")).unwrap();
    folder.refuses(1, true, "no volume is mounted");
    fs::remove_dir(folder.path("journal")).unwrap();
    // Not even root may write there.
    folder.mount("/proc/sys");
    folder.refuses(1, false, "chown");
    folder.unmount();
    assert_eq!(count_entries(&folder.dir), 0);
    let volume = volume();
    folder.mount(&volume);
    assert!(!folder.start(1, false).unwrap());
    assert!(folder.start(1, false).unwrap());
}

#[test]
fn a_journal_is_given_up_only_onto_another_volume() {
    let folder = Folder::expecting_a_volume();
    let first = volume();
    let second = volume();
    folder.mount(&first);
    folder.start(1, false).unwrap();
    folder.unmount();
    folder.refuses(1, true, "no volume is mounted");
    folder.mount(&second);
    folder.refuses(1, false, "--without-journal");
    assert!(!folder.start(1, true).unwrap());
    assert!(folder.start(1, false).unwrap());
}

#[test]
fn a_journal_volume_is_not_replayed_without_its_data() {
    let (folder, blank) = (Folder::expecting_a_volume(), Folder::expecting_a_volume());
    let volume = volume();
    folder.mount(&volume);
    folder.start(1, false).unwrap();
    blank.mount(&volume);
    blank.refuses(1, true, "mount the data's volume");
    assert_eq!(count_entries(&blank.dir), 1);
    fs::create_dir(blank.path("segments")).unwrap();
    blank.refuses(1, true, "mount the data's volume");
    blank.refuses(2, true, "mount the right volume");
    assert!(folder.start(1, false).unwrap(), "the journal is unchanged");
    // A crash between a first start's two writes of `identity` leaves this state.
    fs::remove_file(folder.path("identity")).unwrap();
    assert!(!folder.start(1, false).unwrap());
}

#[test]
fn a_journal_moves_to_a_volume_with_all_its_writes() {
    let folder = Folder::used();
    let volume = volume();
    for file in fs::read_dir(folder.path("journal")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), volume.path().join(file.file_name())).unwrap();
    }
    fs::remove_dir_all(folder.path("journal")).unwrap();
    folder.mount(volume.path().join("unmounted"));
    folder.refuses(1, true, "a link that leads nowhere");
    folder.unmount();
    folder.mount(&volume);
    assert!(folder.start(1, false).unwrap());
}

#[test]
fn the_disk_of_another_node_and_the_journal_of_another_disk_are_refused() {
    let (folder, other) = (Folder::used(), Folder::used());
    folder.refuses(2, true, "belongs to segd-1, and this is segd-2");
    fs::remove_dir_all(folder.path("journal")).unwrap();
    fs::rename(other.path("journal"), folder.path("journal")).unwrap();
    folder.refuses(1, true, "mount the right journal");
}

#[test]
fn a_missing_journal_is_given_up_only_on_request() {
    let folder = Folder::used();
    fs::rename(folder.path("journal"), folder.path("unmounted")).unwrap();
    folder.refuses(1, false, "--without-journal");
    fs::rename(folder.path("unmounted"), folder.path("journal")).unwrap();
    assert!(folder.start(1, true).unwrap(), "a sound journal is kept");
    fs::remove_dir_all(folder.path("journal")).unwrap();
    assert!(!folder.start(1, true).unwrap());
    assert!(folder.start(1, false).unwrap());
}

#[test]
fn a_corrupt_journal_stays_until_it_may_be_given_up() {
    let folder = Folder::used();
    let path = folder.path("journal/00000001.journal");
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(b"rot", 20)
        .unwrap();
    for _ in 0..2 {
        assert!(folder.start(1, false).unwrap_err().is::<CorruptJournal>());
    }
    assert!(!folder.start(1, true).unwrap());
}

#[test]
fn a_running_node_restores_its_deleted_journal_and_identity() {
    let folder = Folder::used();
    let dir = folder.open(1, BadJournal::Refuse).unwrap();
    let names = ["identity", "journal/identity", "journal/00000001.journal"];
    for name in names {
        fs::remove_file(folder.path(name)).unwrap();
    }
    dir.store.check_folder(Duration::MAX).unwrap();
    dir.identity.restore().unwrap();
    assert!(names.iter().all(|name| folder.path(name).exists()));
    dir.store.shutdown(&Default::default());
    drop(dir);
    assert!(folder.start(1, false).unwrap());
}

#[test]
fn a_running_node_takes_a_replaced_folder_for_a_failed_disk() {
    for name in ["journal", "segments"] {
        let folder = Folder::used();
        let dir = folder.open(1, BadJournal::Refuse).unwrap();
        fs::rename(folder.path(name), folder.path("moved")).unwrap();
        fs::create_dir(folder.path(name)).unwrap();
        dir.store.check_folder(Duration::MAX).unwrap();
        assert!(dir.store.journal().failed().is_some(), "{name}");
        dir.store.shutdown(&Default::default());
    }
}

/// Regression: the node stored its `identity` there, and its next start missed the journal.
#[tokio::test]
async fn a_running_node_leaves_an_empty_mount_point_empty() {
    let folder = Folder::used();
    let dir = folder.open(1, BadJournal::Refuse).unwrap();
    let aside = tempfile::tempdir().unwrap();
    fs::rename(folder.dir.path(), aside.path()).unwrap();
    fs::create_dir(folder.dir.path()).unwrap();
    let update = dir.identity.update(|it| it.journal_given_up = true);
    assert!(update.await.is_err());
    assert_eq!(fs::read_dir(folder.dir.path()).unwrap().count(), 0);
    dir.store.shutdown(&Default::default());
}

#[test]
fn a_journal_from_an_earlier_run_is_not_vouched_for() {
    let folder = Folder::used();
    let old = fs::read(folder.path("journal/identity")).unwrap();
    assert!(folder.start(1, false).unwrap());
    fs::write(folder.path("journal/identity"), old).unwrap();
    assert!(!folder.start(1, false).unwrap());
}

#[test]
fn a_disk_keeps_its_owner_while_one_of_its_two_identity_files_is_sound() {
    let folder = Folder::used();
    fs::write(folder.path("identity"), "not an identity").unwrap();
    folder.refuses(2, false, "belongs to segd-1");
    assert!(!folder.start(1, false).unwrap());
    fs::write(folder.path("segments/7.log"), "").unwrap();
    fs::remove_file(folder.path("identity")).unwrap();
    fs::remove_file(folder.path("journal/identity")).unwrap();
    folder.refuses(1, true, "which cluster");
}

#[test]
fn incarnations_rise_whatever_the_clock_says_and_the_registered_one_is_kept() {
    let mut identity = Identity::default();
    identity.begin_incarnation(1000, 0);
    for clock in [5, u64::MAX, 0].repeat(50) {
        let last = identity.incarnation;
        let mut clone = identity.clone();
        identity.begin_incarnation(clock, 0);
        clone.begin_incarnation(0, 1);
        assert!(identity.incarnation > last && identity.incarnation != clone.incarnation);
    }
    assert_eq!(identity.vouches_for.len(), MAX_EARLIER_INCARNATIONS);
    assert_eq!(identity.vouches_for[0].0, 1000);
}

#[test]
fn an_unreadable_marker_or_identity_keeps_no_node_down() {
    let folder = Folder::used();
    for (name, has_all_writes) in [("stopped-clean", true), ("identity", false)] {
        fs::remove_file(folder.path(name)).unwrap();
        // A link to itself fails every read.
        symlink(name, folder.path(name)).unwrap();
        assert_eq!(folder.start(1, false).unwrap(), has_all_writes, "{name}");
    }
}

#[test]
fn a_journal_that_may_have_the_only_copy_of_a_record_is_set_aside() {
    let folder = Folder::used();
    let files = fs::read_dir(folder.path("journal")).unwrap();
    let mut paths = Vec::from_iter(files.map(|file| file.unwrap().path()));
    paths.retain(|path| path.extension().is_some_and(|it| it == "journal"));
    for path in &paths {
        fs::write(path, [7; 4096]).unwrap();
    }
    assert!(!folder.start_with(1, BadJournal::SetAside).unwrap());
    assert!(folder.start(1, false).unwrap());
    // The files of a second corrupt journal do not replace those of the first.
    fs::remove_file(folder.path("journal/identity")).unwrap();
    assert!(!folder.start_with(1, BadJournal::SetAside).unwrap());
    for path in paths {
        assert_eq!(
            fs::read(path.with_extension("journal.kept")).unwrap(),
            [7; 4096]
        );
    }
}
