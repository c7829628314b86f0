//! Knows the receive buffers of this process's UDP sockets, and asks Linux how many datagrams it
//! has dropped at them. It does no work for each datagram.

use parking_lot::Mutex;
use quinn::AsyncUdpSocket;
use std::sync::Weak;
use std::{fs, io};

static SOCKETS: Mutex<Sockets> = Mutex::new(Sockets {
    open: Vec::new(),
    drops: 0,
});

struct Sockets {
    open: Vec<Watched>,
    /// The drops seen so far, also at sockets that have closed since.
    drops: u64,
}

struct Watched {
    socket: Weak<dyn AsyncUdpSocket>,
    /// Identifies the socket in the kernel's tables.
    inode: u64,
    buffer_bytes: usize,
    /// The kernel's count of drops when this module last read it. It wraps around.
    drops: u32,
}

fn sockets() -> parking_lot::MutexGuard<'static, Sockets> {
    let mut sockets = SOCKETS.lock();
    sockets.open.retain(|one| one.socket.strong_count() > 0);
    sockets
}

/// Includes a new socket in the figures, until it closes.
#[cfg_attr(any(feature = "sim-full", not(target_os = "linux")), allow(dead_code))]
pub(super) fn watch(socket: Weak<dyn AsyncUdpSocket>, inode: u64, buffer_bytes: usize) {
    sockets().open.push(Watched {
        socket,
        inode,
        buffer_bytes,
        drops: 0,
    });
}

/// Returns the size of the smallest receive buffer, or `None` if no socket is open.
pub fn smallest_bytes() -> Option<usize> {
    sockets().open.iter().map(|one| one.buffer_bytes).min()
}

/// Returns the number of dropped datagrams since the start. For a closed socket, it includes only
/// the drops that an earlier call saw. Fails if `/proc/self/net` is unreadable.
pub fn drops() -> io::Result<u64> {
    let mut guard = sockets();
    let Sockets { open, drops } = &mut *guard;
    if open.is_empty() {
        return Ok(*drops);
    }
    let ipv4 = fs::read_to_string("/proc/self/net/udp")?;
    // A kernel without IPv6 lacks this table.
    let ipv6 = fs::read_to_string("/proc/self/net/udp6").unwrap_or_default();
    for (inode, count) in ipv4.lines().chain(ipv6.lines()).filter_map(inode_and_drops) {
        if let Some(own) = open.iter_mut().find(|one| one.inode == inode) {
            *drops += u64::from(count.wrapping_sub(own.drops));
            own.drops = count;
        }
    }
    Ok(*drops)
}

fn inode_and_drops(row: &str) -> Option<(u64, u32)> {
    let column = |index: usize| row.split_whitespace().nth(index);
    Some((column(9)?.parse().ok()?, column(12)?.parse().ok()?))
}
