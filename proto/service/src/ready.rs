//! Readiness: a process is ready when it does its share of the work, so that a rolling restart may
//! stop the next one (ADR 52). This module reports readiness to systemd, and asks other processes
//! for theirs. Each service has its own rule.

use anyhow::{Context, bail};
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The pause between two looks at a process that is not ready.
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_ANSWER_BYTES: u64 = 16 << 10;

/// `Ok` if a process is ready. `Err` says what it waits for.
pub type Readiness = Result<(), String>;

/// Calls `check` until the process is ready, and logs that. If `NOTIFY_SOCKET` is set, also sends
/// systemd each reason to wait, and then `READY=1`.
pub async fn announce(check: impl Fn() -> Readiness) {
    announce_to(std::env::var_os("NOTIFY_SOCKET").as_deref(), check).await;
}

async fn announce_to(socket: Option<&OsStr>, check: impl Fn() -> Readiness) {
    let mut sent = String::new();
    let mut warned = false;
    loop {
        let readiness = check();
        let message = match &readiness {
            Ok(()) => "READY=1\nSTATUS=".to_owned(),
            Err(why) => format!("STATUS={}", why.replace('\n', " ")),
        };
        if message != sent {
            match socket.map_or(Ok(()), |socket| notify(socket, &message)) {
                Ok(()) if readiness.is_ok() => return tracing::info!("this process is ready"),
                Ok(()) => sent = message,
                Err(_) if warned => {}
                Err(error) => {
                    warned = true;
                    tracing::warn!(%error, ?socket, "cannot write to NOTIFY_SOCKET; retrying");
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Sends one datagram, as `sd_notify(3)` describes. A leading `@` marks an abstract address.
fn notify(socket: &OsStr, message: &str) -> io::Result<()> {
    let addr = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_nonblocking(true)?;
    sender.send_to_addr(message.as_bytes(), &addr).map(drop)
}

/// Asks `/readyz` at `addr` (`host:port`). Fails if no such page answers within three seconds.
pub async fn ask(addr: &str) -> anyhow::Result<Readiness> {
    let mut answer = Vec::new();
    let exchange = async {
        let mut tcp = TcpStream::connect(addr).await?;
        tcp.write_all(b"GET /readyz HTTP/1.0\r\n\r\n").await?;
        tcp.take(MAX_ANSWER_BYTES).read_to_end(&mut answer).await
    };
    let read = tokio::time::timeout(ANSWER_TIMEOUT, exchange).await;
    read.unwrap_or_else(|elapsed| Err(elapsed.into()))
        .context("nothing answers; start the process, or give its `metrics_listen` as HOST:PORT")?;
    let answer = String::from_utf8_lossy(&answer);
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    match head.split(' ').nth(1) {
        Some("200") => Ok(Ok(())),
        Some("503") => Ok(Err(body.trim().to_owned())),
        _ => bail!("the port has no /readyz; give the `metrics_listen` of metad, segd or a router"),
    }
}

#[cfg(test)]
#[tokio::test]
async fn systemd_hears_each_reason_once_and_then_that_the_process_is_ready() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_nonblocking(true).unwrap();
    let reasons = parking_lot::Mutex::new(["a", "a", "b\nREADY=1"].into_iter());
    let check = || {
        reasons
            .lock()
            .next()
            .map_or(Ok(()), |why| Err(why.to_owned()))
    };
    announce_to(Some(path.as_os_str()), check).await;
    for expected in ["STATUS=a", "STATUS=b READY=1", "READY=1\nSTATUS="] {
        let mut message = [0; 64];
        let length = systemd.recv(&mut message).unwrap();
        assert_eq!(&message[..length], expected.as_bytes());
    }
}
