//! Makes and revokes certificates. All keys are P-256, and there is no intermediate.
//!
//! An [`Authority`] signs in memory. A [`DevCa`] keeps one for development and tests in a folder,
//! with `ca.crt`, `ca.key`, and a `<name>.crt` and `<name>.key` for each process.

mod crl;

pub use crl::Serial;

use crate::Role;
use crate::tls::TlsPaths;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use seamlog_wire::mix::Fnv;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use thiserror::Error;
use x509_parser::asn1_rs::Tag;
use x509_parser::prelude::{FromDer, X509Certificate};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const CA_DAYS: u32 = 3650;
/// The number of days for which a new certificate of a process is valid.
pub const LEAF_DAYS: u32 = 825;

/// Why a certificate could not be made.
#[derive(Debug, Error)]
pub enum PkiError {
    #[error("{0} already holds a CA; load it, or delete the folder and all its certificates")]
    Exists(PathBuf),
    #[error("cannot read {0}: {1}; create the CA first")]
    Read(PathBuf, #[source] io::Error),
    #[error("cannot write {0}: {1}; check the folder's owner and free space")]
    Write(PathBuf, #[source] io::Error),
    #[error("{0} is not a usable CA: {1}; delete the folder and create it again")]
    Unusable(PathBuf, String),
    #[error(
        "{0:?} cannot be a certificate's name; use 1 to 63 of a-z, 0-9 and '-', but neither \
         another role's name nor \"localhost\""
    )]
    Name(String),
    #[error("revoked.crl is corrupt: {0}; restore it from a server")]
    Crl(String),
    #[error("the CA has more than a plain common name; make the CRL with the CA's own tools")]
    ForeignName,
    #[error("cannot make a certificate: {0}")]
    Generate(#[from] rcgen::Error),
}

/// A certificate and its private key, both as PEM.
pub struct Issued {
    pub cert: String,
    pub key: String,
}

/// A CA that can sign.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The CA's common name.
    name: String,
}

impl Authority {
    /// Makes a CA for ten years whose name starts with `title`. The caller stores the files.
    pub fn generate(title: &str) -> Result<(Authority, Issued), PkiError> {
        let key = new_key()?;
        // Each CA gets its own name, so that a mix-up is reported as "unknown issuer".
        let tag = Fnv::default().write(key.public_key_raw()).finish() as u32;
        let name = format!("{title} {tag:08x}");
        let params = ca_params(&name)?;
        let own = Issued {
            cert: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
        };
        let issuer = Issuer::new(params, key);
        Ok((Authority { issuer, name }, own))
    }

    /// Loads a CA that `generate` made, or says why it cannot. `certs` may hold other CAs too.
    pub fn from_pem(certs: &str, key: &str) -> Result<Authority, String> {
        let key = KeyPair::from_pem(key).map_err(|error| format!("ca.key: {error}"))?;
        for der in CertificateDer::pem_slice_iter(certs.as_bytes()) {
            let der = der.map_err(|error| format!("ca.crt: {error}"))?;
            let (_, parsed) =
                X509Certificate::from_der(&der).map_err(|error| format!("ca.crt: {error}"))?;
            if parsed.public_key().subject_public_key.data.as_ref() != key.public_key_raw() {
                continue;
            }
            let name = parsed.subject().iter_common_name().next();
            let is_printable = name.is_some_and(|it| it.attr_value().tag() == Tag::PrintableString);
            let name = name.and_then(|name| name.as_str().ok());
            let name = name.ok_or("ca.crt has no common name")?;
            let mut params = ca_params(name).map_err(|error| error.to_string())?;
            // Helm encodes the name so, and what this CA signs must repeat the same bytes.
            if is_printable && let Ok(name) = name.try_into() {
                params
                    .distinguished_name
                    .push(DnType::CommonName, DnValue::PrintableString(name));
            }
            let issuer = Issuer::new(params, key);
            let name = name.to_owned();
            return Ok(Authority { issuer, name });
        }
        Err("ca.key does not belong to ca.crt".to_owned())
    }

    /// Issues a certificate for [`LEAF_DAYS`] that names `name`, the role and the `host`. Fails if
    /// `name` is not a lower-case DNS label, or is `ca`, `localhost` or another role.
    ///
    /// It leaves out a host such as `segd` or `metad-1`, because the holder could pass for that.
    pub fn issue(&self, name: &str, role: Role, host: Option<&str>) -> Result<Issued, PkiError> {
        check_name(name, role)?;
        let mut names = vec![name.to_owned(), role.to_string()];
        names.extend(host.map(str::to_ascii_lowercase).filter(|host| {
            let stem = match host.split_once('-') {
                Some((stem, number)) if number.parse::<u64>().is_ok() => stem,
                _ => host.as_str(),
            };
            Role::named(stem).is_none()
        }));
        self.sign(name, names, SystemTime::now() + DAY * LEAF_DAYS)
    }

