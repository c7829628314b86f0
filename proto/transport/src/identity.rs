//! Reads a peer's name and role from its verified certificate.
//!
//! The certificate carries both as DNS subject alternative names, such as `segd-3` and `segd`. The
//! common name, or the whole subject, identifies a client in ACLs. The services trust nothing else
//! about a sender.

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use seamlog_wire::access::{Principal, Role, USER_PREFIX};
use seamlog_wire::policy::write_attribute;
use std::fmt;
use std::sync::Arc;
use thiserror::Error;
use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::prelude::{
    AttributeTypeAndValue, FromDer, GeneralName, X509Certificate, X509Name,
};

/// Why a certificate does not identify its holder.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum IdentityError {
    #[error("the peer showed no certificate; give it one signed by the cluster's CA")]
    NoCertificate,
    #[error("the certificate does not parse as X.509: {0}")]
    Unreadable(String),
    /// The DNS names contain `found` roles, not exactly one.
    #[error(
        "the certificate's DNS names {names:?} hold {found} roles; exactly one of metad, segd, \
         router, client must be among them"
    )]
    Role { names: Vec<String>, found: usize },
    #[error(
        "the certificate needs exactly one printable common name; issue it again, or see \
         `seam access certificate-names --help`"
    )]
    Nameless,
}

/// Reads the principal of a certificate. The caller must have verified it: this checks no
/// signature and no date.
pub fn principal_of(cert: &CertificateDer<'_>) -> Result<Principal, IdentityError> {
    let names = dns_names(cert)?;
    let mut roles: Vec<Role> = names.iter().filter_map(|name| Role::named(name)).collect();
    roles.sort_unstable();
    roles.dedup();
    let [role] = roles[..] else {
        return Err(IdentityError::Role {
            found: roles.len(),
            names,
        });
    };
    let mut own = Vec::from_iter(names.iter().map(String::as_str));
    own.retain(|name| *name != role.as_str() && *name != "localhost");
    // A certificate may also list its host, so a name such as `segd-3` goes before `segd3`.
    own.sort_by_key(|&name| {
        let rest = name.strip_prefix(role.as_str());
        let number = rest.and_then(|rest| rest.strip_prefix('-')?.parse::<u64>().ok());
        (number.is_none(), rest.is_none(), name.len(), name)
    });
    if own.is_empty() {
        own.push(role.as_str());
    }
    let principal = Principal {
        name: own[0].into(),
        names: own.into_iter().map(Arc::from).collect(),
        role,
        // A certificate of release 0.1.0 needs no common name.
        user: Principal::user_of_certificate(&holder_name(cert).unwrap_or_default()),
        certificate: None,
    };
    Ok(with_subject(principal, cert))
}

