//! A disk without room for a journal's first file.

use super::engine::{open, small_config};
use crate::config::JournalConfig;
use crate::sim::{Fault, SimDisk};

/// Each start that failed left half a file behind, which took the room that an operator had freed
/// for the next.
#[test]
fn a_start_that_finds_no_room_takes_none() {
    let config = JournalConfig {
        file_bytes: 3 << 20,
        ..small_config()
    };
    for crashes in [false, true] {
        let disk = SimDisk::new(1);
        disk.set_capacity(config.file_bytes - 1);
        if crashes {
            disk.fault_after(4, Fault::Crash); // In the middle of filling it.
        }
        assert!(open(&disk, &config).is_err());
        disk.kill();
        disk.set_capacity(config.file_bytes);
        open(&disk, &config).expect("there is room for one file");
    }
}
