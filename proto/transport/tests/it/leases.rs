//! Tests that an open connection ends with its peer's certificate, unless a renewal comes first.

use crate::grpc;
use crate::world::{PATIENCE, World, any_port, crosses, eventually, soon};
use quinn::{Connection, ConnectionError};
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::quic::{
    self, Acceptor, ConnectError, Dialer, Greeter, Guard, QuicConfig, code,
};
use seamlog_transport::{CertWatch, Role, TlsError, TlsMaterial, TlsPaths};
use std::fs;
use std::time::{Duration, SystemTime};
use tokio::task::JoinHandle;

fn watched(paths: &TlsPaths) -> (TlsMaterial, CertWatch) {
    let tls = TlsMaterial::load(paths).unwrap();
    let watch = CertWatch::start_at(&tls, paths, Duration::from_millis(10));
    (tls, watch)
}

fn listen(tls: &TlsMaterial) -> (Acceptor, String) {
    let endpoint =
        quic::endpoint(any_port(), &tls.with_greetings(), &QuicConfig::default()).unwrap();
    let addr = endpoint.local_addr().unwrap().to_string();
    (Acceptor::guarded(endpoint, tls, PATIENCE), addr)
}

async fn dial(tls: &TlsMaterial, addr: &str) -> Result<(Connection, Guard), ConnectError> {
    let dialer = Dialer {
        cluster: Default::default(),
        endpoint: quic::client_endpoint(&tls.with_greetings(), &QuicConfig::default()).unwrap(),
        tls: tls.clone(),
        role: Role::Metad,
    };
    dialer.connect(addr, "metad-1", PATIENCE).await
}

/// A QUIC connection and a gRPC call between the same two processes.
struct Open {
    dialed: Connection,
    accepted: Connection,
    /// Ends only when its connection does.
    call: JoinHandle<()>,
    server: grpc::Server,
    addr: String,
    _kept: (Acceptor, Guard),
}

impl Open {
    async fn new(dialer: &TlsMaterial, metad: &TlsMaterial) -> Open {
        let (mut acceptor, addr) = listen(metad);
        let greeter = Greeter::new(Default::default(), &acceptor, PATIENCE);
        let greet = async {
            let accepted = soon("it is accepted", acceptor.accept()).await.unwrap();
            greeter
                .serve_client(&accepted.connection, |_| async {})
                .await;
            accepted.connection
        };
        let (dialed, accepted) = tokio::join!(dial(dialer, &addr), greet);
        let (dialed, guard) = dialed.unwrap();
        let server = grpc::serve(metad, GrpcConfig::default()).await;
        let channel = grpc::dial(&server, dialer);
        let call = tokio::spawn(async move { drop(grpc::call(&channel, "/hang").await) });
        soon("the call is in the handler", server.hanging.notified()).await;
        Open {
            dialed,
            accepted,
            call,
            server,
            addr,
            _kept: (acceptor, guard),
        }
    }

    async fn expect_cut(&mut self) {
        (&mut self.call).await.unwrap();
        for end in [&self.dialed, &self.accepted] {
            match soon("a close", end.closed()).await {
                ConnectionError::ApplicationClosed(it) => {
                    assert_eq!(it.error_code, code::DISTRUSTED)
                }
                other => assert_eq!(other, ConnectionError::LocallyClosed),
            }
        }
    }
}

#[tokio::test]
async fn a_revoked_dialer_loses_its_connections_and_gets_no_new_ones() {
    let world = World::new();
    let (metad, watch) = watched(&world.ca.issue("metad-1", Role::Metad).unwrap());
    let thief = world.member("thief", Role::Client);
    let mut stolen = Open::new(&thief, &metad).await;
    let honest = Open::new(&world.member("app", Role::Client), &metad).await;
    world.ca.revoke("thief").unwrap();
    stolen.expect_cut().await;

    // The loss of the file takes no revocation back.
    fs::remove_file(world.ca.paths("metad-1").crl_file()).unwrap();
    eventually("the loss is refused", || watch.failures() > 0).await;
    grpc::call(&grpc::dial(&stolen.server, &thief), "/whoami")
        .await
        .unwrap_err();
    let refused = dial(&thief, &stolen.addr).await.unwrap_err();
    assert!(
        matches!(refused, ConnectError::Handshake { .. }),
        "{refused}"
    );
    crosses(&honest.dialed, &honest.accepted).await;
    assert!(!honest.call.is_finished());
}

