//! Where a client's certificates and its key come from: files, or memory.

use seamlog_transport::{TlsError, TlsMaterial, TlsPaths, TlsPem};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The cluster's CA, and a certificate of role `client` with its key. A client with a
/// [`Login`](crate::Login) needs only the CA.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// # let files = client.config().tls.files().unwrap();
/// # let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(std::fs::read_to_string);
/// # let (ca, cert, key) = (ca?, cert?, key?);
/// let certificates = seamlog::Certificates::from(seamlog::TlsPem::new(ca, cert, key));
/// assert_eq!(format!("{certificates:?}"), "Pem(TlsPem { .. })");
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "TlsFiles", untagged)]
#[non_exhaustive]
pub enum Certificates {
    /// The client reloads these files within seconds when they change.
    Files(TlsPaths),
    /// Create a new client before this certificate expires. Serializing fails, so that no key lands
    /// in a file or a log.
    #[serde(skip_serializing)]
    Pem(TlsPem),
}

impl Certificates {
    /// Returns the paths, unless the certificates are in memory.
    pub fn files(&self) -> Option<&TlsPaths> {
        match self {
            Certificates::Files(paths) => Some(paths),
            Certificates::Pem(_) => None,
        }
    }

    pub(crate) fn has_certificate(&self) -> bool {
        match self {
            Certificates::Files(paths) => paths.has_certificate(),
            Certificates::Pem(pem) => pem.has_certificate(),
        }
    }

    pub(crate) fn load(&self) -> Result<TlsMaterial, TlsError> {
        match self {
            Certificates::Files(paths) => TlsMaterial::load(paths),
            Certificates::Pem(pem) => TlsMaterial::parse(pem),
        }
    }
}

impl From<TlsPaths> for Certificates {
    fn from(paths: TlsPaths) -> Self {
        Certificates::Files(paths)
    }
}

impl From<TlsPem> for Certificates {
    fn from(pem: TlsPem) -> Self {
        Certificates::Pem(pem)
    }
}

/// The table `[tls]` of a client.
#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct TlsFiles {
    /// The PEM file with the certificates of all trusted CAs.
    ca: PathBuf,
    /// The PEM file with the client's certificate, followed by any intermediates. A client with a
    /// `[login]` needs none.
    cert: Option<PathBuf>,
    /// The PEM file with that certificate's private key.
    key: Option<PathBuf>,
    /// The PEM file with the certificate revocation lists (CRLs), at most one for each CA. If
    /// unset, the client reads `revoked.crl` in the folder of `ca` as soon as that file exists.
    crl: Option<PathBuf>,
    /// The PEM file with the CA that has signed `cert`, if that is not one of `ca`.
    client_ca: Option<PathBuf>,
}

#[doc(hidden)]
impl TryFrom<TlsFiles> for Certificates {
    type Error = &'static str;

    fn try_from(files: TlsFiles) -> Result<Self, Self::Error> {
        let mut paths = match (files.cert, files.key) {
            (Some(cert), Some(key)) => TlsPaths::new(files.ca, cert, key),
            (None, None) => TlsPaths::ca_only(files.ca),
            _ => return Err("[tls] needs both `cert` and `key`, or neither"),
        };
        (paths.crl, paths.client_ca) = (files.crl, files.client_ca);
        Ok(paths.into())
    }
}
