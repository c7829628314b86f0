//! A disk without room for a journal's first file.

use super::engine::{open, small_config};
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
