//! Revokes certificates: a CA adds their serial numbers to its certificate revocation list (CRL).

use super::{Authority, CA_DAYS, DAY, DevCa, PkiError, read, write};
use crate::tls::DEFAULT_CRL;
use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer};
use std::collections::BTreeMap;
use std::time::SystemTime;
use x509_parser::prelude::X509Name;

const END: &str = "-----END X509 CRL-----";

/// The serial number of a certificate that an [`Authority`] has issued.
pub struct Serial {
    number: Vec<u8>,
    /// The encoded name of the issuer.
    issuer: Vec<u8>,
}

impl Authority {
    /// Returns the serial number of the first certificate in `pem`, if this CA has issued it.
    pub fn serial_of(&self, pem: &str) -> Option<Serial> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
        let (_, cert) = x509_parser::parse_x509_certificate(&der).ok()?;
        let is_issued = self.is_named(cert.issuer()) && !cert.is_ca();
        is_issued.then(|| Serial {
            number: cert.raw_serial().to_vec(),
            issuer: cert.issuer().as_raw().to_vec(),
        })
    }

    /// Returns the PEM file `crls`, which may be empty, with `serials` added to this CA's list. The
    /// lists of other CAs stay. The new list does not become outdated before the CA expires.
    pub fn revoke(&self, crls: &str, serials: &[Serial]) -> Result<String, PkiError> {
        let bad = |why: &dyn ToString| PkiError::Crl(why.to_string());
        let mut text = String::new();
        let mut revoked = BTreeMap::new();
        for block in crls.trim().split_inclusive(END) {
            let block = format!("{}\n", block.trim());
            let der = CertificateRevocationListDer::from_pem_slice(block.as_bytes());
            let der = der.map_err(|why| bad(&why))?;
            let (_, crl) = x509_parser::parse_x509_crl(&der).map_err(|why| bad(&why))?;
            if !self.is_named(crl.issuer()) {
                text += &block;
                continue;
            }
            for entry in crl.iter_revoked_certificates() {
                revoked.insert(
                    entry.raw_serial().to_vec(),
                    entry.revocation_date.to_datetime(),
                );
            }
        }
        let now = SystemTime::now();
        for serial in serials {
            revoked.entry(serial.number.clone()).or_insert(now.into());
        }
        let entries = revoked.iter().map(|(serial, time)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: *time,
            reason_code: None,
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: (now + DAY * CA_DAYS).into(),
            crl_number: SerialNumber::from(crate::clock::unix_ms()),
            issuing_distribution_point: None,
            revoked_certs: entries.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.issuer)?;
        // A verifier compares the names byte by byte, and would ignore a list that differs.
        let (_, signed) = x509_parser::parse_x509_crl(list.der()).map_err(|why| bad(&why))?;
        if serials
            .iter()
            .any(|serial| serial.issuer != signed.issuer().as_raw())
        {
            return Err(PkiError::ForeignName);
        }
        text.push_str(&list.pem()?);
        Ok(text)
    }

    fn is_named(&self, name: &X509Name<'_>) -> bool {
        crate::identity::common_name(name) == Some(self.name.as_str())
    }
}

impl DevCa {
    /// Revokes `<name>.crt` in the file that the processes of this folder read by default.
    pub fn revoke(&self, name: &str) -> Result<(), PkiError> {
        let serial = self.issuer.serial_of(&read(&self.paths(name).cert)?);
        let foreign = || PkiError::Unusable(self.dir.clone(), format!("it has not issued {name}"));
        let path = self.dir.join(DEFAULT_CRL);
        let aside = self.dir.join("crl.new");
        let old = if path.exists() {
            read(&path)?
        } else {
            String::new()
        };
        write(
            &aside,
            &self.issuer.revoke(&old, &[serial.ok_or_else(foreign)?])?,
            0o644,
        )?;
        std::fs::rename(aside, &path).map_err(|error| PkiError::Write(path, error))
    }
}
