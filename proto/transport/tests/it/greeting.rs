//! Tests that a QUIC connection serves only one cluster, and no service that does not greet.

use crate::world::{PATIENCE, World, any_port, soon};
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::quic::{self, Acceptor, ConnectError, Connection, Greeter, QuicConfig};
use seamlog_transport::stream::FrameWriter;
use seamlog_transport::{Role, TlsMaterial};
use seamlog_wire::frame::Frame;
use seamlog_wire::identity::{ClusterId, Hello, Levels};

fn cluster(id: u64) -> KnownCluster {
    let known = KnownCluster::default();
    known.learn(Some(ClusterId(id))).unwrap();
    known
}

/// Starts a listener that finishes each bidirectional stream, and returns its address.
fn listen(tls: &TlsMaterial, own: &KnownCluster) -> String {
    let endpoint = quic::endpoint(any_port(), tls, &QuicConfig::default()).unwrap();
    let addr = endpoint.local_addr().unwrap().to_string();
    let mut acceptor = Acceptor::new(endpoint, PATIENCE);
    let greeter = Greeter::new(own.clone(), &acceptor, PATIENCE);
    tokio::spawn(async move {
        while let Some(accepted) = acceptor.accept().await {
            let greeter = greeter.clone();
            tokio::spawn(async move {
                let connection = &accepted.connection;
                let serving = async { while connection.accept_bi().await.is_ok() {} };
                if accepted.principal.role == Role::Client {
                    greeter.serve_client(connection, |_| serving).await;
                } else {
                    greeter.serve_service(connection, serving).await;
                }
            });
        }
    });
    addr
}

async fn dial(
    tls: &TlsMaterial,
    addr: &str,
    own: &KnownCluster,
) -> Result<Connection, ConnectError> {
    let endpoint = quic::client_endpoint(tls, &QuicConfig::default()).unwrap();
    quic::connect_in(own, &endpoint, addr, "segd-1", PATIENCE).await
}

async fn is_served(connection: &Connection) -> bool {
    let Ok((send, mut recv)) = connection.open_bi().await else {
        return false;
    };
    drop(send);
    soon("the stream's end", recv.read_to_end(1)).await.is_ok()
}

#[tokio::test]
async fn a_dialer_keeps_its_first_cluster_and_is_refused_by_others() {
    let world = World::new();
    let node = world.member("segd-1", Role::Segd).with_greetings();
    let [ours, theirs] = [1, 2].map(|id| listen(&node, &cluster(id)));
    for (name, role) in [("app", Role::Client), ("router-1", Role::Router)] {
        let tls = world.member(name, role).with_greetings();
        let own = KnownCluster::default();
        assert!(is_served(&dial(&tls, &ours, &own).await.unwrap()).await);
        let error = dial(&tls, &theirs, &own).await.unwrap_err();
        let names = |id| error.to_string().contains(&ClusterId(id).to_string());
        assert!(error.is_other_cluster() && names(1) && names(2), "{error}");
    }
}

#[tokio::test]
async fn another_node_of_the_same_cluster_is_not_taken_for_the_one_that_was_dialed() {
    let world = World::new();
    let own = cluster(1);
    let addr = listen(&world.member("segd-2", Role::Segd).with_greetings(), &own);
    let router = world.member("router-1", Role::Router).with_greetings();
    assert!(dial(&router, &addr, &own).await.is_err());
}

#[tokio::test]
async fn a_listener_that_learns_its_cluster_late_keeps_no_stranger() {
    let world = World::new();
    let late = KnownCluster::default();
    let own = cluster(1);
    let addr = listen(&world.member("segd-1", Role::Segd).with_greetings(), &late);
    let client = world.member("app", Role::Client).with_greetings();
    let router = world.member("router-1", Role::Router).with_greetings();
    let (refused, ()) = tokio::join!(dial(&router, &addr, &own), async {
        let early = dial(&client, &addr, &own).await.unwrap();
        assert!(is_served(&early).await);
        late.learn(Some(ClusterId(2))).unwrap();
        assert!(!is_served(&early).await);
    });
    assert!(refused.unwrap_err().is_other_cluster());
}

#[tokio::test]
async fn a_service_of_the_first_release_is_refused_in_both_directions_with_the_remedy() {
    let world = World::new();
    let own = cluster(1);
    let none = KnownCluster::default();
    let node = world.member("segd-1", Role::Segd);
    let router = world.member("router-1", Role::Router);
    let old = listen(&node, &none);
    let new = listen(&node.with_greetings(), &own);
    let to_old = dial(&router.with_greetings(), &old, &own)
        .await
        .unwrap_err();
    let endpoint = quic::client_endpoint(&router, &QuicConfig::default()).unwrap();
    let from_old = match quic::connect(&endpoint, &new, "segd-1", PATIENCE).await {
        Ok(connection) => soon("the refusal", connection.closed()).await.to_string(),
        Err(error) => error.to_string(),
    };
    for why in [to_old.to_string(), from_old] {
        assert!(why.contains("upgrade it to 0.3.0"), "{why}");
    }
}

#[tokio::test]
async fn both_ends_name_their_levels_and_release_0_2_names_none() {
    let world = World::new();
    let own = cluster(1);
    let config = QuicConfig::default();
    own.note_level(7);
    let router = world.member("router-1", Role::Router).with_greetings();
    let endpoint = quic::endpoint(any_port(), &router, &config).unwrap();
    let addr = endpoint.local_addr().unwrap().to_string();
    let mut acceptor = Acceptor::new(endpoint, PATIENCE);
    let greeter = Greeter::new(own, &acceptor, PATIENCE);
    let (tell, mut heard) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(accepted) = acceptor.accept().await {
            let greeter = greeter.clone();
            let tell = tell.clone();
            let serving = move |levels| {
                let _ = tell.send(levels);
                std::future::pending()
            };
            tokio::spawn(async move { greeter.serve_client(&accepted.connection, serving).await });
        }
    });

    let tls = world.member("app", Role::Client).with_greetings();
    let name = "router-1";
    let endpoint = quic::client_endpoint(&tls, &config).unwrap();
    let old = quic::connect(&endpoint, &addr, name, PATIENCE)
        .await
        .unwrap();
    let mut writer = FrameWriter::new(old.open_uni().await.unwrap());
    writer
        .write(&Frame::new(Hello::Cluster(None)))
        .await
        .unwrap();
    writer.finish().unwrap();
    assert_eq!(
        soon("a greeting", heard.recv()).await,
        Some(Levels::UNNAMED)
    );

    let none = KnownCluster::default();
    let known = seamlog_wire::codec::NEWEST_LEVEL;
    let new = quic::connect_from_new_sockets(Some(&none), &tls, &config, &addr, name, PATIENCE);
    assert_eq!(new.await.unwrap().2, Levels { known, cluster: 7 });
    assert_eq!(heard.recv().await, Some(Levels { known, cluster: 0 }));
}
