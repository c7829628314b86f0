//! Failover past routers that do not answer, or that belong to another cluster.

use super::*;
use seamlog_transport::Role;
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{Acceptor, Greeter, QuicConfig};
use seamlog_wire::identity::ClusterId;
use std::net::UdpSocket;

/// Starts a router of the cluster `id` that only greets, and returns its address.
fn start_router(tls: &TlsMaterial, id: u64) -> std::net::SocketAddr {
    let any = "127.0.0.1:0".parse().unwrap();
    let cluster = KnownCluster::default();
    cluster.learn(Some(ClusterId(id))).unwrap();
    let router = quic::endpoint(any, &tls.with_greetings(), &QuicConfig::default()).unwrap();
    let addr = router.local_addr().unwrap();
    let limit = Duration::from_secs(30);
    let mut acceptor = Acceptor::new(router, limit);
    tokio::spawn(async move {
        while let Some(accepted) = acceptor.accept().await {
            let greeter = Greeter::new(cluster.clone(), &acceptor, limit);
            tokio::spawn(async move {
                let serving = std::future::pending();
                greeter
                    .serve_client(&accepted.connection, |_| serving)
                    .await;
            });
        }
    });
    addr
}

/// Regression: each caller started with the same dead routers, and timed out before a live one.
#[tokio::test(flavor = "multi_thread")]
async fn a_dial_continues_where_a_cancelled_dial_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path()).unwrap();
    ca.issue("client", Role::Client).unwrap();
    ca.issue("router-4", Role::Router).unwrap();
    let tls = |name| TlsMaterial::load(&ca.paths(name)).unwrap();
    let router = start_router(&tls("router-4"), 1);
    // These sockets receive packets and never answer.
    let dead = [(); 3].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let addrs = dead.iter().map(UdpSocket::local_addr);
    let addrs = addrs.map(Result::unwrap).chain([router]);
    let peers = (1..).zip(addrs).map(|(id, addr)| Peer {
        name: format!("router-{id}"),
        addr: addr.to_string(),
    });
    let mut config = ClientConfig::new(peers.collect(), Vec::new(), ca.paths("client"));
    config.connect_timeout_ms = 400;
    let connector = RouterConnector::new(
        KnownCluster::default(),
        &config,
        &tls("client"),
        Arc::default(),
    )
    .unwrap();
    *connector.next_dial.lock().await = 0;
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

#[tokio::test]
async fn a_client_reconnects_only_to_the_cluster_that_it_reached_first() {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path()).unwrap();
    let mut peers = Vec::new();
    for (name, id) in [("router-1", 1), ("router-2", 2), ("router-3", 1)] {
        let tls = TlsMaterial::load(&ca.issue(name, Role::Router).unwrap()).unwrap();
        let name = name.to_owned();
        let addr = start_router(&tls, id).to_string();
        peers.push(Peer { name, addr });
    }
    let paths = ca.issue("client", Role::Client).unwrap();
    let tls = TlsMaterial::load(&paths).unwrap();
    let mut config = ClientConfig::new(peers, Vec::new(), paths);
    config.connect_timeout_ms = 30_000;
    let connector =
        RouterConnector::new(KnownCluster::default(), &config, &tls, Arc::default()).unwrap();
    *connector.next_dial.lock().await = 0;
    let first = connector.connection(None).await.unwrap();
    let second = connector.connection(Some(first.dial)).await.unwrap();
    assert_eq!((&*first.name, &*second.name), ("router-1", "router-3"));
}

/// Acts as a load balancer that sends the first two source ports to a dead server, and the third
/// to `router`.
async fn balance(front: tokio::net::UdpSocket, router: std::net::SocketAddr) {
    let mut sources = Vec::new();
    let mut buffer = vec![0; 1 << 16];
    while let Ok((len, from)) = front.recv_from(&mut buffer).await {
        if from != router && !sources.contains(&from) {
            sources.push(from);
        }
        let to = match sources.get(2) {
            Some(&client) if from == router => client,
            Some(&client) if from == client => router,
            _ => continue,
        };
        front.send_to(&buffer[..len], to).await.unwrap();
    }
}

#[tokio::test]
async fn one_dial_gets_past_dead_routers_behind_a_load_balancer() {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path()).unwrap();
    let tls = TlsMaterial::load(&ca.issue("router-3", Role::Router).unwrap()).unwrap();
    let any: std::net::SocketAddr = "127.0.0.1:0".parse().unwrap();
    let front = tokio::net::UdpSocket::bind(any).await.unwrap();
    let name = "router".to_owned();
    let addr = front.local_addr().unwrap().to_string();
    tokio::spawn(balance(front, start_router(&tls, 1)));

    let paths = ca.issue("client", Role::Client).unwrap();
    let tls = TlsMaterial::load(&paths).unwrap();
    let mut config = ClientConfig::new(vec![Peer { name, addr }], Vec::new(), paths);
    config.connect_timeout_ms = 30_000;
    let connector =
        RouterConnector::new(KnownCluster::default(), &config, &tls, Arc::default()).unwrap();
    connector.connection(None).await.unwrap();
}