    fn sign(&self, name: &str, names: Vec<String>, expiry: SystemTime) -> Result<Issued, PkiError> {
        let key = new_key()?;
        let cert = leaf_params(name, names, expiry)?.signed_by(&key, &self.issuer)?;
        Ok(Issued {
            cert: cert.pem(),
            key: key.serialize_pem(),
        })
    }
}

/// Returns a P-256 key. With rcgen's default, P-384, a handshake takes several times the CPU time.
#[cfg(not(feature = "sim-full"))]
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Returns the simulator's next key, which is the same in every run and no secret. It is an Ed25519
/// key, because ECDSA signatures vary in length: a handshake could then take one more datagram, and
/// a seed would not repeat.
#[cfg(feature = "sim-full")]
fn new_key() -> Result<KeyPair, rcgen::Error> {
    use std::sync::atomic::{AtomicU8, Ordering};
    /// What precedes the 32 bytes of such a key in PKCS #8 (RFC 8410, section 7).
    const PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    static NEXT: AtomicU8 = AtomicU8::new(0);
    KeyPair::try_from([PREFIX, &[NEXT.fetch_add(1, Ordering::Relaxed); 32]].concat())
}

/// A CA whose key and certificates are in the folder `dir`.
pub struct DevCa {
    dir: PathBuf,
    issuer: Authority,
}

impl DevCa {
    /// Creates a CA in `dir`, and the folder if needed. Fails if the folder already holds one.
    pub fn create(dir: impl AsRef<Path>) -> Result<DevCa, PkiError> {
        let dir = dir.as_ref().to_path_buf();
        fs::create_dir_all(&dir).map_err(|error| PkiError::Write(dir.clone(), error))?;
        if dir.join("ca.key").exists() || dir.join("ca.crt").exists() {
            return Err(PkiError::Exists(dir));
        }
        let (issuer, own) = Authority::generate("Seamlog development CA")?;
        write(&dir.join("ca.key"), &own.key, 0o600)?;
        write(&dir.join("ca.crt"), &own.cert, 0o644)?;
        Ok(DevCa { dir, issuer })
    }

    /// Loads the CA that `create` wrote to `dir`.
    pub fn load(dir: impl AsRef<Path>) -> Result<DevCa, PkiError> {
        let dir = dir.as_ref().to_path_buf();
        let key_pem = read(&dir.join("ca.key"))?;
        let cert_pem = read(&dir.join("ca.crt"))?;
        let issuer = Authority::from_pem(&cert_pem, &key_pem)
            .map_err(|detail| PkiError::Unusable(dir.clone(), detail))?;
        Ok(DevCa { dir, issuer })
    }

    /// Loads the CA in `dir`, or creates one if there is none.
    pub fn open(dir: impl AsRef<Path>) -> Result<DevCa, PkiError> {
        if dir.as_ref().join("ca.key").exists() {
            DevCa::load(dir)
        } else {
            DevCa::create(dir)
        }
    }

    /// Returns the path of the CA's certificate.
    pub fn ca_cert(&self) -> PathBuf {
        self.dir.join("ca.crt")
    }

    /// Returns the paths of the three files of process `name`, whether or not they exist.
    pub fn paths(&self, name: &str) -> TlsPaths {
        let file = |ending: &str| self.dir.join(format!("{name}.{ending}"));
        TlsPaths::new(self.ca_cert(), file("crt"), file("key"))
    }

    /// Writes or replaces `<name>.crt` and `<name>.key`, valid for 825 days as server and as
    /// client. The certificate names `name`, the role, `localhost`, `127.0.0.1` and `::1`. Fails if
    /// `name` is not a lower-case DNS label, or is `ca`, `localhost` or another role.
    pub fn issue(&self, name: &str, role: Role) -> Result<TlsPaths, PkiError> {
        self.issue_until(name, role, SystemTime::now() + DAY * LEAF_DAYS)
    }

    /// Like `issue`, for a certificate that expires at `expiry`, which may be in the past.
    pub fn issue_until(
        &self,
        name: &str,
        role: Role,
        expiry: SystemTime,
    ) -> Result<TlsPaths, PkiError> {
        check_name(name, role)?;
        let issued = self.issuer.sign(name, dev_names(name, role), expiry)?;
        let paths = self.paths(name);
        write(&paths.key, &issued.key, 0o600)?;
        write(&paths.cert, &issued.cert, 0o644)?;
        Ok(paths)
    }
}

