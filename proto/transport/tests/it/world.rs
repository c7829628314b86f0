//! Certificates, connections and bounded waits for the tests.

use quinn::{Connection, Endpoint};
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{self, Acceptor, QuicConfig};
use seamlog_transport::stream::{FrameReader, StreamError};
use seamlog_transport::{Role, TlsMaterial, provider};
use seamlog_wire::{frame::Frame, msg::ToSegd};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant, SystemTime};
use tempfile::TempDir;

/// How long a test waits for anything.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// Any free port on loopback.
pub fn any_port() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 0))
}

/// Two certificate authorities.
pub struct World {
    /// The cluster's CA.
    pub ca: DevCa,
    /// A CA that the cluster does not trust.
    pub other: DevCa,
    /// Holds the files of both CAs.
    _dir: TempDir,
}

impl World {
    pub fn new() -> World {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path().join("ours")).unwrap();
        let other = DevCa::create(dir.path().join("theirs")).unwrap();
        World {
            ca,
            other,
            _dir: dir,
        }
    }

    /// Issues and loads a valid certificate of the cluster's CA.
    pub fn member(&self, name: &str, role: Role) -> TlsMaterial {
        TlsMaterial::load(&self.ca.issue(name, role).unwrap()).unwrap()
    }

    /// Returns a router that trusts the cluster's CA but has a certificate of the other one.
    pub fn foreigner(&self) -> TlsMaterial {
        self.other.issue("router-9", Role::Router).unwrap();
        let mut paths = self.other.paths("router-9");
        paths.ca = self.ca.ca_cert();
        TlsMaterial::load_untrusted(&paths).unwrap()
    }

    /// Returns a router whose certificate of the cluster's CA has expired.
    pub fn expired(&self) -> TlsMaterial {
        let expired = self.ca.issue_until("router-8", Role::Router, yesterday());
        TlsMaterial::load_untrusted(&expired.unwrap()).unwrap()
    }

    /// Returns the TLS configuration of a client that has no certificate, trusts the cluster's CA
    /// and offers the protocol `alpn`.
    pub fn nameless(&self, alpn: &[u8]) -> rustls::ClientConfig {
        use rustls_pki_types::pem::PemObject;
        let mut roots = rustls::RootCertStore::empty();
        roots
            .add(rustls_pki_types::CertificateDer::from_pem_file(self.ca.ca_cert()).unwrap())
            .unwrap();
        let mut config = rustls::ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![alpn.to_vec()];
        config
    }
}

/// The two ends of one QUIC connection.
pub struct Pair {
    pub client: Connection,
    pub server: Connection,
    /// Keeps the client's and the server's endpoint alive.
    _endpoints: (Endpoint, Endpoint),
    _acceptor: Acceptor,
}

/// Connects a router to a segd node, both with the settings `config`.
pub async fn pair(config: &QuicConfig) -> Pair {
    let world = World::new();
    let server = quic::endpoint(any_port(), &world.member("segd-1", Role::Segd), config).unwrap();
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), config).unwrap();
    let mut acceptor = Acceptor::new(server.clone(), config.handshake_timeout());
    let dialed = dial(&client, &server, "segd-1").await.unwrap();
    let accepted = acceptor.accept().await.unwrap();
    Pair {
        client: dialed,
        server: accepted.connection,
        _endpoints: (client, server),
        _acceptor: acceptor,
    }
}

impl Pair {
    /// Waits for the next unidirectional stream at the server.
    pub async fn accept(&self) -> FrameReader {
        FrameReader::new(soon("a stream", self.server.accept_uni()).await.unwrap())
    }
}

/// Connects `from` to `to`, whose certificate must carry `name`.
pub async fn dial(
    from: &Endpoint,
    to: &Endpoint,
    name: &str,
) -> Result<Connection, quic::ConnectError> {
    quic::connect(from, &to.local_addr().unwrap().to_string(), name, PATIENCE).await
}

/// Checks that a stream from `from` arrives at `to`, the connection's other end.
pub async fn crosses(from: &Connection, to: &Connection) {
    let mut send = from.open_uni().await.unwrap();
    send.write_all(b"hello").await.unwrap();
    send.finish().unwrap();
    let mut receive = soon("the stream arrives", to.accept_uni()).await.unwrap();
    assert_eq!(receive.read_to_end(16).await.unwrap(), b"hello");
}

/// Reads the next frame within `PATIENCE`. `None` is the end of the stream.
pub async fn read(reader: &mut FrameReader) -> Result<Option<Frame<ToSegd>>, StreamError> {
    soon("a frame", reader.read()).await
}

/// Reads a frame that must be append number `seq`, and returns its payload.
pub async fn expect_append(reader: &mut FrameReader, seq: u64) -> bytes::Bytes {
    let frame = read(reader).await.unwrap().unwrap();
    assert_eq!(frame.msg, ToSegd::Append { seq });
    frame.payload
}

pub fn yesterday() -> SystemTime {
    SystemTime::now() - Duration::from_secs(86_400)
}

/// Polls until `condition` holds. Panics with `what` after `PATIENCE`.
pub async fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < PATIENCE, "never: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Awaits `future`. Panics with `what` after `PATIENCE`.
pub async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future)
        .await
        .unwrap_or_else(|_| panic!("never: {what}"))
}
