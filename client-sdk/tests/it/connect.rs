//! `Client::connect` reaches the cluster or says what to check, and `Client::new` waits for nobody.

use crate::double::{Cluster, TOPIC};
use crate::helpers::*;
use seamlog::{Client, ClientConfig, ErrorCode, TlsPem};
use seamlog_transport::Role;
use seamlog_transport::pki::DevCa;

#[tokio::test(flavor = "multi_thread")]
async fn connect_fails_while_the_cluster_is_down_and_new_does_not() {
    let mut cluster = Cluster::start(1, 1).await;
    let config = cluster.hasty_config();
    cluster.kill(0);
    let error = Client::connect(config.clone()).await.unwrap_err();
    let text = error.to_string();
    assert!(error.is_retryable(), "{text}");
    assert!(text.contains(&config.routers[0].addr), "{text}");
    assert!(text.contains("check that the cluster runs"), "{text}");

    let early = Client::new(config).unwrap();
    cluster.revive(0).await;
    early.offsets(TOPIC, 0).await.unwrap();
    Client::connect(cluster.config()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn connect_without_routers_asks_metad() {
    let cluster = Cluster::start(1, 0).await;
    let mut config = cluster.config();
    Client::connect(config.clone()).await.unwrap();
    config.request_timeout_ms = 1_000;
    // Nobody listens on the port of a dropped listener.
    let addr = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    config.metad = vec![peer("metad-1", addr)];
    let error = Client::connect(config).await.unwrap_err().to_string();
    assert!(error.contains(&addr.to_string()), "{error}");
}

/// A router rejects a client's certificate only after the client has finished its handshake.
#[tokio::test(flavor = "multi_thread")]
async fn connect_fails_if_either_side_rejects_the_other() {
    let cluster = Cluster::start(1, 1).await;
    let other = DevCa::create(cluster.dir.path().join("other")).unwrap();
    let distrusting = other.issue("client", Role::Client).unwrap();
    let mut distrusted = distrusting.clone();
    distrusted.ca = cluster.dir.path().join("both.crt");
    let both = [cluster.ca.ca_cert(), other.ca_cert()].map(|it| std::fs::read(it).unwrap());
    std::fs::write(&distrusted.ca, both.concat()).unwrap();
    for tls in [distrusting, distrusted] {
        let config = ClientConfig::new(cluster.config().routers, Vec::new(), tls);
        let error = Client::connect(config).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::NotAuthorized), "{error}");
        assert!(error.to_string().contains("check that the CA"), "{error}");
    }
}

#[test]
fn a_client_outside_a_runtime_is_an_error() {
    let runtime = own_runtime();
    let cluster = runtime.block_on(Cluster::start(1, 1));
    let error = Client::new(cluster.config()).unwrap_err().to_string();
    assert!(error.contains("inside a tokio runtime"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_from_memory_need_no_file_and_show_in_no_text() {
    let cluster = Cluster::start(1, 1).await;
    let files = cluster.ca.paths("client");
    let read = |path| std::fs::read_to_string(path).unwrap();
    let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(read);
    std::fs::remove_file(&files.key).unwrap();
    let with_key = |key: &str| {
        ClientConfig::builder(TlsPem::new(&*ca, &*cert, key))
            .router(&cluster.config().routers[0].addr)
            .metad("metad-1", cluster.metad.to_string())
            .connect_timeout(PATIENCE)
            .build()
    };
    let client = Client::connect(with_key(&key)).await.unwrap();
    write(&start_producer(client.producer(TOPIC)).await, "x")
        .await
        .unwrap();
    let mut member = client.consumer(TOPIC).group("g").build().await.unwrap();
    assert_eq!(
        in_time(member.next())
            .await
            .unwrap()
            .unwrap()
            .value
            .unwrap(),
        "x"
    );

    // A store of secrets may have replaced the line breaks.
    let error = Client::new(with_key(&key.replace('\n', " "))).unwrap_err();
    assert!(error.to_string().contains("`key` in memory"), "{error}");
    let mut mixed_up = cluster.config();
    mixed_up.tls = seamlog::TlsPaths::new(files.ca, files.cert, (&key).into()).into();
    let as_path = Client::new(mixed_up).unwrap_err();
    let shown = format!("{client:?} {error} {error:?} {as_path} {as_path:?}");
    let secret = &key.lines().nth(2).unwrap()[..16];
    let as_numbers = format!("{:?}", secret.as_bytes());
    assert!(!shown.contains(secret), "{shown}");
    assert!(
        !shown.contains(as_numbers.trim_matches(['[', ']'])),
        "{shown}"
    );
}
