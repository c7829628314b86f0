//! Replaces the `tls` module in the simulator: a process has a principal, but no keys or files.

#[path = "../tls/settings.rs"]
mod settings;

use crate::{Principal, Role};
use rustls_pki_types::CertificateDer;
pub use settings::{ClientCert, DEFAULT_CRL, Distrust, TlsError, TlsPaths, TlsPem};

#[derive(Clone)]
pub struct TlsMaterial(Principal);

impl TlsMaterial {
    /// Takes the path of the certificate, such as `segd-3`, as the process's name and role.
    pub fn load(paths: &TlsPaths) -> Result<TlsMaterial, TlsError> {
        let name: std::sync::Arc<str> = paths.cert.to_string_lossy().into();
        let role = name.split('-').next().and_then(Role::named);
        let role = role.expect("a simulated process is named ROLE-NUMBER");
        let names = [name.clone()].into();
        let user = Principal::user_of_certificate(&name);
        Ok(TlsMaterial(Principal {
            name,
            names,
            role,
            user,
            certificate: None,
        }))
    }

    /// Fails, because a simulated process has no key.
    pub fn parse(_: &TlsPem) -> Result<TlsMaterial, TlsError> {
        Err(rustls::Error::General("the simulator has no TLS".to_owned()).into())
    }

    pub fn load_foreign(paths: &TlsPaths) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::load(paths)
    }

    /// Fails, because a simulated process has no key.
    pub fn tcp_server(
        &self,
        _: ClientCert,
    ) -> Result<std::sync::Arc<rustls::ServerConfig>, TlsError> {
        Err(rustls::Error::General("the simulator has no TLS".to_owned()).into())
    }

    /// Changes nothing, because all simulated processes name their cluster in a greeting.
    pub fn with_greetings(&self) -> TlsMaterial {
        self.clone()
    }

    /// Fails, because each simulated client has a principal.
    pub fn taking_logins(&self) -> Result<TlsMaterial, TlsError> {
        Err(rustls::Error::General("the simulator has no logins".to_owned()).into())
    }

    pub fn logging_in(&self) -> TlsMaterial {
        self.clone()
    }

    pub fn principal(&self) -> Principal {
        self.0.clone()
    }

    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        Vec::new()
    }

    /// Fails, because a simulated peer has no certificate.
    pub fn lease(&self, _: &[CertificateDer<'static>]) -> Result<Lease, Distrust> {
        Err(crate::IdentityError::NoCertificate.into())
    }
}

/// Stands for the time in which a peer's certificate is valid. In the simulator it never ends.
pub struct Lease(pub(crate) Principal);

impl Lease {
    pub fn principal(&self) -> Principal {
        self.0.clone()
    }

    pub async fn ended(&self) -> Distrust {
        std::future::pending().await
    }
}

/// Does nothing, because there are no certificate files to reload.
pub struct CertWatch;

impl CertWatch {
    pub fn start(_: &TlsMaterial, _: &TlsPaths) -> CertWatch {
        CertWatch
    }

    pub fn reloads(&self) -> u64 {
        0
    }

    pub fn failures(&self) -> u64 {
        0
    }

    pub fn renewals(&self) -> u64 {
        0
    }

    pub fn is_crl_outdated(&self) -> bool {
        false
    }

    pub fn seconds_left(&self) -> Option<i64> {
        None
    }
}
