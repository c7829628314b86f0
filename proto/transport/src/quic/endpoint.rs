//! Creates QUIC endpoints. An endpoint is one UDP socket that dials, and may also accept.

use super::config::{QuicConfig, QuicConfigError};
use super::gso::JoiningSocket;
use crate::net;
use crate::tls::TlsMaterial;
use quinn::crypto::rustls::{NoInitialCipherSuite, QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, Endpoint, ServerConfig};
use quinn_proto::HashedConnectionIdGenerator;
use ring::hmac;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use thiserror::Error;

/// The endpoint holds at most this many dials for the acceptor, and refuses further ones.
const MAX_INCOMING: usize = 1024;
/// The most bytes of further packets that the endpoint keeps for all waiting handshakes.
const INCOMING_BYTES: u64 = 4 << 20;

/// What a dialer may send until the router knows who it is. A token fits.
const STRANGER_WINDOW_BYTES: u32 = 40 << 10;

/// Why an endpoint could not be created.
#[derive(Debug, Error)]
pub enum EndpointError {
    #[error(
        "cannot bind UDP {addr}: {source}; check that the address is ours and the port is free"
    )]
    Bind { addr: SocketAddr, source: io::Error },
    #[error(transparent)]
    Config(#[from] QuicConfigError),
    #[error("TLS for QUIC: {0}; the provider must have TLS13_AES_128_GCM_SHA256")]
    Crypto(#[from] NoInitialCipherSuite),
}

/// Creates an endpoint that accepts and dials. Port 0 picks a free port. It resets the connections
/// of an earlier process with the same private key. Must be called inside a tokio runtime.
///
/// If `tls` takes logins, each dialer has one stream and a small window until [`super::open_up`].
pub fn endpoint(
    addr: SocketAddr,
    tls: &TlsMaterial,
    config: &QuicConfig,
) -> Result<Endpoint, EndpointError> {
    let crypto = QuicServerConfig::try_from(tls.quic_server())?;
    let mut server = ServerConfig::with_crypto(Arc::new(crypto));
    let mut transport = config.transport()?;
    if tls.takes_logins() {
        transport
            .receive_window(STRANGER_WINDOW_BYTES.into())
            .max_concurrent_bidi_streams(1_u32.into());
    }
    server.transport_config(Arc::new(transport));
    server.max_incoming(MAX_INCOMING);
    server.incoming_buffer_size_total(INCOMING_BYTES);
    bind(addr, Some(server), tls, config)
}

/// Creates an endpoint that only dials, from a free port. It uses IPv4 alone if the host lacks
/// IPv6.
pub fn client_endpoint(tls: &TlsMaterial, config: &QuicConfig) -> Result<Endpoint, EndpointError> {
    bind((Ipv6Addr::UNSPECIFIED, 0).into(), None, tls, config)
        .or_else(|_| bind((Ipv4Addr::UNSPECIFIED, 0).into(), None, tls, config))
}

fn bind(
    addr: SocketAddr,
    server: Option<ServerConfig>,
    tls: &TlsMaterial,
    config: &QuicConfig,
) -> Result<Endpoint, EndpointError> {
    let mut client = ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls.quic_client())?));
    client.transport_config(Arc::new(config.transport()?));
    let mut settings = config.endpoint()?;
    if server.is_some() {
        // These keys survive a restart. The new process thus recognizes the old one's connections
        // and resets them, and peers reconnect without waiting for their idle timeout.
        let reset = tls.secret("seamlog quic stateless reset");
        let ids = tls.secret("seamlog quic connection ids");
        let id = u64::from_le_bytes(*ids.first_chunk().expect("32 bytes"));
        settings.reset_key(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &reset)));
        settings.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(id)));
    }
    let unbound = |source| EndpointError::Bind { addr, source };
    let socket = Arc::new(JoiningSocket {
        inner: net::udp(addr, config.socket_buffer_bytes).map_err(unbound)?,
        max_datagram_bytes: settings.get_max_udp_payload_size() as usize,
    });
    let made = Endpoint::new_with_abstract_socket(settings, server, socket.clone(), socket);
    let mut endpoint = made.map_err(unbound)?;
    endpoint.set_default_client_config(client);
    Ok(endpoint)
}
