//! Reads standard input line by line.

use std::io::{self, BufRead, BufReader};
use std::thread;
use tokio::sync::mpsc;

/// Lines read ahead of the producer.
const LINES_AHEAD: usize = 1024;
const READ_BUFFER_BYTES: usize = 256 << 10;

/// Returns a channel of the input's lines, without their newlines. The channel closes at the end of
/// the input or after an error. A detached thread reads, because such a read cannot be cancelled.
pub fn read() -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (lines, taken) = mpsc::channel(LINES_AHEAD);
    thread::spawn(move || {
        let input = BufReader::with_capacity(READ_BUFFER_BYTES, io::stdin().lock());
        for item in input.split(b'\n') {
            let failed = item.is_err();
            if lines.blocking_send(item).is_err() || failed {
                return;
            }
        }
    });
    taken
}
