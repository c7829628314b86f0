//! Commands over a Unix socket: one line each, answered by one line of JSON, `{"error": …}` if it
//! was not done.

use crate::disk::Disk;
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// How long a process that was killed may take to let go of its files.
const RELEASE_PATIENCE: Duration = Duration::from_secs(10);

/// What can be asked.
pub const COMMANDS: &str = "\
lie           a sync does nothing and says that it is done
fail          writes and syncs fail (EIO)
slow MS       each write and each sync takes so much longer
full [BYTES]  files may grow by so much more [default: 0]
heal          all of that is over
power-loss [SEED]  what was not synced is gone; with a seed, any part of it
status        how it stands";

/// Answers commands on `socket`, on a thread of its own, for as long as the process lives.
///
/// # Errors
/// The socket cannot be made.
pub fn listen(disk: Arc<Disk>, socket: &Path) -> Result<()> {
    if socket.exists() {
        fs::remove_file(socket).with_context(|| format!("cannot replace {}", socket.display()))?;
    }
    // The path of a socket has room for some hundred bytes only: it is made beside us, by its name.
    let (dir, name) = (
        socket.parent().context("a socket lies in a directory")?,
        socket.file_name(),
    );
    std::env::set_current_dir(dir).with_context(|| format!("cannot enter {}", dir.display()))?;
    let listener = UnixListener::bind(name.context("a socket has a name")?)
        .with_context(|| format!("cannot listen on {}", socket.display()))?;
    thread::Builder::new()
        .name("control".to_owned())
        .spawn(move || {
            for stream in listener.incoming() {
                // One that leaves before it has its answer is its own loss.
                let _ended = stream.and_then(|stream| serve(&disk, stream));
            }
        })?;
    Ok(())
}

fn serve(disk: &Disk, mut stream: UnixStream) -> std::io::Result<()> {
    let mut line = String::new();
    BufReader::new(stream.try_clone()?).read_line(&mut line)?;
    let answer = obey(disk, &line).unwrap_or_else(|error| json!({ "error": format!("{error:#}") }));
    stream.write_all(format!("{answer}\n").as_bytes())
}

/// Carries out one command.
///
/// # Errors
/// It is none, or the disk below fails.
pub fn obey(disk: &Disk, line: &str) -> Result<Value> {
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        ["lie"] => disk.faults.change(|now| now.lies = true),
        ["fail"] => disk.faults.change(|now| now.fails = true),
        ["slow", ms] => {
            let slow_ms = number(ms)?;
            disk.faults.change(|now| now.slow_ms = slow_ms);
        }
        ["full"] => disk.faults.change(|now| now.room_bytes = Some(0)),
        ["full", bytes] => {
            let room_bytes = Some(number(bytes)?);
            disk.faults.change(|now| now.room_bytes = room_bytes);
        }
        ["heal"] => disk.faults.change(|now| *now = Default::default()),
        ["status"] => {}
        ["power-loss"] => return lose_power(disk, None),
        ["power-loss", seed] => return lose_power(disk, Some(number(seed)?)),
        _ => bail!("{:?} is no command; there are\n{COMMANDS}", line.trim()),
    }
    Ok(serde_json::to_value(disk.faults.now())?)
}

fn number(word: &str) -> Result<u64> {
    word.parse()
        .with_context(|| format!("{word:?} is no whole number"))
}

fn lose_power(disk: &Disk, seed: Option<u64>) -> Result<Value> {
    let deadline = Instant::now() + RELEASE_PATIENCE;
    while disk.opened() > 0 && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(5));
    }
    Ok(serde_json::to_value(disk.lose_power(seed)?)?)
}
