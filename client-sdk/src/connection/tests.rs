//! Failover past routers that do not answer.

use super::*;
use seam_transport::Role;
use seam_transport::pki::DevCa;
use seam_transport::quic::{Acceptor, QuicConfig};
use std::net::UdpSocket;

/// Regression: each caller started with the same dead routers, and timed out before a live one.
#[tokio::test(flavor = "multi_thread")]
async fn a_dial_continues_where_a_cancelled_dial_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path()).unwrap();
    ca.issue("client", Role::Client).unwrap();
    ca.issue("router-4", Role::Router).unwrap();
    let tls = |name| TlsMaterial::load(&ca.paths(name)).unwrap();
    let any = "127.0.0.1:0".parse().unwrap();
    let router = quic::endpoint(any, &tls("router-4"), &QuicConfig::default()).unwrap();
    let _accepting = Acceptor::new(router.clone(), Duration::from_secs(5));
    // These sockets receive packets and never answer.
    let dead = [(); 3].map(|()| UdpSocket::bind(any).unwrap());
    let addrs = dead.iter().map(UdpSocket::local_addr);
    let addrs = addrs.chain([router.local_addr()]).map(Result::unwrap);
    let peers = (1..).zip(addrs).map(|(id, addr)| Peer {
        name: format!("router-{id}"),
        addr: addr.to_string(),
    });
    let mut config = ClientConfig::new(peers.collect(), Vec::new(), ca.paths("client"));
    config.connect_timeout_ms = 400;
    let mut connector = RouterConnector::new(&config, &tls("client")).unwrap();
    connector.next_dial = 0.into();
    // This is enough for one dead router, but not for two.
    let patience = Duration::from_millis(700);
    for _ in 0..12 {
        if let Ok(router) = timeout(patience, connector.connection(None)).await {
            assert_eq!(router.unwrap().name, "router-4");
            return;
        }
    }
    panic!("twelve tries did not get past three dead routers");
}
