//! Running SDK clients move to new routers, and into their zone. Each [`Load`] checks that no
//! record fails, doubles or changes its place meanwhile.

use crate::rig::{Cluster, Load, SMALL, TOPIC, Topic, array, assert_contains, eventually, number};
use seam_lab::{Progress, ScaleTarget};
use seamlog::{Client, ClientConfig, Peer};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

/// Each connection carries 100 KiB a second.
const RATE_PER_S: u64 = 100;

/// Starts a client with a producer and a consumer, which have a connection each.
async fn start(cluster: &Cluster, name: &'static str, settings: &ClientConfig) -> (Client, Load) {
    cluster.create(name, Default::default()).await;
    let client = Client::new(settings.clone()).expect("valid settings");
    let topic = Topic { client, name };
    let load = Load::start(&topic, RATE_PER_S).await;
    (topic.client, load)
}

async fn scale(cluster: &Cluster, routers: u32) {
    let targets = [ScaleTarget::Router(routers)];
    let scaled = cluster.lab.scale(&targets, &Progress::silent()).await;
    scaled.expect("scaled");
}

/// Waits until the routers, in the order of their names, have these numbers of busy connections.
async fn await_busy(cluster: &Cluster, expected: &[u32]) {
    let admin = cluster.client().operator();
    eventually(&format!("{expected:?} busy connections"), async || {
        let routers = admin.health().await.expect("an answer").routers;
        Vec::from_iter(routers.iter().map(|it| it.busy_connections)) == expected
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_clients_spread_over_routers_that_they_do_not_list() {
    let cluster = Cluster::up(SMALL);
    let mut settings = cluster.settings();
    let mut clients = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        clients.push(start(&cluster, name, &settings).await);
    }
    settings.only_listed_routers = true;
    clients.push(start(&cluster, "pinned", &settings).await);
    await_busy(&cluster, &[12]).await;

    scale(&cluster, 3).await;
    await_busy(&cluster, &[4, 4, 4]).await;
    assert_eq!(clients[5].0.metrics().router_moves, 0);
    let metrics = || clients.iter().map(|(client, _)| client.metrics());
    assert!(metrics().map(|it| it.router_moves).sum::<u64>() >= 8);
    assert_eq!(metrics().map(|it| it.stream_failures).sum::<u64>(), 0);

    for router in array(&cluster.json("routers")) {
        assert!(number(&router["write_bytes_per_s"]) + number(&router["read_bytes_per_s"]) > 0);
    }
    assert_contains(&cluster.seam("routers"), &["BUSY", "rack-3"]);
    assert_contains(&cluster.seam("top"), &["BUSY CONNECTIONS", "router-3"]);
    let series = r#"seam_router_busy_connections{router="router-3",zone="rack-3"}"#;
    assert_contains(&cluster.seam("metrics"), &[series]);

    scale(&cluster, 1).await;
    await_busy(&cluster, &[12]).await;
    for (_, load) in clients {
        load.finish().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_outlive_their_only_listed_router_once_they_know_another() {
    let cluster = Cluster::up(SMALL);
    let settings = cluster.settings();
    let mut clients = Vec::new();
    for name in ["a", "b"] {
        clients.push(start(&cluster, name, &settings).await);
    }
    scale(&cluster, 2).await;
    await_busy(&cluster, &[2, 2]).await;
    // Those that have stayed look every 2 to 6 s.
    clients[0].1.progress(10 * RATE_PER_S).await;

    cluster.kill("router-1");
    for (_, load) in &clients {
        load.progress(RATE_PER_S).await;
    }
    cluster.restart("router-1").await;
    for (_, load) in clients {
        load.finish().await;
    }
}

/// Acts as a load balancer that gives each new source port to the next of the `routers`.
async fn balance(front: UdpSocket, routers: Vec<SocketAddr>) {
    let front = Arc::new(front);
    let mut replies = JoinSet::new();
    let mut flows = std::collections::BTreeMap::new();
    let mut buffer = vec![0; 1 << 16];
    while let Ok((len, client)) = front.recv_from(&mut buffer).await {
        if !flows.contains_key(&client) {
            let back = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a port"));
            let router = routers[flows.len() % routers.len()];
            back.connect(router).await.expect("an address");
            flows.insert(client, back.clone());
            let front = front.clone();
            let mut buffer = buffer.clone();
            replies.spawn(async move {
                while let Ok(len) = back.recv(&mut buffer).await {
                    let _ = front.send_to(&buffer[..len], client).await;
                }
            });
        }
        let _ = flows[&client].send(&buffer[..len]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_behind_a_load_balancer_uses_its_zone_while_a_router_there_lives() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 3");
    let mut settings = cluster.settings();
    let routers = settings.routers.iter().map(|it| it.addr.parse());
    let routers = routers.collect::<Result<_, _>>().expect("addresses");
    let front = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    let addr = front.local_addr().expect("bound").to_string();
    tokio::spawn(balance(front, routers));
    let name = "router".to_owned();
    (settings.routers, settings.zone) = (vec![Peer { name, addr }], Some("rack-2".to_owned()));

    let (client, load) = start(&cluster, TOPIC, &settings).await;
    let member = client.consumer(TOPIC).group("billing").build().await;
    let mut member = member.expect("a member");
    let read = Arc::new(AtomicU64::new(0));
    let next = read.clone();
    let reading = tokio::spawn(async move {
        while let Some(record) = member.next().await {
            assert_eq!(
                record.expect("a record").offset.0,
                next.fetch_add(1, Relaxed)
            );
        }
    });
    await_busy(&cluster, &[0, 3, 0]).await;

    cluster.kill("router-2");
    load.progress(RATE_PER_S).await;
    cluster.restart("router-2").await;
    await_busy(&cluster, &[0, 3, 0]).await;
    load.until("the last streams to leave the other zones", async || {
        let open = |router| ["produce_streams", "tails"].map(|it| cluster.metric(router, it, ""));
        ["router-1", "router-3"].map(open) == [[0.0; 2]; 2]
    })
    .await;
    let written = load.finish().await;
    eventually("the member's last record", async || {
        assert!(!reading.is_finished(), "the member has failed");
        read.load(Relaxed) == written
    })
    .await;
    reading.abort();
}
