//! Measures the store's start with many sealed segments of 1 GiB, whose files have real footers and
//! sparse bodies. `--nocapture` shows the figures. The footers are in the page cache.

use super::contents::{Contents, write_envelopes};
use super::footer::{self, SealedSegment};
use super::{Store, file_name};
use crate::process::config::SegdLimits;
use crate::store::entry;
use anyhow::{Context, Result};
use seamlog_golden::sample;
use seamlog_journal::DiskFile;
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::{Offset, SegmentId};
use segd_core::io::Write;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

const COPY_BYTES: u64 = 1 << 30;

/// A file that skips its syncs, which would take most of the test's time.
struct Unsynced(fs::File);

impl DiskFile for Unsynced {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn write_all_at(&self, pieces: &mut [IoSlice<'_>], at: u64) -> io::Result<()> {
        self.0.write_all_at(
            &Vec::from_iter(pieces.iter().map(|piece| &**piece)).concat(),
            at,
        )
    }

    fn read_exact_at(&self, buf: &mut [u8], at: u64) -> io::Result<()> {
        self.0.read_exact_at(buf, at)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}

fn write_copy(dir: &Path, spec: SegmentSpec) -> Result<()> {
    let file = Unsynced(fs::File::create_new(
        dir.join("segments").join(file_name(spec.id)),
    )?);
    let header = entry::encode(spec.id, &Write::Header { spec: spec.clone() }).remove(0);
    write_envelopes(&file, &[entry::with_tag(header)], 0)?;
    file.0.set_len(COPY_BYTES)?;
    let sealed = SealedSegment {
        spec,
        start: Offset(0),
        decision: sample(),
    };
    footer::write(
        &file,
        footer::read_tag(&file)?,
        sealed,
        (&Contents::default(), COPY_BYTES),
        None,
    )?;
    Ok(())
}

fn open_files_in(dir: &Path) -> Result<usize> {
    let targets = fs::read_dir("/proc/self/fd")?.filter_map(|fd| fd.ok()?.path().read_link().ok());
    Ok(targets.filter(|target| target.starts_with(dir)).count())
}

/// Starts and stops the store. Returns the start's time, and the bytes that this thread has read.
fn start(dir: &Path, copies: u64) -> Result<(Duration, u64)> {
    let limits = SegdLimits {
        journal_file_bytes: 21 << 20,
        ..SegdLimits::default()
    };
    let began = Instant::now();
    let (store, stored) = Store::open(dir, &limits)?;
    store.begin()?;
    let took = began.elapsed();
    let counters = fs::read_to_string("/proc/thread-self/io")?;
    let sound = stored.copies.values().filter(|copy| !copy.corrupt);
    assert_eq!(sound.count() as u64, copies);
    store.shutdown(&Default::default());
    Ok((
        took,
        counters
            .split_whitespace()
            .nth(1)
            .context("no rchar")?
            .parse()?,
    ))
}

#[test]
fn a_start_costs_segments_not_bytes() -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let spec = sample::<SegmentSpec>();
    let dir = &temporary.path().canonicalize()?;
    start(dir, 0)?;
    for (before, copies) in [(0, 100), (100, 1000), (1000, 10_000)] {
        for id in (before..copies).map(SegmentId) {
            write_copy(dir, SegmentSpec { id, ..spec.clone() })?;
        }
        for last_stop in ["clean stop", "crash"] {
            if last_stop == "crash" {
                super::clean_stop::clear(&*seamlog_journal::open_shared_dir(dir)?)?;
            }
            let path = dir.clone();
            let mut files = 0;
            let starting = thread::spawn(move || start(&path, copies));
            while !starting.is_finished() {
                files = files.max(open_files_in(dir)?);
                thread::sleep(Duration::from_millis(2));
            }
            let (took, read) = starting.join().expect("the start does not panic")?;
            println!("{copies} copies, {last_stop}: {took:.0?}, read {read} B, {files} open files");
            assert!(read < copies * 4096 && files < 32);
        }
    }
    Ok(())
}
