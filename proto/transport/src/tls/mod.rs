//! Builds rustls configurations from PEM files: mutual TLS 1.3 that trusts only the given CAs.
//!
//! The configurations look up the current certificates at every handshake. A reload thus applies to
//! all new connections, on QUIC and gRPC, as server and as client. A [`Lease`] applies it to an
//! open connection, by verifying the peer's certificate again.

mod current;
pub(crate) mod lease;
mod load;
mod settings;
mod trust;
mod watch;

pub use lease::Lease;
pub use settings::{ClientCert, DEFAULT_CRL, Distrust, TlsError, TlsPaths, TlsPem};
pub(crate) use trust::Side;
pub use watch::CertWatch;

use crate::Principal;
use crate::crypto::{provider, provider_with_tls12};
use arc_swap::ArcSwap;
use current::Current;
use load::Credentials;
use rustls::pki_types::CertificateDer;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig, version};
use std::sync::Arc;

/// The application protocol of our QUIC connections.
pub const ALPN_QUIC: &[u8] = b"seamlog/1";
/// Like [`ALPN_QUIC`], but both ends first name their cluster.
pub const ALPN_QUIC_GREETING: &[u8] = b"seamlog/2";
/// Like [`ALPN_QUIC_GREETING`], but the dialer logs in before it greets, and needs no certificate.
pub const ALPN_QUIC_LOGIN: &[u8] = b"seamlog/login";
/// The application protocol of gRPC.
pub const ALPN_GRPC: &[u8] = b"h2";
/// The application protocol of a handshake that renews an open QUIC or gRPC connection.
pub(crate) const ALPN_RENEWAL: &[u8] = b"seamlog/renew";

/// A process's certificates and the TLS configurations that use them. Clones share the
/// certificates.
#[derive(Clone)]
pub struct TlsMaterial {
    /// The certificates that were loaded last.
    loaded: Arc<ArcSwap<Credentials>>,
    leases: Arc<lease::Leases>,
    grpc_server: Arc<ServerConfig>,
    grpc_client: Arc<ClientConfig>,
    quic_server: Arc<ServerConfig>,
    quic_client: Arc<ClientConfig>,
}

impl TlsMaterial {
    /// Loads the files, and checks that the key fits the certificate, that the CA accepts the
    /// certificate today, and that it names a role. A process that peers would reject fails here.
    pub fn load(paths: &TlsPaths) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::of(Credentials::parse(paths, TlsPem::read(paths)?)?.trusted(paths)?)
    }

    /// Like `load`, for certificates in memory.
    pub fn parse(pem: &TlsPem) -> Result<TlsMaterial, TlsError> {
        let labels = pem.labels();
        TlsMaterial::of(Credentials::parse(&labels, pem.clone())?.trusted(&labels)?)
    }

    /// Like `load`, but accepts a certificate that has expired or that another CA has signed. Peers
    /// are verified as usual.
    pub fn load_untrusted(paths: &TlsPaths) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::of(Credentials::parse(paths, TlsPem::read(paths)?)?)
    }

    /// Loads a certificate for [`Self::tcp_server`] that needs no role, and that any CA may have
    /// signed. `paths.ca` verifies only the clients.
    pub fn load_foreign(paths: &TlsPaths) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::of(Credentials::parse_foreign(paths, TlsPem::read(paths)?)?)
    }

    fn of(loaded: Credentials) -> Result<TlsMaterial, TlsError> {
        let loaded = Arc::new(ArcSwap::from_pointee(loaded));
        let current = Arc::new(Current(Arc::clone(&loaded), ClientCert::Required));
        Ok(TlsMaterial {
            grpc_server: server_config(&current, Some(ALPN_GRPC))?,
            grpc_client: client_config(&current, ALPN_GRPC)?,
            quic_server: server_config(&current, Some(ALPN_QUIC))?,
            quic_client: client_config(&current, ALPN_QUIC)?,
            leases: Arc::default(),
            loaded,
        })
    }

    /// Returns the same certificates for QUIC endpoints that offer to name their cluster. Such an
    /// endpoint must dial with `quic::connect_in`, and serve through a `quic::Greeter`.
    pub fn with_greetings(&self) -> TlsMaterial {
        let mut tls = self.clone();
        for protocols in [
            &mut Arc::make_mut(&mut tls.quic_server).alpn_protocols,
            &mut Arc::make_mut(&mut tls.quic_client).alpn_protocols,
        ] {
            if protocols[0] != ALPN_QUIC_GREETING {
                protocols.insert(0, ALPN_QUIC_GREETING.to_vec());
            }
        }
        tls
    }

    /// Returns the same certificates for a router's QUIC endpoint that also lets dialers log in
    /// (ADR 124). It must accept through `quic::Acceptor::guarded`.
    pub fn taking_logins(&self) -> Result<TlsMaterial, TlsError> {
        let current = Arc::new(Current(Arc::clone(&self.loaded), ClientCert::Optional));
        let mut server = server_config(&current, Some(ALPN_QUIC_LOGIN))?;
        let protocols = &mut Arc::make_mut(&mut server).alpn_protocols;
        protocols.truncate(1);
        protocols.extend_from_slice(&self.quic_server.alpn_protocols);
        Ok(TlsMaterial {
            quic_server: server,
            ..self.clone()
        })
    }

    pub(crate) fn takes_logins(&self) -> bool {
        self.quic_server.alpn_protocols[0] == ALPN_QUIC_LOGIN
    }

    /// Returns the same certificates for a QUIC endpoint that dials routers and logs in there.
    pub fn logging_in(&self) -> TlsMaterial {
        let mut tls = self.clone();
        Arc::make_mut(&mut tls.quic_client).alpn_protocols = vec![ALPN_QUIC_LOGIN.to_vec()];
        tls
    }

    /// Derives a secret for `purpose` from the private key. It stays the same across restarts,
    /// until the key is replaced.
    pub(crate) fn secret(&self, purpose: &str) -> [u8; 32] {
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &self.loaded.load().files.key);
        let tag = ring::hmac::sign(&key, purpose.as_bytes());
        tag.as_ref().try_into().expect("SHA-256 gives 32 bytes")
    }

    /// Returns the name and role in this process's certificate.
    pub fn principal(&self) -> Principal {
        self.loaded.load().principal.clone()
    }

    /// Returns this process's certificate chain, leaf first. It is empty if there is none.
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        let key = self.loaded.load().key.clone();
        key.map(|it| it.cert.clone()).unwrap_or_default()
    }

    /// Returns the configuration of a gRPC server, which requires a client certificate.
    pub fn grpc_server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.grpc_server)
    }

    pub fn grpc_client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.grpc_client)
    }

    /// Returns the configuration of a server that names no application protocol.
    pub fn tcp_server(&self, wanted: ClientCert) -> Result<Arc<ServerConfig>, TlsError> {
        let current = Arc::new(Current(Arc::clone(&self.loaded), wanted));
        server_config(&current, None)
    }

    /// Returns the configuration of a QUIC server. It requires a client certificate, unless it
    /// takes logins.
    pub fn quic_server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.quic_server)
    }

    pub fn quic_client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.quic_client)
    }

    pub(crate) fn renewal_client(&self) -> Arc<ClientConfig> {
        let mut config = ClientConfig::clone(&self.quic_client);
        config.alpn_protocols = vec![ALPN_RENEWAL.to_vec()];
        Arc::new(config)
    }
}

