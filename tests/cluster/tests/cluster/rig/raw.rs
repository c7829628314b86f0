//! Clients that bypass the SDK, to present any certificate or none and to send any bytes.

use super::{Cluster, TIMEOUT, TOPIC, soon};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{Connection, ConnectionError, Endpoint};
use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use seamlog_transport::grpc::{self, GrpcConfig};
use seamlog_transport::quic::{self, QuicConfig};
use seamlog_transport::stream::{FrameReader, FrameWriter, open_bi};
use seamlog_transport::{TlsMaterial, TlsPaths};
use seamlog_wire::error::{Certainty, ErrorCode, WireError};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

/// Returns a QUIC endpoint that presents the certificate in `paths`, whoever signed it.
pub fn endpoint(paths: &TlsPaths) -> Endpoint {
    let tls = TlsMaterial::load_untrusted(paths).expect("a pair");
    quic::client_endpoint(&tls, &QuicConfig::default()).expect("a socket")
}

/// Returns a gRPC channel to metad-1 that presents the certificate in `paths`, whoever signed it.
pub fn metad_channel(cluster: &Cluster, paths: &TlsPaths) -> tonic::transport::Channel {
    let tls = TlsMaterial::load_untrusted(paths).expect("a pair");
    let addr = cluster.addr("metad-1");
    grpc::channel(&addr, "metad-1", &tls, &GrpcConfig::default()).expect("an address")
}

/// Returns a QUIC endpoint that trusts `ca` and presents no certificate.
pub fn anonymous_endpoint(ca: &Path) -> Endpoint {
    let crypto = QuicClientConfig::try_from(anonymous_tls(ca, seamlog_transport::tls::ALPN_QUIC))
        .expect("TLS 1.3");
    let mut endpoint =
        Endpoint::client("127.0.0.1:0".parse().expect("an address")).expect("a socket");
    endpoint.set_default_client_config(quinn::ClientConfig::new(Arc::new(crypto)));
    endpoint
}

/// Returns TLS settings that trust `ca` and present no certificate.
pub fn anonymous_tls(ca: &Path, alpn: &[u8]) -> rustls::ClientConfig {
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(ca).expect("readable"))
        .expect("a CA");
    let builder = rustls::ClientConfig::builder_with_provider(seamlog_transport::provider());
    let builder = builder
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("known");
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![alpn.to_vec()];
    config
}

/// Connects to the server `name` and returns the error with which it rejects the connection, during
/// the handshake or right after it.
pub async fn rejection(endpoint: &Endpoint, addr: &str, name: &str) -> ConnectionError {
    match quic::connect(endpoint, addr, name, TIMEOUT).await {
        Ok(connection) => soon("the connection's end", connection.closed()).await,
        Err(quic::ConnectError::Handshake { source, .. }) => source,
        Err(other) => panic!("{other}"),
    }
}

/// A connection to a router on which a test can send anything.
pub struct RawClient {
    connection: Connection,
}

impl RawClient {
    /// Connects to the router with this name, with the cluster's valid client certificate.
    pub async fn connect(cluster: &Cluster, router: &str) -> RawClient {
        let tls = TlsMaterial::load(&cluster.client_files())
            .expect("valid")
            .with_greetings();
        let endpoint = quic::client_endpoint(&tls, &QuicConfig::default()).expect("a socket");
        let any = Default::default();
        let addr = cluster.addr(router);
        let connection = quic::connect_in(&any, &endpoint, &addr, router, TIMEOUT)
            .await
            .expect("let in");
        RawClient { connection }
    }

    /// Opens a stream and sends nothing.
    pub async fn open(&self) -> (FrameWriter, FrameReader) {
        let (send, receive) = open_bi(&self.connection, TIMEOUT).await.expect("a stream");
        (FrameWriter::new(send), FrameReader::new(receive))
    }

    /// Opens a stream and sends `first` on it.
    pub async fn request(&self, first: ToRouter) -> (FrameWriter, FrameReader) {
        let (mut writer, reader) = self.open().await;
        writer.write(&Frame::new(first)).await.expect("taken");
        (writer, reader)
    }

    /// Opens a produce stream on range 0 of [`TOPIC`] and waits for the router's confirmation.
    pub async fn produce(&self) -> (FrameWriter, FrameReader) {
        let open = ToRouter::ProduceOpen {
            topic: TOPIC.to_owned(),
            topic_id: None,
            range_index: 0,
            transactional_id: None,
        };
        let (writer, mut reader) = self.request(open).await;
        let answer = next_message(&mut reader).await;
        assert_matches!(answer, FromRouter::ProduceOpened { .. });
        (writer, reader)
    }
}

/// Reads the next message. Panics at the end of the stream.
pub async fn next_message(reader: &mut FrameReader) -> FromRouter {
    let frame = soon("a frame", reader.read::<FromRouter>()).await;
    frame.expect("valid").expect("not the end").msg
}

/// Expects an error that ends the stream, and returns its [`definite_code`].
pub async fn stream_error(reader: &mut FrameReader) -> ErrorCode {
    match next_message(reader).await {
        FromRouter::Error { error } => definite_code(&error),
        other => panic!("{other:?}"),
    }
}

/// Asserts that `error` is definite, is not retryable and has a detail text. Returns its code.
pub fn definite_code(error: &WireError) -> ErrorCode {
    assert!(
        error.certainty == Certainty::Definite && !error.retryable && !error.detail.is_empty(),
        "{error:?}"
    );
    error.code
}
