//! A Kafka client that sends exactly the requests or bytes that a test gives it.

use crate::world::{TIMEOUT, World, wait_for};
use bytes::Bytes;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use seamlog_transport::TlsMaterial;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, HandshakeKind, RootCertStore, version};

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub struct KafkaClient {
    /// The client id in each request.
    pub id: &'static str,
    stream: Box<dyn Stream>,
    /// The correlation id of the last request, from 1.
    sent: i32,
    /// The correlation id of the last answer.
    answered: i32,
}

impl World {
    /// Connects without TLS.
    pub async fn kafka(&self) -> KafkaClient {
        KafkaClient::new(Box::new(self.kafka_tcp().await))
    }

    /// Connects with TLS. The router judges the client's certificate after this returns.
    pub async fn kafka_tls(&self, tls: &TlsMaterial) -> KafkaClient {
        self.kafka_with(tls.grpc_client()).await
    }

    /// Connects with TLS, and shows no certificate.
    pub async fn kafka_stranger(&self) -> KafkaClient {
        let config = ClientConfig::builder_with_provider(seamlog_transport::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(self.roots())
            .with_no_client_auth();
        self.kafka_with(Arc::new(config)).await
    }

    /// Connects to the further listener `name` with TLS, and shows the certificate of `tls`.
    pub async fn kafka_at(&self, name: &str, tls: &TlsMaterial) -> KafkaClient {
        drop(self.kafka_tcp().await);
        let tcp = TcpStream::connect(self.server.kafka_listener_addr(name).unwrap()).await;
        let name = ServerName::try_from("localhost").unwrap();
        let stream = TlsConnector::from(tls.grpc_client()).connect(name, tcp.unwrap());
        KafkaClient::new(Box::new(stream.await.unwrap()))
    }

    /// Returns the settings of a client that has only TLS 1.2.
    pub fn tls_1_2(&self, tls: &TlsMaterial) -> Arc<ClientConfig> {
        let config =
            ClientConfig::builder_with_provider(seamlog_transport::crypto::provider_with_tls12())
                .with_protocol_versions(&[&version::TLS12])
                .unwrap()
                .with_root_certificates(self.roots())
                .with_client_cert_resolver(tls.grpc_client().client_auth_cert_resolver.clone());
        Arc::new(config)
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        let ca = CertificateDer::from_pem_file(self.ca.ca_cert()).unwrap();
        roots.add(ca).unwrap();
        roots
    }

    /// Panics if the router resumes a session.
    pub async fn kafka_with(&self, config: Arc<ClientConfig>) -> KafkaClient {
        let name = ServerName::try_from("localhost").unwrap();
        let tcp = self.kafka_tcp().await;
        let stream = TlsConnector::from(config).connect(name, tcp).await.unwrap();
        assert_ne!(
            stream.get_ref().1.handshake_kind(),
            Some(HandshakeKind::Resumed)
        );
        KafkaClient::new(Box::new(stream))
    }

    async fn kafka_tcp(&self) -> TcpStream {
        let readiness = self.server.ready_check();
        wait_for("the Kafka listener", async || readiness().is_ok()).await;
        let tcp = TcpStream::connect(self.server.kafka_addr().unwrap())
            .await
            .unwrap();
        tcp.set_nodelay(true).unwrap();
        tcp
    }
}

impl KafkaClient {
    fn new(stream: Box<dyn Stream>) -> Self {
        KafkaClient {
            id: "",
            stream,
            sent: 0,
            answered: 0,
        }
    }

    pub async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request).await;
        let response = self.receive::<R>(version).await;
        assert_eq!(self.answered, self.sent);
        response
    }

    pub async fn send<R: Request>(&mut self, version: i16, request: &R) {
        self.sent += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_client_id(Some(self.id.into()))
            .with_correlation_id(self.sent);
        let mut frame = vec![0u8; 4];
        header
            .encode(&mut frame, R::header_version(version))
            .unwrap();
        request.encode(&mut frame, version).unwrap();
        let prefix = (frame.len() as u32 - 4).to_be_bytes();
        frame[..4].copy_from_slice(&prefix);
        self.send_bytes(&frame).await;
    }

    pub async fn send_bytes(&mut self, bytes: &[u8]) {
        timeout(TIMEOUT, self.stream.write_all(bytes))
            .await
            .unwrap()
            .unwrap();
        self.stream.flush().await.unwrap();
    }

    /// Reads the next answer. Panics if it is out of order, or has bytes left over.
    pub async fn receive<R: Request>(&mut self, version: i16) -> R::Response {
        let mut frame = self.receive_bytes().await;
        let header_version = <R::Response as HeaderVersion>::header_version(version);
        let header = ResponseHeader::decode(&mut frame, header_version).unwrap();
        assert!(header.correlation_id > self.answered);
        self.answered = header.correlation_id;
        let response = R::Response::decode(&mut frame, version).unwrap();
        assert!(frame.is_empty());
        response
    }

    /// Returns the next frame without its size prefix.
    pub async fn receive_bytes(&mut self) -> Bytes {
        let size = timeout(TIMEOUT, self.stream.read_u32()).await.unwrap();
        let mut frame = vec![0u8; size.unwrap() as usize];
        self.stream.read_exact(&mut frame).await.unwrap();
        frame.into()
    }

    /// Waits until the router closes the connection. Panics if it sends anything.
    pub async fn expect_closed(&mut self) {
        timeout(TIMEOUT, self.stream.read_u8())
            .await
            .unwrap()
            .unwrap_err();
    }
}
