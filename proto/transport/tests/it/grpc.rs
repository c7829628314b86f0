//! Tests who may call a gRPC server, what a service learns about the caller, and the shutdown. The
//! services are plain HTTP/2 routes, because no test depends on the messages.

use crate::world::{World, any_port, eventually, soon};
use axum::Extension;
use axum::http::{Request, StatusCode};
use axum::routing::any;
use seamlog_transport::grpc::{GrpcConfig, GrpcServer, Peer, authorize, channel, root_cause};
use seamlog_transport::handshake::HandshakeFailures;
use seamlog_transport::{Role, TlsMaterial};
use seamlog_wire::access::Action;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::Channel;
use tower::ServiceExt;

/// A running server. Its route `/whoami` names a router or client and refuses other roles, and
/// `/hang` never answers.
pub struct Server {
    pub addr: String,
    failures: Arc<HandshakeFailures>,
    /// Notified when a call enters `/hang`, which never answers.
    pub hanging: Arc<Notify>,
    /// Starts the shutdown.
    shutdown: oneshot::Sender<()>,
    /// Runs the server, and ends when the shutdown is complete.
    task: tokio::task::JoinHandle<()>,
}

async fn whoami(Extension(peer): Extension<Peer>) -> (StatusCode, [(&'static str, String); 1]) {
    let mut request = tonic::Request::new(());
    request.extensions_mut().insert(peer);
    match authorize(&request, Action::DescribeHeads) {
        Ok(principal) => (StatusCode::OK, [("who", principal.to_string())]),
        Err(status) => (
            StatusCode::FORBIDDEN,
            [("who", status.message().to_owned())],
        ),
    }
}

/// Starts a server on a free port.
pub async fn serve(tls: &TlsMaterial, config: GrpcConfig) -> Server {
    let hanging = Arc::new(Notify::new());
    let entered = Arc::clone(&hanging);
    let routes = axum::Router::new().route("/whoami", any(whoami)).route(
        "/hang",
        any(async move || {
            entered.notify_one();
            std::future::pending::<()>().await;
        }),
    );
    let server = GrpcServer::bind(any_port(), tls, config).await.unwrap();
    let addr = server.local_addr().unwrap().to_string();
    let failures = server.failures();
    let (shutdown, told) = oneshot::channel::<()>();
    let task = tokio::spawn(async move {
        server
            .serve(Routes::from(routes), async { drop(told.await) })
            .await
            .unwrap();
    });
    Server {
        addr,
        failures,
        hanging,
        shutdown,
        task,
    }
}

/// Calls `path`. Returns the HTTP status and the caller's principal or the refusal's text. Fails
/// with the cause if no answer arrives.
pub async fn call(channel: &Channel, path: &str) -> Result<(StatusCode, String), String> {
    let request = Request::builder()
        .method("POST")
        .uri(path)
        .body(Body::empty())
        .unwrap();
    let response = soon("an answer", channel.clone().oneshot(request))
        .await
        .map_err(|error| root_cause(&error))?;
    let who = response
        .headers()
        .get("who")
        .map(|value| value.to_str().unwrap().to_owned());
    Ok((response.status(), who.unwrap_or_default()))
}

/// Returns a channel that expects `server` to be `metad-1`.
pub fn dial(server: &Server, tls: &TlsMaterial) -> Channel {
    channel(&server.addr, "metad-1", tls, &GrpcConfig::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_verified_callers_get_through_and_the_rest_disturb_nobody() {
    let world = World::new();
    let server = serve(&world.member("metad-1", Role::Metad), GrpcConfig::default()).await;
    let good = dial(&server, &world.member("router-1", Role::Router));
    let welcome = Ok((StatusCode::OK, "router-1 (router)".to_owned()));
    assert_eq!(call(&good, "/whoami").await, welcome);

    // TLS accepts the wrong role, and the service refuses it.
    let segd = dial(&server, &world.member("segd-2", Role::Segd));
    let (status, why) = call(&segd, "/whoami").await.unwrap();
    assert_eq!(status, StatusCode::FORBIDDEN);
    assert!(
        why.contains("segd-2 (segd)") && why.contains("router or client"),
        "{why}"
    );
    assert_eq!(server.failures.count(), 0);

    for tls in [world.foreigner(), world.expired()] {
        let before = server.failures.count();
        call(&dial(&server, &tls), "/whoami")
            .await
            .expect_err("a stranger got through");
        eventually("the failure is counted", || {
            server.failures.count() > before
        })
        .await;
    }
    nobody_comes_in_without_a_certificate(&world, &server).await;

    assert_eq!(
        call(&good, "/whoami").await,
        welcome,
        "the open connection goes on"
    );
    let fresh = dial(&server, &world.member("router-1", Role::Router));
    assert_eq!(
        call(&fresh, "/whoami").await,
        welcome,
        "and a new one is taken"
    );
}

async fn nobody_comes_in_without_a_certificate(world: &World, server: &Server) {
    use tokio::io::AsyncReadExt;
    let before = server.failures.count();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(
        world.nameless(seamlog_transport::tls::ALPN_GRPC),
    ));
    let tcp = tokio::net::TcpStream::connect(&server.addr).await.unwrap();
    if let Ok(mut tls) = connector.connect("metad-1".try_into().unwrap(), tcp).await {
        soon("the server hangs up", tls.read_u8())
            .await
            .expect_err("the server spoke to a stranger");
    }
    // Another peer speaks no TLS at all.
    let noise = tokio::net::TcpStream::connect(&server.addr).await.unwrap();
    noise.writable().await.unwrap();
    noise.try_write(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    eventually("both failures are counted", || {
        server.failures.count() >= before + 2
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_does_not_trust_any_server() {
    let world = World::new();
    let server = serve(&world.member("metad-1", Role::Metad), GrpcConfig::default()).await;
    let tls = world.member("router-1", Role::Router);
    let wrong_name = channel(&server.addr, "segd-2", &tls, &GrpcConfig::default()).unwrap();
    let error = call(&wrong_name, "/whoami").await.unwrap_err();
    assert!(
        error.contains("segd-2") && error.contains(&server.addr),
        "{error}"
    );
    let mut paths = world.ca.paths("router-1");
    paths.ca = world.other.ca_cert();
    let suspicious = dial(&server, &TlsMaterial::load_untrusted(&paths).unwrap());
    let error = call(&suspicious, "/whoami").await.unwrap_err();
    assert!(error.contains("check the CA"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn going_down_cuts_what_does_not_end_and_a_lazy_channel_comes_back() {
    let world = World::new();
    let tls = world.member("metad-1", Role::Metad);
    let server = serve(
        &tls,
        GrpcConfig {
            drain_ms: 50,
            ..GrpcConfig::default()
        },
    )
    .await;
    let router = dial(&server, &world.member("router-1", Role::Router));
    let hanging = {
        let router = router.clone();
        tokio::spawn(async move { call(&router, "/hang").await })
    };
    soon("the call is in the handler", server.hanging.notified()).await;
    server.shutdown.send(()).unwrap();
    soon("the server ends", server.task).await.unwrap();
    soon("the call is cut", hanging)
        .await
        .unwrap()
        .expect_err("a call outlived its server");
    call(&router, "/whoami")
        .await
        .expect_err("a server that is down answered");

    // A new server starts at the same address.
    let rebind = async {
        loop {
            // An outgoing connection of another test may have the port for a moment.
            match GrpcServer::bind(server.addr.parse().unwrap(), &tls, Default::default()).await {
                Ok(again) => return again,
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    let again = soon("the address is free", rebind).await;
    let routes = Routes::from(axum::Router::new().route("/whoami", any(whoami)));
    tokio::spawn(again.serve(routes, std::future::pending()));
    assert_eq!(
        call(&router, "/whoami").await,
        Ok((StatusCode::OK, "router-1 (router)".to_owned()))
    );
}