#[tokio::test]
async fn a_dialer_leaves_a_revoked_listener() {
    let world = World::new();
    let (router, _) = watched(&world.ca.issue("router-1", Role::Router).unwrap());
    let mut open = Open::new(&router, &world.member("metad-1", Role::Metad)).await;
    world.ca.revoke("metad-1").unwrap();
    open.expect_cut().await;
}

#[tokio::test]
async fn a_replaced_ca_ends_only_the_connections_that_were_not_renewed() {
    let world = World::new();
    let [old, new] = [&world.ca, &world.other].map(|ca| fs::read(ca.ca_cert()).unwrap());
    fs::write(world.ca.ca_cert(), [old, new.clone()].concat()).unwrap();
    let holders = [
        ("metad-1", Role::Metad),
        ("app", Role::Client),
        ("changed", Role::Client),
    ];
    let [metad, app, changed] =
        holders.map(|(name, role)| watched(&world.ca.issue(name, role).unwrap()));
    let thief = TlsMaterial::load(&world.ca.paths("app")).unwrap();
    let renewed = Open::new(&app.0, &metad.0).await;
    let mut stolen = Open::new(&thief, &metad.0).await;
    let mut borrowed = Open::new(&changed.0, &metad.0).await;

    // `changed` gets the certificate of another holder, which must not vouch for its connections.
    for ((name, role), holder) in holders.into_iter().zip(["metad-1", "app", "other"]) {
        let from = world.other.issue(holder, role).unwrap();
        let to = world.ca.paths(name);
        fs::copy(from.cert, to.cert).unwrap();
        fs::copy(from.key, to.key).unwrap();
    }
    eventually("both connections are renewed", || {
        metad.1.reloads() > 0 && metad.1.renewals() >= 2 && changed.1.reloads() > 0
    })
    .await;
    fs::write(world.ca.ca_cert(), new).unwrap();
    stolen.expect_cut().await;
    borrowed.expect_cut().await;
    eventually("the dialer has dropped the old CA", || app.1.reloads() > 1).await;
    crosses(&renewed.dialed, &renewed.accepted).await;
    assert!(!renewed.call.is_finished());
}

#[tokio::test]
async fn a_dialer_stays_with_a_listener_that_shows_a_new_certificate() {
    let world = World::new();
    let [old, new] = [&world.other, &world.ca].map(|ca| fs::read(ca.ca_cert()).unwrap());
    for ca in [&world.other, &world.ca] {
        fs::write(ca.ca_cert(), [old.clone(), new.clone()].concat()).unwrap();
    }
    let files = world.other.issue("metad-1", Role::Metad).unwrap();
    let (metad, watch) = watched(&files);
    let (router, _) = watched(&world.ca.issue("router-1", Role::Router).unwrap());
    let open = Open::new(&router, &metad).await;
    let next = world.ca.issue("metad-1", Role::Metad).unwrap();
    fs::copy(next.cert, files.cert).unwrap();
    fs::copy(next.key, files.key).unwrap();
    eventually("the listener has its new certificate", || {
        watch.reloads() > 0
    })
    .await;
    fs::write(world.ca.ca_cert(), new).unwrap();
    eventually("both connections are renewed", || watch.renewals() == 2).await;
    crosses(&open.dialed, &open.accepted).await;
    assert!(!open.call.is_finished());
}

