//! Reads, parses and checks the PEM files of a process.

use super::trust::{Side, Trust, server_name};
use super::{Distrust, TlsError, TlsPaths, TlsPem};
use crate::crypto::provider;
use crate::identity::principal_of;
use crate::{Principal, Role};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::{self, PemObject};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use x509_parser::prelude::{FromDer, X509Certificate};

impl TlsPem {
    /// Returns the words by which errors name these texts, in place of paths.
    pub(super) fn labels(&self) -> TlsPaths {
        let label = |field: &str| PathBuf::from(format!("`{field}` in memory"));
        let own = if self.has_certificate() {
            TlsPaths::new(label("ca"), label("cert"), label("key"))
        } else {
            TlsPaths::ca_only(label("ca"))
        };
        TlsPaths {
            crl: Some(label("crl")),
            client_ca: self.client_ca.as_ref().map(|_| label("client_ca")),
            ..own
        }
    }

    pub(super) fn read(paths: &TlsPaths) -> Result<TlsPem, TlsError> {
        let read = |path: &Path| {
            if path.to_string_lossy().contains("-----BEGIN") {
                return Err(TlsError::TextAsPath);
            }
            std::fs::read(path).map_err(|error| TlsError::Read(path.to_owned(), error.to_string()))
        };
        let crl = paths.crl_file();
        let has_crl = paths.crl.is_some() || crl.try_exists().unwrap_or(true);
        let read_own = |path| {
            let content = paths.has_certificate().then(|| read(path));
            content.transpose().map(Option::unwrap_or_default)
        };
        Ok(TlsPem {
            ca: read(&paths.ca)?,
            cert: read_own(&paths.cert)?,
            key: read_own(&paths.key)?,
            crl: has_crl.then_some(crl.as_path()).map(read).transpose()?,
            client_ca: paths.client_ca.as_deref().map(read).transpose()?,
        })
    }
}

/// What a handshake needs: this process's certificate, and the verifiers for those of peers.
pub(super) struct Credentials {
    /// The contents that the other fields were parsed from.
    pub files: TlsPem,
    /// The name and role in this process's certificate.
    pub principal: Principal,
    /// This process's certificate chain with its private key. `None` for a client that logs in.
    pub key: Option<Arc<CertifiedKey>>,
    pub trust: Trust,
    /// When the first certificate of this process's chain expires, in seconds since 1970.
    expires_at: i64,
    /// True if the certificate is for clients outside the cluster, and any CA may have signed it.
    pub is_foreign: bool,
}

impl Credentials {
    /// Parses `files`, and checks that the key fits the certificate and that this names a role.
    /// `paths` serves only for error messages.
    pub fn parse(paths: &TlsPaths, files: TlsPem) -> Result<Credentials, TlsError> {
        Credentials::parse_as(paths, files, false)
    }

    /// Like `parse`, for a certificate that needs no role. Fails if it has expired.
    pub fn parse_foreign(paths: &TlsPaths, files: TlsPem) -> Result<Credentials, TlsError> {
        let parsed = Credentials::parse_as(paths, files, true)?;
        if parsed.seconds_left() < 0 {
            return Err(TlsError::Expired(paths.cert.clone()));
        }
        Ok(parsed)
    }

    fn parse_as(
        paths: &TlsPaths,
        files: TlsPem,
        is_foreign: bool,
    ) -> Result<Credentials, TlsError> {
        let TlsPaths { cert, key, .. } = paths.clone();
        let trust = Trust::parse(paths, &files)?;
        if !paths.has_certificate() && !is_foreign {
            return Ok(Credentials {
                files,
                key: None,
                principal: Principal::anonymous(),
                trust,
                expires_at: i64::MAX,
                is_foreign,
            });
        }
        let chain = certificates(&cert, &files.cert)?;
        let mut expires_at = i64::MAX;
        for link in &chain {
            let (_, link) = X509Certificate::from_der(link).map_err(|why| unusable(&cert, why))?;
            expires_at = expires_at.min(link.validity().not_after.timestamp());
        }
        let bad_key = |why: &dyn ToString| TlsError::BadKey(key.clone(), why.to_string());
        let private = PrivateKeyDer::from_pem_slice(&files.key).map_err(|why| match why {
            pem::Error::NoItemsFound => bad_key(&why),
            // The parser's other errors quote the text, which is secret.
            _ => bad_key(&"its PEM is malformed; check its line breaks"),
        })?;
        let pair = CertifiedKey::from_der(chain.clone(), private, &provider());
        let pair = pair.map_err(|why| match why {
            rustls::Error::General(why) => bad_key(&why),
            why => TlsError::Mismatch(cert.clone(), key.clone(), why),
        })?;
        let principal = if is_foreign {
            // No peer of the cluster sees this certificate, so its names mean nothing here.
            Ok(Principal::client("foreign"))
        } else if let Some(ca) = &paths.client_ca {
            match trust.verify(Side::Dialer, &chain) {
                Ok(verified) => Ok(verified.principal),
                Err(Distrust::Certificate(why)) if principal_of(&chain[0]).is_err() => {
                    return Err(TlsError::NotTrusted(cert, ca.clone(), why));
                }
                Err(Distrust::Identity(why)) => Err(why),
                // `trusted` reports what is wrong with it.
                Err(Distrust::Certificate(_) | Distrust::Role(..)) => principal_of(&chain[0]),
            }
        } else {
            principal_of(&chain[0])
        };
        let principal = principal.map_err(|error| TlsError::NoIdentity(cert, error))?;
        if paths.client_ca.is_some() && matches!(principal.role, Role::Metad | Role::Segd) {
            return Err(TlsError::ClientCa(principal.role));
        }
        Ok(Credentials {
            files,
            key: Some(Arc::new(pair)),
            principal,
            trust,
            expires_at,
            is_foreign,
        })
    }

    /// Returns `self` if our own CA accepts our own certificate now, else `NotTrusted`. A service's
    /// certificate must be valid for both ends of a connection.
    pub fn trusted(self, paths: &TlsPaths) -> Result<Credentials, TlsError> {
        let Some((leaf, rest)) = self.key.as_ref().and_then(|it| it.cert.split_first()) else {
            return Ok(self);
        };
        let now = UnixTime::now();
        let refused = |why| TlsError::NotTrusted(paths.cert.clone(), paths.ca.clone(), why);
        self.trust.admit(leaf, rest, now).map_err(refused)?;
        if self.principal.role != Role::Client {
            let role = server_name(self.principal.role);
            self.trust
                .servers
                .verify_server_cert(leaf, rest, &role, &[], now)
                .map_err(refused)?;
        }
        Ok(self)
    }

    /// Returns the seconds until this process's chain expires; negative once it has.
    pub fn seconds_left(&self) -> i64 {
        self.expires_at - now_s()
    }
}

/// Returns the seconds since 1970.
pub(super) fn now_s() -> i64 {
    (crate::clock::unix_ms() / 1000) as i64
}

/// Parses a PEM file that must hold at least one certificate.
pub(super) fn certificates(
    path: &Path,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>() {
        Ok(chain) if chain.is_empty() => Err(unusable(path, "it holds no certificate")),
        parsed => parsed.map_err(|error| unusable(path, error)),
    }
}

pub(super) fn unusable(path: &Path, why: impl ToString) -> TlsError {
    TlsError::BadCertificate(path.to_owned(), why.to_string())
}
