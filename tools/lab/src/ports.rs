//! Finds free loopback ports.
//!
//! The ports lie below the kernel's ephemeral range, so no outgoing connection can take a port
//! while its process restarts. [`Reservations`] keep other clusters away.

use crate::{Lab, reservations::Reservations};
use anyhow::{Context, Result, ensure};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

const LOWEST_PORT: u16 = 20_000;
/// Where the ephemeral range starts unless the kernel reports a usable value.
const USUAL_EPHEMERAL_START: u16 = 32_768;

/// Finds a free address that is not in `taken`, adds it there, and reserves it for `lab`.
pub fn take(lab: &Lab, taken: &mut Vec<SocketAddr>) -> Result<SocketAddr> {
    let reservations = Reservations::lock();
    let is_reserved = |port| reservations.as_ref().is_ok_and(|all| all.contains(port));
    let end = ephemeral_start().unwrap_or(USUAL_EPHEMERAL_START);
    // Ports are consecutive from a random start, so the clusters of two users rarely collide.
    let random = rand::random_range(LOWEST_PORT..end);
    let start = taken.last().map_or(random, SocketAddr::port);
    let free = (start..end)
        .chain(LOWEST_PORT..start)
        .filter(|port| !is_reserved(*port))
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .find(|addr| !taken.contains(addr) && ensure_free(*addr).is_ok())
        .context("no loopback port is free: `ss -tulpn` shows who holds them")?;
    if let Err(error) = reservations.and_then(|all| all.add(free.port(), lab.topology_file())) {
        tracing::debug!(%error, %free, "cannot reserve the port, so another cluster may take it");
    }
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

    /// Regression: a cluster did not start, because another had chosen one of its ports.
    #[test]
    fn clusters_that_choose_at_once_from_the_same_start_get_different_ports() {
        let dir = tempfile::tempdir().expect("a directory");
        let choose = |name| {
            let lab = Lab::at(&dir.path().join(name)).expect("a path");
            let mut taken = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, LOWEST_PORT))];
            std::thread::spawn(move || [(); 10].map(|()| take(&lab, &mut taken).expect("a port")))
        };
        let threads = ["a", "b", "c"].map(choose);
        let chosen = threads
            .map(|thread| thread.join().expect("no panic"))
            .concat();
        let distinct = std::collections::BTreeSet::from_iter(&chosen);
        assert_eq!(distinct.len(), chosen.len(), "{chosen:?}");
    }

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