#[tokio::test]
async fn a_lease_ends_when_its_certificate_expires() {
    let world = World::new();
    let metad = world.member("metad-1", Role::Metad);
    let expiry = SystemTime::now() + Duration::from_secs(1);
    let brief = world.ca.issue_until("app", Role::Client, expiry).unwrap();
    let why = match metad.lease(&TlsMaterial::load_untrusted(&brief).unwrap().chain()) {
        Ok(lease) => soon("the lease ends", lease.ended()).await,
        Err(why) => why, // A busy machine has taken more than the second.
    };
    assert!(why.to_string().contains("expired"), "{why}");
}

#[tokio::test]
async fn a_client_with_the_name_of_a_server_does_not_pass_for_it() {
    let world = World::new();
    let liar = world.member("metad-1", Role::Client);
    let router = world.member("router-1", Role::Router);
    let (_acceptor, addr) = listen(&liar);
    let server = grpc::serve(&liar, GrpcConfig::default()).await;
    let on_quic = dial(&router, &addr).await.unwrap_err().to_string();
    let on_grpc = grpc::call(&grpc::dial(&server, &router), "/whoami")
        .await
        .unwrap_err();
    for why in [on_quic, on_grpc] {
        assert!(why.contains("not to a metad"), "{why}");
    }
}

#[tokio::test]
async fn the_client_ca_makes_only_clients_and_only_at_routers() {
    let world = World::new();
    let trusting_both = |paths: TlsPaths| {
        let mut paths = TlsPaths::new(world.ca.ca_cert(), paths.cert, paths.key);
        paths.client_ca = Some(world.other.ca_cert());
        TlsMaterial::load(&paths)
    };
    let router = trusting_both(world.ca.issue("router-1", Role::Router).unwrap()).unwrap();
    let outsider = trusting_both(world.other.issue("metad-9", Role::Metad).unwrap()).unwrap();
    let (mut acceptor, addr) = listen(&router);
    let endpoint = quic::client_endpoint(&outsider, &QuicConfig::default()).unwrap();
    let _dialed = quic::connect(&endpoint, &addr, "router", PATIENCE)
        .await
        .unwrap();
    let who = soon("it is accepted", acceptor.accept())
        .await
        .unwrap()
        .principal;
    assert_eq!((who.role, &*who.user), (Role::Client, "User:CN=metad-9"));
    let metad = trusting_both(world.ca.issue("metad-1", Role::Metad).unwrap());
    assert!(matches!(metad, Err(TlsError::ClientCa(_))));
}

#[tokio::test]
async fn an_outdated_list_stays_in_force_and_a_second_list_of_its_ca_is_refused() {
    let world = World::new();
    let key = || rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let company = rcgen::CertifiedIssuer::self_signed(params, key()).unwrap();
    let long_ago = rcgen::date_time_ymd(2001, 1, 1);
    let list = rcgen::CertificateRevocationListParams {
        this_update: long_ago,
        next_update: rcgen::date_time_ymd(2002, 1, 1),
        crl_number: 1_u64.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![rcgen::RevokedCertParams {
            serial_number: 7_u64.into(),
            revocation_time: long_ago,
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&company).unwrap().pem().unwrap();
    let mut paths = world.ca.issue("router-1", Role::Router).unwrap();
    paths.client_ca = Some(world.other.ca_cert());
    fs::write(world.other.ca_cert(), company.pem()).unwrap();
    fs::write(paths.crl_file(), &list).unwrap();
    let (router, watch) = watched(&paths);
    let admitted = [7_u64, 8].map(|serial| {
        let mut params = rcgen::CertificateParams::new(["app".to_owned()]).unwrap();
        params.serial_number = Some(serial.into());
        let cert = params.signed_by(&key(), &company).unwrap();
        router.lease(std::slice::from_ref(cert.der())).is_ok()
    });
    assert_eq!((admitted, watch.is_crl_outdated()), ([false, true], true));
    fs::write(paths.crl_file(), list.repeat(2)).unwrap();
    assert!(matches!(
        TlsMaterial::load(&paths),
        Err(TlsError::BadCrl(..))
    ));
}
