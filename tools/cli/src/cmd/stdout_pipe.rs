//! Finds out whether the program at the other end of standard output has read what was written.

use crate::output::{Out, StdoutClosed};
use anyhow::Result;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use std::io::stdout;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};
use tokio::{io::Interest, net::unix::pipe};

/// No system call waits until a pipe is empty, so the command polls. For this long it only yields
/// the processor in between, because a waiting reader needs microseconds.
const QUICK: Duration = Duration::from_micros(300);
const MAX_PAUSE: Duration = Duration::from_millis(200);

pub fn is_pipe() -> bool {
    fstat(stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
}

/// Returns when the reader of the pipe has ended, and never if the output is not a pipe.
pub async fn reader_gone() -> anyhow::Error {
    if is_pipe()
        && let Ok(fd) = stdout().as_fd().try_clone_to_owned()
        // The checked variant would make the output non-blocking.
        && let Ok(pipe) = pipe::Sender::from_owned_fd_unchecked(fd)
        && pipe.ready(Interest::ERROR).await.is_ok()
    {
        return StdoutClosed.into();
    }
    std::future::pending().await
}

/// Flushes `out` and, if it is a pipe, waits until it is empty. Fails if the reader ends before.
pub async fn drain(out: &mut Out) -> Result<()> {
    out.flush()?;
    if !is_pipe() {
        return Ok(());
    }
    let pipe = stdout();
    let began = Instant::now();
    loop {
        // Ask first whether the reader is gone: it may read everything and end at any moment.
        let mut fds = [PollFd::new(&pipe, PollFlags::empty())];
        let closed = rustix::io::retry_on_intr(|| poll(&mut fds, Some(&Timespec::default())))?;
        if rustix::io::ioctl_fionread(&pipe)? == 0 {
            return Ok(());
        }
        anyhow::ensure!(closed == 0, StdoutClosed);
        match began.elapsed() {
            waited if waited < QUICK => std::thread::yield_now(),
            waited => tokio::time::sleep(MAX_PAUSE.min(waited / 8)).await,
        }
    }
}
