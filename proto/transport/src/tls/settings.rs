//! The `[tls]` settings, and the reasons to refuse their files or a peer's certificate.

use crate::{IdentityError, Role};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::{Path, PathBuf};

/// The name of the file of CRLs that a process looks for beside its `ca` file.
pub const DEFAULT_CRL: &str = "revoked.crl";

/// The `[tls]` settings: the paths of PEM files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TlsPaths {
    /// The PEM file with the certificates of all trusted CAs.
    pub ca: PathBuf,
    /// The PEM file with this process's certificate, followed by any intermediates.
    #[serde(skip_serializing_if = "is_empty")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub cert: PathBuf,
    /// The PEM file with this process's private key.
    #[serde(skip_serializing_if = "is_empty")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub key: PathBuf,
    /// The PEM file with the certificate revocation lists (CRLs), at most one for each CA. If
    /// unset, the process reads `revoked.crl` in the folder of `ca` as soon as that file exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub crl: Option<PathBuf>,
    /// The PEM file with further CAs, whose certificates need no role and always belong to clients.
    /// Only routers, and clients with such a certificate, may set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub client_ca: Option<PathBuf>,
}

fn is_empty(path: &Path) -> bool {
    path.as_os_str().is_empty()
}

impl TlsPaths {
    /// Names only the CA, for a client that logs in. `cert` and `key` are empty.
    pub fn ca_only(ca: impl Into<PathBuf>) -> TlsPaths {
        TlsPaths::new(ca.into(), PathBuf::new(), PathBuf::new())
    }

    /// Returns false if both `cert` and `key` are empty.
    pub fn has_certificate(&self) -> bool {
        !is_empty(&self.cert) || !is_empty(&self.key)
    }

    /// Names the three files that every process needs.
    pub fn new(ca: PathBuf, cert: PathBuf, key: PathBuf) -> TlsPaths {
        TlsPaths {
            ca,
            cert,
            key,
            crl: None,
            client_ca: None,
        }
    }

    /// Returns [`Self::crl`], or its default.
    pub fn crl_file(&self) -> PathBuf {
        self.crl
            .clone()
            .unwrap_or_else(|| self.ca.with_file_name(DEFAULT_CRL))
    }
}

/// The contents of the PEM files that [`TlsPaths`] would name. `Debug` shows none of them.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsPem {
    /// The certificates of all trusted CAs.
    pub ca: Vec<u8>,
    /// This process's certificate, followed by any intermediates.
    pub cert: Vec<u8>,
    /// This process's private key.
    pub key: Vec<u8>,
    /// The certificate revocation lists (CRLs), at most one for each CA.
    pub crl: Option<Vec<u8>>,
    /// The CA that has signed `cert`, if that is not one of `ca`.
    pub client_ca: Option<Vec<u8>>,
}

impl TlsPem {
    /// Takes only the CA, for a client that logs in. `cert` and `key` are empty.
    pub fn ca_only(ca: impl Into<Vec<u8>>) -> Self {
        TlsPem::new(ca, [], [])
    }

    /// Returns false if both `cert` and `key` are empty.
    pub fn has_certificate(&self) -> bool {
        !self.cert.is_empty() || !self.key.is_empty()
    }

    /// Takes the three texts that every process needs.
    pub fn new(ca: impl Into<Vec<u8>>, cert: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Self {
        TlsPem {
            ca: ca.into(),
            cert: cert.into(),
            key: key.into(),
            crl: None,
            client_ca: None,
        }
    }
}

impl fmt::Debug for TlsPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsPem").finish_non_exhaustive()
    }
}

/// Whether a listener asks a client for its certificate. It verifies each one that it gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCert {
    Unasked,
    Optional,
    Required,
}

/// Why the certificate files cannot be used. Each text names the file and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("cannot read {0}: {1}; issue it, or correct the path in the [tls] section")]
    Read(PathBuf, String),
    /// The error has no path, because that may be a private key.
    #[error("a TLS setting that must name a file holds a PEM text; give the file's path there")]
    TextAsPath,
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
    #[error("{0} is not usable: {1}; it must hold PEM CRLs of version 2, one for each CA")]
    BadCrl(PathBuf, String),
    #[error("{0} serves no client of another CA; remove tls.client_ca, and set it on the routers")]
    ClientCa(Role),
}

/// Why this process does not trust a peer, or no longer does.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Distrust {
    #[error(transparent)]
    Certificate(#[from] rustls::Error),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("the certificate belongs to {0}, and not to a {1}")]
    Role(String, Role),
}
