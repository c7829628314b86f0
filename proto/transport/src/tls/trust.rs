//! Verifies a peer's chain against the loaded CAs and CRLs, and finds its principal.

use super::load::{certificates, unusable};
use super::{Distrust, TlsError, TlsPaths, TlsPem};
use crate::crypto::provider;
use crate::identity::{IdentityError, client_of, principal_of};
use crate::{Principal, Role};
use parking_lot::Mutex;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{CertificateError, RootCertStore};
use rustls_pki_types::pem::PemObject;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The most entries in [`Trust::verified`]. The map is cleared when it is full.
const MAX_VERIFIED: usize = 4096;
const UNKNOWN_ISSUER: rustls::Error =
    rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);

/// The peer's end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Side {
    Dialer,
    /// This process has dialed the peer, and expects this role.
    Listener(Role),
}

#[derive(Clone)]
pub(super) struct Verified {
    pub principal: Principal,
    /// When the next certificate of the chain expires, in seconds since 1970.
    pub expires_at: i64,
}

pub(super) struct Trust {
    /// Verifies dialers under `tls.ca`.
    pub clients: Arc<dyn ClientCertVerifier>,
    /// Verifies dialers under `tls.client_ca`.
    outsiders: Option<Arc<dyn ClientCertVerifier>>,
    /// Verifies listeners under `tls.ca`.
    pub servers: Arc<WebPkiServerVerifier>,
    /// When the first CRL becomes outdated, in seconds since 1970.
    pub crl_due_at: i64,
    /// The good chains by their digests. After a reload, all connections of one peer thus cost
    /// one verification.
    verified: Mutex<BTreeMap<(Side, Vec<u8>), Verified>>,
}

impl Trust {
    pub fn parse(paths: &TlsPaths, files: &TlsPem) -> Result<Trust, TlsError> {
        let bad_crl = |why: String| TlsError::BadCrl(paths.crl_file(), why);
        let (crls, crl_due_at) = match &files.crl {
            Some(pem) => parse_crls(pem).map_err(bad_crl)?,
            None => (Vec::new(), i64::MAX),
        };
        // The roots are never empty, so only a CRL can make a builder fail.
        let unbuilt = |why: VerifierBuilderError| bad_crl(why.to_string());
        let dialers = |roots: Arc<RootCertStore>| {
            WebPkiClientVerifier::builder_with_provider(roots, provider())
                .with_crls(crls.clone())
                .allow_unknown_revocation_status()
                .build()
                .map_err(unbuilt)
        };
        let own = parse_roots(&paths.ca, &files.ca)?;
        let outsiders = match paths.client_ca.as_ref().zip(files.client_ca.as_ref()) {
            Some((path, pem)) => Some(dialers(parse_roots(path, pem)?)?),
            None => None,
        };
        Ok(Trust {
            clients: dialers(own.clone())?,
            outsiders,
            servers: WebPkiServerVerifier::builder_with_provider(own, provider())
                .with_crls(crls)
                .allow_unknown_revocation_status()
                .build()
                .map_err(unbuilt)?,
            crl_due_at,
            verified: Mutex::default(),
        })
    }

    /// Checks a dialer's chain under both CA files, and reads no name.
    pub fn admit(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        match (
            self.clients.verify_client_cert(leaf, rest, now),
            &self.outsiders,
        ) {
            (Err(why), Some(outsiders)) if why == UNKNOWN_ISSUER => {
                outsiders.verify_client_cert(leaf, rest, now)
            }
            (verdict, _) => verdict,
        }
    }

    /// Returns who holds `chain`, if the chain is good for that `side` now.
    pub fn verify(&self, side: Side, chain: &[CertificateDer<'_>]) -> Result<Verified, Distrust> {
        let (leaf, rest) = chain.split_first().ok_or(IdentityError::NoCertificate)?;
        let key = (side, digest(chain));
        let now = UnixTime::now();
        let now_s = now.as_secs() as i64;
        let known = self.verified.lock().get(&key).cloned();
        if let Some(known) = known.filter(|known| known.expires_at >= now_s) {
            return Ok(known);
        }
        let principal = match side {
            Side::Dialer => self.dialer(leaf, rest, now)?,
            Side::Listener(role) => {
                let holder = principal_of(leaf)?;
                if holder.role != role {
                    return Err(Distrust::Role(holder.to_string(), role));
                }
                self.servers
                    .verify_server_cert(leaf, rest, &server_name(role), &[], now)?;
                holder
            }
        };
        // A peer may add certificates that the verification has not used, even expired ones.
        let ends = chain.iter().filter_map(|link| {
            let (_, link) = x509_parser::parse_x509_certificate(link).ok()?;
            Some(link.validity().not_after.timestamp())
        });
        let expires_at = ends.filter(|end| *end >= now_s).min().unwrap_or(now_s);
        let verified = Verified {
            principal,
            expires_at,
        };
        let mut all = self.verified.lock();
        if all.len() >= MAX_VERIFIED {
            all.clear();
        }
        all.insert(key, verified.clone());
        Ok(verified)
    }

    /// Only `tls.ca` gives a role. Under `tls.client_ca` every holder is a client.
    fn dialer(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Principal, Distrust> {
        let why = match self.clients.verify_client_cert(leaf, rest, now) {
            Ok(_) => match principal_of(leaf) {
                Ok(principal) => return Ok(principal),
                Err(why) => Distrust::Identity(why),
            },
            Err(why) if why == UNKNOWN_ISSUER => Distrust::Certificate(why),
            Err(why) => return Err(why.into()),
        };
        match self
            .outsiders
            .as_ref()
            .map(|ca| ca.verify_client_cert(leaf, rest, now))
        {
            Some(Ok(_)) => Ok(client_of(leaf)?),
            Some(Err(other)) if other != UNKNOWN_ISSUER => Err(other.into()),
            _ => Err(why),
        }
    }
}

pub(super) fn server_name(role: Role) -> ServerName<'static> {
    ServerName::try_from(role.as_str()).expect("a role is a DNS name")
}

fn digest(chain: &[CertificateDer<'_>]) -> Vec<u8> {
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    for link in chain {
        digest.update(&link.len().to_le_bytes());
        digest.update(link);
    }
    digest.finish().as_ref().to_vec()
}

fn parse_roots(path: &Path, pem: &[u8]) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for root in certificates(path, pem)? {
        roots.add(root).map_err(|error| unusable(path, error))?;
    }
    Ok(Arc::new(roots))
}

/// Returns the CRLs in `pem`, and when the first becomes outdated.
fn parse_crls(pem: &[u8]) -> Result<(Vec<CertificateRevocationListDer<'static>>, i64), String> {
    let crls = CertificateRevocationListDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let crls = crls.map_err(|why| why.to_string())?;
    if crls.is_empty() {
        return Err("it holds no CRL".to_owned());
    }
    let mut issuers = BTreeSet::new();
    let mut due_at = i64::MAX;
    for der in &crls {
        let (_, crl) = x509_parser::parse_x509_crl(der).map_err(|why| why.to_string())?;
        // rustls would read only the first, and miss what the second revokes.
        if !issuers.insert(crl.issuer().as_raw().to_vec()) {
            return Err(format!("it holds two CRLs of {}", crl.issuer()));
        }
        due_at = due_at.min(crl.next_update().map_or(i64::MAX, |at| at.timestamp()));
    }
    Ok((crls, due_at))
}
