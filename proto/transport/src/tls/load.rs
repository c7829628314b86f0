//! Reads, parses and checks the three PEM files of a process.

use crate::crypto::provider;
use crate::identity::{IdentityError, principal_of};
use crate::{Principal, Role};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The `[tls]` settings: the paths of three PEM files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TlsPaths {
    /// The PEM file with the certificates of all trusted CAs.
    pub ca: PathBuf,
    /// The PEM file with this process's certificate, followed by any intermediates.
    pub cert: PathBuf,
    /// The PEM file with this process's private key.
    pub key: PathBuf,
}

/// Why the certificate files cannot be used. Each text names the file and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("cannot read {0}: {1}; issue it, or correct the path in the [tls] section")]
    Read(PathBuf, String),
    #[error("{0} is not usable: {1}; it must hold PEM certificates")]
    BadCertificate(PathBuf, String),
    #[error(
        "{0} is not usable: {1}; it must hold a PEM key without a password, and of the type \
             RSA, P-256, P-384 or Ed25519"
    )]
    BadKey(PathBuf, String),
    /// The certificate (first path) does not belong to the key (second path).
    #[error("{0} and {1} do not make a pair: {2}; issue both again together")]
    Mismatch(PathBuf, PathBuf, rustls::Error),
    #[error("{0} is not accepted under the CA {1}: {2}; issue it again, and check the clock")]
    NotTrusted(PathBuf, PathBuf, rustls::Error),
    #[error("{0} has expired; issue it again, and check the clock")]
    Expired(PathBuf),
    #[error("{0}: {1}; issue it again with a role")]
    NoIdentity(PathBuf, IdentityError),
    #[error("cannot build a TLS configuration from these certificates: {0}")]
    Config(#[from] rustls::Error),
    #[error("cannot build a verifier from the CA certificates: {0}")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
}

/// The raw contents of the three files.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PemFiles {
    ca: Vec<u8>,
    cert: Vec<u8>,
    pub key: Vec<u8>,
}

impl PemFiles {
    pub fn read(paths: &TlsPaths) -> Result<PemFiles, TlsError> {
        let read = |path: &Path| {
            std::fs::read(path).map_err(|error| TlsError::Read(path.to_owned(), error.to_string()))
        };
        Ok(PemFiles {
            ca: read(&paths.ca)?,
            cert: read(&paths.cert)?,
            key: read(&paths.key)?,
        })
    }
}

/// What a handshake needs: this process's certificate, and the verifiers for those of peers.
pub(super) struct Credentials {
    /// The contents that the other fields were parsed from.
    pub files: PemFiles,
    /// The name and role in this process's certificate.
    pub principal: Principal,
    /// This process's certificate chain with its private key.
    pub key: Arc<CertifiedKey>,
    /// Verifies the peers that connect to this process.
    pub clients: Arc<dyn ClientCertVerifier>,
    /// Verifies the peers that this process dials.
    pub servers: Arc<WebPkiServerVerifier>,
    /// When the first certificate of this process's chain expires, in seconds since 1970.
    expires_at: i64,
    /// True if the certificate is for clients outside the cluster, and any CA may have signed it.
    pub is_foreign: bool,
}

impl Credentials {
    /// Parses `files`, and checks that the key fits the certificate and that this names a role.
    /// `paths` serves only for error messages.
    pub fn parse(paths: &TlsPaths, files: PemFiles) -> Result<Credentials, TlsError> {
        Credentials::parse_as(paths, files, false)
    }

    /// Like `parse`, for a certificate that needs no role. Fails if it has expired.
    pub fn parse_foreign(paths: &TlsPaths, files: PemFiles) -> Result<Credentials, TlsError> {
        let parsed = Credentials::parse_as(paths, files, true)?;
        if parsed.seconds_left() < 0 {
            return Err(TlsError::Expired(paths.cert.clone()));
        }
        Ok(parsed)
    }

    fn parse_as(
        paths: &TlsPaths,
        files: PemFiles,
        is_foreign: bool,
    ) -> Result<Credentials, TlsError> {
        let TlsPaths { ca, cert, key } = paths.clone();
        let mut roots = RootCertStore::empty();
        for root in certificates(&ca, &files.ca)? {
            roots.add(root).map_err(|error| unusable(&ca, error))?;
        }
        let roots = Arc::new(roots);
        let chain = certificates(&cert, &files.cert)?;
        let mut expires_at = i64::MAX;
        for link in &chain {
            let (_, link) = X509Certificate::from_der(link).map_err(|why| unusable(&cert, why))?;
            expires_at = expires_at.min(link.validity().not_after.timestamp());
        }
        let bad_key = |why: &dyn ToString| TlsError::BadKey(key.clone(), why.to_string());
        let private = PrivateKeyDer::from_pem_slice(&files.key).map_err(|why| bad_key(&why))?;
        let pair = CertifiedKey::from_der(chain.clone(), private, &provider());
        let pair = pair.map_err(|why| match why {
            rustls::Error::General(why) => bad_key(&why),
            why => TlsError::Mismatch(cert.clone(), key.clone(), why),
        })?;
        let principal = if is_foreign {
            // No peer of the cluster sees this certificate, so its names mean nothing here.
            Ok(Principal::client("foreign"))
        } else {
            principal_of(&chain[0])
        };
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
        Ok(Credentials {
            files,
            key: Arc::new(pair),
            principal: principal.map_err(|error| TlsError::NoIdentity(cert, error))?,
            clients: clients.build()?,
            servers: WebPkiServerVerifier::builder_with_provider(roots, provider()).build()?,
            expires_at,
            is_foreign,
        })
    }

    /// Returns `self` if our own CA accepts our own certificate now, else `NotTrusted`. A service's
    /// certificate must be valid for both ends of a connection.
    pub fn trusted(self, paths: &TlsPaths) -> Result<Credentials, TlsError> {
        let (leaf, rest, now) = (&self.key.cert[0], &self.key.cert[1..], UnixTime::now());
        let refused = |why| TlsError::NotTrusted(paths.cert.clone(), paths.ca.clone(), why);
        self.clients
            .verify_client_cert(leaf, rest, now)
            .map_err(refused)?;
        if self.principal.role != Role::Client {
            let role = ServerName::try_from(self.principal.role.as_str());
            let role = role.expect("a role is a DNS name");
            self.servers
                .verify_server_cert(leaf, rest, &role, &[], now)
                .map_err(refused)?;
        }
        Ok(self)
    }

    /// Returns the seconds until this process's chain expires; negative once it has.
    pub fn seconds_left(&self) -> i64 {
        self.expires_at - (crate::clock::unix_ms() / 1000) as i64
    }
}

/// Parses a PEM file that must hold at least one certificate.
fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>() {
        Ok(chain) if chain.is_empty() => Err(unusable(path, "it holds no certificate")),
        parsed => parsed.map_err(|error| unusable(path, error)),
    }
}

fn unusable(path: &Path, why: impl ToString) -> TlsError {
    TlsError::BadCertificate(path.to_owned(), why.to_string())
}
