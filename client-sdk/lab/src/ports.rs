//! Finds free loopback ports.
//!
//! The ports lie below the kernel's ephemeral range, so no outgoing connection can take a port
//! while its process restarts.

use anyhow::{Context, Result, ensure};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

const LOWEST_PORT: u16 = 20_000;
/// Where the ephemeral range starts unless the kernel reports a usable value.
const USUAL_EPHEMERAL_START: u16 = 32_768;

/// Returns an address that is free for TCP and UDP and not in `taken`, and adds it to `taken`.
pub fn take(taken: &mut Vec<SocketAddr>) -> Result<SocketAddr> {
    let end = ephemeral_start().unwrap_or(USUAL_EPHEMERAL_START);
    // A cluster's ports are consecutive from a random start, so two clusters rarely collide.
    let random = rand::random_range(LOWEST_PORT..end);
    let start = taken.last().map_or(random, SocketAddr::port);
    let free = (start..end)
        .chain(LOWEST_PORT..start)
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .find(|addr| !taken.contains(addr) && ensure_free(*addr).is_ok())
        .context("no loopback port is free: `ss -tulpn` shows who holds them")?;
    taken.push(free);
    Ok(free)
}

/// Fails if a process listens on `addr`, by TCP or UDP.
pub fn ensure_free(addr: SocketAddr) -> Result<()> {
    ensure!(
        TcpListener::bind(addr).is_ok() && UdpSocket::bind(addr).is_ok(),
        "{addr} belongs to this cluster, but another process listens on it: stop that process \
         (`ss -tulpn` shows it), or delete the cluster with `seam dev down --wipe`"
    );
    Ok(())
}

fn ephemeral_start() -> Option<u16> {
    let range = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?;
    let start = range.split_whitespace().next()?.parse().ok()?;
    (start > LOWEST_PORT + 1_000).then_some(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_by_either_protocol_is_not_free() {
        let tcp = TcpListener::bind("127.0.0.1:0").expect("bound");
        let udp = UdpSocket::bind("127.0.0.1:0").expect("bound");
        for held in [tcp.local_addr(), udp.local_addr()].map(|addr| addr.expect("an address")) {
            let error = ensure_free(held).expect_err("in use").to_string();
            assert!(error.contains(&held.to_string()), "{error}");
        }
    }
}
