//! Fills journal files with zeroes, and allocates no buffer for them.
//!
//! A node creates a spare file as soon as it takes its first append, which is when a head moves to
//! it. Page faults for a fresh buffer would take milliseconds of CPU time from those appends.

use std::io::{self, IoSlice};
use std::ops::Range;

use crate::disk::DiskFile;

const STEP_BYTES: u64 = 1 << 20;

/// The alignment lets a direct write take these bytes without a copy.
#[repr(align(4096))]
struct Zeroes([u8; 64 << 10]);

static ZEROES: Zeroes = Zeroes([0; _]);

/// Zeroes and syncs the first MiB of the whole blocks `bytes`. Returns the position after it.
pub(crate) fn write_step(file: &dyn DiskFile, bytes: Range<u64>) -> io::Result<u64> {
    let end = bytes.end.min(bytes.start + STEP_BYTES);
    let most = ZEROES.0.len();
    let piece = |at| IoSlice::new(&ZEROES.0[..most.min((end - at) as usize)]);
    let mut pieces = Vec::from_iter((bytes.start..end).step_by(most).map(piece));
    file.write_blocks_at(&mut pieces, bytes.start)?;
    file.sync_data()?;
    Ok(end)
}

#[test]
fn a_step_zeroes_its_blocks_and_no_others() {
    use crate::{Disk, RealDisk};
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("a");
    std::fs::write(&path, vec![7; 2 << 20]).expect("room");
    let file = RealDisk::open(dir.path()).expect("free").open("a");
    let file = file.expect("written");
    let end = (1 << 20) + (72 << 10);
    let middle = write_step(&*file, 4096..end).expect("room");
    assert_eq!(middle, (1 << 20) + 4096);
    assert_eq!(write_step(&*file, middle..end).expect("room"), end);
    let content = std::fs::read(path).expect("written");
    let is_right = |(at, byte): (u64, u8)| (byte == 0) == (4096..end).contains(&at);
    assert!(content.len() == 2 << 20 && (0..).zip(content).all(is_right));
}
