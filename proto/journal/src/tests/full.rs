//! Starts on a disk without room.

use super::engine::{open, reopen, small_config};
use crate::config::JournalConfig;
use crate::sim::{Fault, SimDisk};

/// Regression: each failed start left a partial file, which used up the space that the operator had
/// freed.
#[test]
fn a_start_that_fails_for_lack_of_space_leaves_no_partial_file() {
    let config = JournalConfig {
        file_bytes: 3 << 20,
        ..small_config()
    };
    for crashes in [false, true] {
        let disk = SimDisk::new(1);
        disk.set_capacity(config.file_bytes - 1);
        if crashes {
            disk.fault_after(4, Fault::Crash); // While the first file is being filled.
        }
        assert!(open(&disk, &config).is_err());
        disk.kill();
        disk.set_capacity(config.file_bytes);
        open(&disk, &config).expect("there is room for one file");
    }
}

#[test]
fn restarts_on_a_full_disk_go_on_in_the_last_file_and_replace_small_files() {
    let disk = SimDisk::new(1);
    crate::whole::replace_padded(&disk, "small", b"").unwrap();
    for count in 0..4 {
        let (mut engine, _, replayed) = reopen(&disk);
        let small = crate::whole::read_padded(&disk, "small").unwrap();
        assert_eq!((replayed.len(), small), (count, Some(vec![0; count])));
        disk.leave_free(0);
        engine.write_and_sync(&[vec![7].into()]);
        crate::whole::replace_padded(&disk, "small", &vec![0; count + 1]).unwrap();
        disk.power_cut();
    }
}
