//! Where a client's certificates and its key come from: files, or memory.

use seamlog_transport::{TlsError, TlsMaterial, TlsPaths, TlsPem};
use serde::{Deserialize, Serialize};

/// The cluster's CA, and a certificate of role `client` with its key.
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
#[serde(from = "TlsPaths", untagged)]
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
