//! Writes whole blocks past the page cache (`O_DIRECT`). The journal never reads them while it
//! runs, so the cache would only cost CPU time and memory (ADR 37).

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::Once;

use crate::format::BLOCK_BYTES;
use crate::real::write_pieces;

const ALIGNMENT: usize = BLOCK_BYTES as usize;

thread_local! {
    /// Holds the blocks of one write at an aligned address, as the kernel demands.
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

pub(crate) struct DirectFile(File);

impl DirectFile {
    /// Opens `file` a second time, under whatever name it has now. Returns `None` if that fails.
    pub fn reopen(file: &File) -> Option<DirectFile> {
        let mut options = File::options();
        options.write(true).custom_flags(libc::O_DIRECT);
        let opened = options.open(format!("/proc/self/fd/{}", file.as_raw_fd()));
        opened.inspect_err(log_refusal).ok().map(DirectFile)
    }

    /// Writes `pieces` back to back at the byte position `offset`. Returns false if the file system
    /// refuses their alignment; the caller must then write them through the page cache.
    pub fn write(&self, pieces: &[IoSlice<'_>], offset: u64) -> io::Result<bool> {
        let is_aligned =
            |it: &IoSlice<'_>| (it.as_ptr().addr() | it.len()).is_multiple_of(ALIGNMENT);
        let written = match pieces.iter().all(is_aligned) {
            true => write_pieces(&self.0, &mut pieces.to_vec(), offset),
            false => self.write_copy(pieces, offset),
        };
        match written {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                log_refusal(&error);
                Ok(false)
            }
            written => written.map(|()| true),
        }
    }

    fn write_copy(&self, pieces: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        BUFFER.with_borrow_mut(|buffer| {
            buffer.clear();
            buffer.reserve(pieces.iter().map(|piece| piece.len()).sum::<usize>() + ALIGNMENT);
            let start = buffer.as_ptr().addr().wrapping_neg() % ALIGNMENT;
            // The bytes before `start` are never written, and the capacity does not change.
            buffer.extend_from_slice(&[0; ALIGNMENT][..start]);
            for piece in pieces {
                buffer.extend_from_slice(piece);
            }
            self.0.write_all_at(&buffer[start..], offset)
        })
    }
}

fn log_refusal(error: &io::Error) {
    static LOGGED: Once = Once::new();
    LOGGED.call_once(|| tracing::info!(%error, "O_DIRECT fails; the journal uses the page cache"));
}