/// Only the listener for Kafka's clients has no `alpn`, and only it offers TLS 1.2.
fn server_config(
    current: &Arc<Current>,
    alpn: Option<&[u8]>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let (clients, shown) = (Arc::clone(current), Arc::clone(current));
    let (provider, versions): (_, &[_]) = match alpn {
        Some(_) => (provider(), &[&version::TLS13]),
        None => (provider_with_tls12(), &[&version::TLS13, &version::TLS12]),
    };
    let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(versions)?;
    let mut config = builder
        .with_client_cert_verifier(clients)
        .with_cert_resolver(shown);
    if let Some(alpn) = alpn {
        config.alpn_protocols = vec![alpn.to_vec(), ALPN_RENEWAL.to_vec()];
    }
    // A resumed session could outlive the client's certificate, so the server resumes none.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

fn client_config(current: &Arc<Current>, alpn: &[u8]) -> Result<Arc<ClientConfig>, TlsError> {
    let (servers, shown) = (Arc::clone(current), Arc::clone(current));
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])?
        // rustls calls any custom verifier "dangerous". Ours delegates to its standard verifier.
        .dangerous()
        .with_custom_certificate_verifier(servers)
        .with_client_cert_resolver(shown);
    config.alpn_protocols = vec![alpn.to_vec()];
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;
    use crate::pki::DevCa;
    use std::time::{Duration, SystemTime};

    fn failure(paths: &TlsPaths) -> TlsError {
        TlsMaterial::load(paths)
            .err()
            .expect("these certificates must not load")
    }

    #[test]
    fn errors_name_the_file_and_the_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path().join("a")).unwrap();
        let other = DevCa::create(dir.path().join("b")).unwrap();
        ca.issue("segd-1", Role::Segd).unwrap();
        other.issue("segd-1", Role::Segd).unwrap();
        let good = ca.paths("segd-1");

        let missing = failure(&ca.paths("segd-9"));
        assert!(missing.to_string().contains("segd-9.crt"), "{missing}");

        let mixed = failure(&TlsPaths {
            key: other.paths("segd-1").key,
            ..good.clone()
        });
        assert!(matches!(mixed, TlsError::Mismatch { .. }), "{mixed}");

        let foreign = failure(&TlsPaths {
            ca: other.ca_cert(),
            ..good.clone()
        });
        assert!(matches!(foreign, TlsError::NotTrusted { .. }), "{foreign}");

        let key_as_cert = failure(&TlsPaths {
            cert: good.key.clone(),
            ..good.clone()
        });
        assert!(
            matches!(key_as_cert, TlsError::BadCertificate { .. }),
            "{key_as_cert}"
        );
    }

    #[test]
    fn an_expired_certificate_does_not_load() {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path()).unwrap();
        let yesterday = SystemTime::now() - Duration::from_secs(86_400);
        let error = failure(&ca.issue_until("segd-1", Role::Segd, yesterday).unwrap());
        assert!(matches!(error, TlsError::NotTrusted { .. }), "{error}");
    }
}
