//! Reads a peer's name and role from its verified certificate.
//!
//! The certificate carries both as DNS subject alternative names, such as `segd-3` and `segd`. The
//! common name identifies a client in ACLs. The services trust nothing else about a sender.

use rustls_pki_types::CertificateDer;
use seamlog_wire::access::{Principal, Role};
use std::fmt;
use std::sync::Arc;
use thiserror::Error;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509Name};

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
    #[error("the certificate needs exactly one printable common name; issue it again")]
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
    Ok(Principal {
        name: own[0].into(),
        names: own.into_iter().map(Arc::from).collect(),
        role,
        // A certificate of release 0.1.0 needs no common name.
        user: Principal::user_of_certificate(&holder_name(cert).unwrap_or_default()),
    })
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
pub fn client_of(cert: &CertificateDer<'_>) -> Result<Principal, IdentityError> {
    let name = holder_name(cert).ok_or(IdentityError::Nameless)?;
    Ok(Principal::client(&name))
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
        assert!(matches!(
            principal(&["segd-1", "localhost"]),
            Err(IdentityError::Role { found: 0, .. })
        ));
        assert!(matches!(
            principal(&["segd-1", "segd", "metad"]),
            Err(IdentityError::Role { found: 2, .. })
        ));
        assert_eq!(principal_of_chain(None), Err(IdentityError::NoCertificate));
    }
}
