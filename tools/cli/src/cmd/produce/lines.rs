//! Reads lines in bounded memory. While the producer's buffer is full, input waits in the pipe.

use anyhow::{Context, Result, ensure};
use bytes::{Buf, Bytes, BytesMut};
use std::io::{self, Read};
use tokio::sync::mpsc;

const CHUNK_BYTES: usize = 64 << 10;
/// Chunks read ahead of the producer.
const CHUNKS_AHEAD: usize = 16;

pub struct Lines {
    chunks: mpsc::Receiver<io::Result<Vec<u8>>>,
    /// The input that is not handed out yet: at most `max_bytes` and one chunk.
    rest: BytesMut,
    /// The longest line, without its newline.
    max_bytes: usize,
}

impl Lines {
    /// Starts to read `input` on a detached thread, because such a read cannot be cancelled.
    pub fn read(mut input: impl Read + Send + 'static, max_bytes: usize) -> Lines {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let mut buffer = vec![0; CHUNK_BYTES];
        std::thread::spawn(move || {
            loop {
                let chunk = match input.read(&mut buffer) {
                    Ok(0) => return,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    read => read.map(|bytes| buffer[..bytes].to_vec()),
                };
                if sender.blocking_send(chunk).is_err() {
                    return;
                }
            }
        });
        Lines {
            chunks,
            rest: BytesMut::new(),
            max_bytes,
        }
    }

    /// Returns the next line without its newline, or `None` at the end. Fails as soon as the line
    /// is too long. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let mut end = 0;
        loop {
            // This search is many times faster than a loop over the bytes.
            end += io::BufRead::skip_until(&mut &self.rest[end..], b'\n')?;
            let is_whole = self.rest[..end].ends_with(b"\n");
            ensure!(
                end - usize::from(is_whole) <= self.max_bytes,
                "too long: a line has at most {} bytes; split it",
                self.max_bytes
            );
            if is_whole {
                let line = self.rest.split_to(end - 1).freeze();
                self.rest.advance(1);
                return Ok(Some(line));
            }
            let Some(chunk) = self.chunks.recv().await else {
                return Ok((end > 0).then(|| self.rest.split().freeze()));
            };
            self.rest
                .extend_from_slice(&chunk.context("cannot read standard input")?);
        }
    }
}

#[cfg(test)]
#[tokio::test]
async fn lines_span_chunks_and_an_endless_one_fails_early() {
    let long = "x".repeat(CHUNK_BYTES * 2);
    let mut lines = Lines::read(io::Cursor::new(format!("\n{long}\na\r\nb")), long.len());
    for expected in [Some(""), Some(&long), Some("a\r"), Some("b"), None] {
        assert_eq!(
            lines.next().await.expect("a line").as_deref(),
            expected.map(str::as_bytes)
        );
    }
    let mut lines = Lines::read(io::repeat(0), long.len());
    assert!(lines.next().await.is_err() && lines.rest.len() <= long.len() + CHUNK_BYTES);
}