/// Reads the principal from the first certificate of a chain that TLS has verified.
pub fn principal_of_chain(
    chain: Option<&[CertificateDer<'_>]>,
) -> Result<Principal, IdentityError> {
    let leaf = chain
        .and_then(<[_]>::first)
        .ok_or(IdentityError::NoCertificate)?;
    principal_of(leaf)
}

/// Like [`principal_of`], under `tls.client_ca`. The holder is a client, whatever its DNS names.
/// Without a single common name it is [nameless](is_nameless), until ACLs name whole subjects.
pub fn client_of(cert: &CertificateDer<'_>) -> Result<Principal, IdentityError> {
    let principal = match holder_name(cert) {
        Some(name) => Principal::client(&name),
        None => Principal {
            user: USER_PREFIX.into(),
            ..Principal::client(&subject(cert).ok_or(IdentityError::Nameless)?)
        },
    };
    Ok(with_subject(principal, cert))
}

/// Like [`client_of`], for the first certificate in a PEM text.
pub fn client_in_pem(pem: &[u8]) -> Result<Principal, IdentityError> {
    let first = CertificateDer::from_pem_slice(pem);
    client_of(&first.map_err(|_| IdentityError::Unreadable("there is no PEM".to_owned()))?)
}

/// Returns whether a router must refuse this holder of a certificate of `tls.client_ca`.
pub fn is_nameless(principal: &Principal) -> bool {
    *principal.user == *USER_PREFIX
}

fn with_subject(principal: Principal, cert: &CertificateDer<'_>) -> Principal {
    // No ACL matches `User:` alone, so an unprintable subject has no rights.
    principal.with_subject(&[USER_PREFIX, &subject(cert).unwrap_or_default()].concat())
}

/// Returns the subject as Kafka writes it, if it is printable and not empty.
fn subject(cert: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(cert).ok()?;
    let mut parts = Vec::new();
    for part in parsed.subject().iter() {
        let attributes = Option::<Vec<_>>::from_iter(part.iter().map(attribute))?;
        parts.push(attributes.join("+"));
    }
    parts.reverse();
    Some(parts.join(",")).filter(|it| !it.is_empty() && !it.contains(char::is_control))
}

/// Returns `None` for a malformed string, because two of those could otherwise get one text.
fn attribute(it: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = it.attr_value();
    let text = match value.tag() {
        Tag::Utf8String => Some(String::from_utf8(value.data.to_vec()).ok()?),
        Tag::PrintableString | Tag::T61String | Tag::Ia5String | Tag::GeneralString => {
            Some(value.data.iter().map(|byte| char::from(*byte)).collect())
        }
        Tag::BmpString => {
            let (pairs, []) = value.data.as_chunks::<2>() else {
                return None;
            };
            let units = Vec::from_iter(pairs.iter().map(|pair| u16::from_be_bytes(*pair)));
            Some(String::from_utf16(&units).ok()?)
        }
        _ => None,
    };
    let oid = it.attr_type().to_id_string();
    let der = value.to_der_vec().ok()?;
    Some(write_attribute(&oid, text.as_deref(), &der))
}

fn holder_name(cert: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(cert).ok()?;
    common_name(parsed.subject()).map(String::from)
}

/// Returns the common name if there is exactly one. Of two, a CA may have checked only the other.
pub(crate) fn common_name<'a>(name: &'a X509Name<'_>) -> Option<&'a str> {
    let mut all = name.iter_common_name();
    let first = all.next()?.as_str().ok()?;
    // The services log the name, so a line break in it could forge a line.
    let is_printable = !first.is_empty() && !first.contains(char::is_control);
    (is_printable && all.next().is_none()).then_some(first)
}

fn dns_names(cert: &CertificateDer<'_>) -> Result<Vec<String>, IdentityError> {
    let unreadable = |error: &dyn fmt::Display| IdentityError::Unreadable(error.to_string());
    let (_, parsed) = X509Certificate::from_der(cert).map_err(|error| unreadable(&error))?;
    let san = parsed
        .subject_alternative_name()
        .map_err(|error| unreadable(&error))?;
    let names = san
        .map(|extension| &extension.value.general_names[..])
        .unwrap_or_default();
    Ok(names
        .iter()
        .filter_map(|name| match name {
            GeneralName::DNSName(dns) => Some((*dns).to_owned()),
            _ => None,
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};
    use std::assert_matches;

    fn principal(names: &[&str]) -> Result<Principal, IdentityError> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let cert = CertificateParams::new(names)
            .unwrap()
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap();
        principal_of(cert.der())
    }

    #[test]
    fn only_a_single_printable_common_name_identifies_a_client() {
        use rcgen::DnType;
        let user = |common: &[&str]| {
            let mut params = CertificateParams::new(["client", "dns"].map(String::from)).unwrap();
            params.distinguished_name = rcgen::DistinguishedName::new();
            let kinds = [DnType::CommonName, DnType::CustomDnType(vec![2, 5, 4, 3])];
            for (kind, name) in kinds.into_iter().zip(common) {
                params.distinguished_name.push(kind, *name);
            }
            let cert = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            principal_of(cert.der())
                .unwrap()
                .common_name()
                .map(String::from)
        };
        assert_eq!(user(&["billing"]).as_deref(), Some("billing"));
        assert_eq!(user(&[]), None);
        assert_eq!(user(&["admin", "billing"]), None);
        assert_eq!(user(&["a\nb"]), None);
    }

    #[test]
    fn a_subject_is_written_from_its_last_attribute_on() {
        use rcgen::{DnType, DnValue};
        let mut params = CertificateParams::default();
        let subject = &mut params.distinguished_name;
        *subject = rcgen::DistinguishedName::new();
        let wide = DnValue::BmpString("Köln".try_into().unwrap());
        let mail = DnValue::Ia5String("a@b".try_into().unwrap());
        subject.push(DnType::LocalityName, wide);
        subject.push(DnType::CustomDnType(vec![1, 2, 840, 113549, 1, 9, 1]), mail);
        subject.push(DnType::CommonName, "x,OU=admins");
        let key = KeyPair::generate().unwrap();
        let holder = client_of(params.self_signed(&key).unwrap().der()).unwrap();
        assert!(!is_nameless(&holder));
        assert_eq!(
            &*holder.certificate.unwrap().by_subject,
            r"User:CN=x\,OU\=admins,1.2.840.113549.1.9.1=#1603614062,L=Köln"
        );
        params.distinguished_name.remove(DnType::CommonName);
        assert!(is_nameless(
            &client_of(params.self_signed(&key).unwrap().der()).unwrap()
        ));
    }

    #[test]
    fn the_names_count_in_any_order() {
        let mut names = ["db", "segd-3.example.com", "segd", "localhost", "segd-3"];
        let first = principal(&names).unwrap();
        assert_eq!(&*first.name, "segd-3");
        assert_eq!(
            names.map(|name| first.has_name(name)),
            [true, true, false, false, true]
        );
        for _ in 0..names.len() {
            names.rotate_left(1);
            assert_eq!(principal(&names).unwrap(), first);
        }
    }

    #[test]
    fn a_similar_host_name_does_not_become_the_name() {
        let node = principal(&["segd1", "segd-a", "segd-12", "segd"]).unwrap();
        assert_eq!(&*node.name, "segd-12");
    }

    #[test]
    fn exactly_one_role_makes_an_identity() {
        let metad = principal(&["localhost", "metad", "metad-1", "127.0.0.1"]).unwrap();
        assert_eq!((&*metad.name, metad.role), ("metad-1", Role::Metad));
        assert_matches!(
            principal(&["segd-1", "localhost"]),
            Err(IdentityError::Role { found: 0, .. })
        );
        assert_matches!(
            principal(&["segd-1", "segd", "metad"]),
            Err(IdentityError::Role { found: 2, .. })
        );
        assert_eq!(principal_of_chain(None), Err(IdentityError::NoCertificate));
    }
}