fn ca_params(name: &str) -> Result<CertificateParams, PkiError> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let now = SystemTime::now();
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * CA_DAYS).into();
    Ok(params)
}

fn dev_names(name: &str, role: Role) -> Vec<String> {
    // Like a certificate of a company's CA, it begins with a host name. A holder that is named
    // after its role gets none, because the host name would replace that name.
    let host = if name == role.as_str() {
        name.to_owned()
    } else {
        format!("{name}.localhost")
    };
    let names = [
        host.as_str(),
        name,
        role.as_str(),
        "localhost",
        "127.0.0.1",
        "::1",
    ];
    Vec::from(names.map(str::to_owned))
}

fn leaf_params(
    name: &str,
    mut names: Vec<String>,
    expiry: SystemTime,
) -> Result<CertificateParams, PkiError> {
    names.dedup();
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    params.use_authority_key_identifier_extension = true;
    // The day of leeway is for peers whose clocks run behind.
    params.not_before = (expiry.min(SystemTime::now()) - DAY).into();
    params.not_after = expiry.into();
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

fn check_name(name: &str, role: Role) -> Result<(), PkiError> {
    let plain = name
        .bytes()
        .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    let edges = !name.starts_with('-') && !name.ends_with('-');
    let other_role = Role::named(name).is_some_and(|named| named != role);
    let reserved = matches!(name, "localhost" | "ca");
    if plain && edges && !other_role && !reserved && (1..=63).contains(&name.len()) {
        Ok(())
    } else {
        Err(PkiError::Name(name.to_owned()))
    }
}

fn read(path: &Path) -> Result<String, PkiError> {
    fs::read_to_string(path).map_err(|error| PkiError::Read(path.to_owned(), error))
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), PkiError> {
    let fill = || -> io::Result<()> {
        let mut file = fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(path)?;
        // An existing file keeps its mode when opened. Set the mode before writing a secret.
        file.set_permissions(fs::Permissions::from_mode(mode))?;
        file.write_all(text.as_bytes())
    };
    fill().map_err(|error| PkiError::Write(path.to_owned(), error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::principal_of;

    #[test]
    fn a_certificate_names_its_host_unless_that_is_the_name_of_a_process() {
        let (ca, _) = Authority::generate("test").unwrap();
        for (host, is_named) in [
            ("m1", true),
            ("metad-1.lan", true),
            ("metad-1", false),
            ("segd", false),
        ] {
            let pem = ca.issue("router-2", Role::Router, Some(host)).unwrap().cert;
            let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
            let holder = crate::identity::principal_of(&der).unwrap();
            assert_eq!(
                (&*holder.name, holder.has_name(host)),
                ("router-2", is_named)
            );
        }
    }

    #[test]
    fn the_keys_of_an_authority_and_its_certificates_are_p256() {
        let (ca, own) = Authority::generate("test").unwrap();
        for issued in [own, ca.issue("segd-1", Role::Segd, None).unwrap()] {
            let key = KeyPair::from_pem(&issued.key).unwrap();
            assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        }
    }

    #[test]
    fn issued_certificates_name_their_holder_and_hide_their_key() {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path()).unwrap();
        for (name, role) in [("segd-3", Role::Segd), ("client", Role::Client)] {
            let issued = ca.issue(name, role).unwrap();
            let cert = CertificateDer::from_pem_file(&issued.cert).unwrap();
            let principal = principal_of(&cert).unwrap();
            assert_eq!((&*principal.name, principal.role), (name, role));
            for key in [issued.key, dir.path().join("ca.key")] {
                assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
            }
        }
    }

    #[test]
    fn invalid_and_misleading_names_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path()).unwrap();
        for name in ["metad", "localhost", "", "a b", "../x", "-a", "Seg"] {
            assert!(
                matches!(ca.issue(name, Role::Segd), Err(PkiError::Name(_))),
                "{name:?} was accepted"
            );
        }
    }

    #[test]
    fn an_authority_is_not_overwritten_and_loads_again() {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path()).unwrap();
        ca.issue("segd-1", Role::Segd).unwrap();
        assert!(matches!(
            DevCa::create(dir.path()),
            Err(PkiError::Exists(_))
        ));
        let again = DevCa::open(dir.path()).unwrap();
        again.issue("router-1", Role::Router).unwrap();
        // Both leaves verify against the one CA certificate on disk.
        for name in ["segd-1", "router-1"] {
            crate::TlsMaterial::load(&again.paths(name)).unwrap();
        }
    }
}
