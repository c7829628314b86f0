//! The control socket. A client sends one command line and gets one line of JSON back: `{"error":
//! …}`, the result of a power loss, or else the active faults.

use crate::disk::BadDisk;
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// How long the kernel may take to close the files of a killed process.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The help text that lists the commands.
pub const COMMANDS: &str = "\
lie                syncs report success and do nothing
fail               writes and syncs fail with EIO
slow MS            each write and each sync takes MS milliseconds longer
full [BYTES]       the files can grow by only BYTES in total [default: 0]
heal               end all of the faults above
power-loss [SEED]  discard unsynced data; with a seed, only a random part of it
status             show the active faults";

/// Creates or replaces `socket` and serves commands on a new thread. Changes the working directory
/// of the process to that of the socket.
pub fn listen(disk: Arc<BadDisk>, socket: &Path) -> Result<()> {
    if socket.exists() {
        fs::remove_file(socket).with_context(|| format!("cannot replace {}", socket.display()))?;
    }
    // A socket path is limited to about 100 bytes, so bind a relative one.
    let parts = socket.parent().zip(socket.file_name());
    let (dir, name) = parts.context("the socket's path needs a directory and a name")?;
    let listener = std::env::set_current_dir(dir).and_then(|()| UnixListener::bind(name));
    let listener = listener.with_context(|| format!("cannot listen on {}", socket.display()))?;
    thread::spawn(move || {
        for stream in listener.incoming() {
            // An error affects only this client.
            let _ = stream.and_then(|stream| serve(&disk, stream));
        }
    });
    Ok(())
}

fn serve(disk: &BadDisk, mut stream: UnixStream) -> std::io::Result<()> {
    let mut line = String::new();
    BufReader::new(stream.try_clone()?).read_line(&mut line)?;
    let answer =
        execute(disk, &line).unwrap_or_else(|error| json!({ "error": format!("{error:#}") }));
    stream.write_all(format!("{answer}\n").as_bytes())
}

fn execute(disk: &BadDisk, line: &str) -> Result<Value> {
    let faults = &disk.faults.0;
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["lie"] => faults.lock().lies = true,
        ["fail"] => faults.lock().fails = true,
        ["slow", ms] => faults.lock().slow_ms = number(ms)?,
        ["full"] => faults.lock().room_bytes = Some(0),
        ["full", bytes] => faults.lock().room_bytes = Some(number(bytes)?),
        ["heal"] => *faults.lock() = Default::default(),
        ["status"] => {}
        ["power-loss"] => return lose_power(disk, None),
        ["power-loss", seed] => return lose_power(disk, Some(number(seed)?)),
        _ => bail!("unknown command {:?}; use one of\n{COMMANDS}", line.trim()),
    }
    Ok(json!(*faults.lock()))
}

fn number(word: &str) -> Result<u64> {
    word.parse().context(format!("{word:?} is not an integer"))
}

fn lose_power(disk: &BadDisk, seed: Option<u64>) -> Result<Value> {
    let deadline = Instant::now() + CLOSE_TIMEOUT;
    while disk.open_files() > 0 && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(5));
    }
    Ok(serde_json::to_value(disk.lose_power(seed)?)?)
}
