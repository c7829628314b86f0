//! Replaces the CA and all certificates of a running cluster.
//!
//! Every process completes a step before the next begins, so no two peers ever distrust each other:
//! (1) trust both CAs, (2) present certificates of the new CA, (3) trust only the new CA. An
//! interrupted rotation leaves both CAs trusted, and running it again completes it.

use crate::files::{cannot, read, write_atomically};
use crate::{Lab, LabRole, Progress, Service, Topology};
use anyhow::{Context, Result, ensure};
use seamlog_transport::{Role, pki::DevCa};
use std::io::{self, Write};
use std::time::{Duration, Instant};
use std::{fs, net::TcpStream};

/// How long the services may take to load new files.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The wait for clients, which cannot be asked. They check their files once a second and load a
/// version that they have seen twice.
const CLIENT_RELOAD_TIME: Duration = Duration::from_secs(4);

impl Topology {
    /// The name and role in each certificate: one for each service, and one that clients share.
    pub(crate) fn certificate_holders(&self) -> Vec<(String, Role)> {
        let mut holders = vec![(crate::access::CLIENT.to_owned(), Role::Client)];
        for (role, cert_role) in [
            (LabRole::Metad, Role::Metad),
            (LabRole::Segd, Role::Segd),
            (LabRole::Router, Role::Router),
        ] {
            holders.extend(self.of(role).map(|service| (service.name(), cert_role)));
        }
        holders
    }
}

impl Lab {
    /// Moves all services and clients to a new CA without a restart. Takes about 20 seconds.
    pub async fn rotate_certificates(&self, progress: &Progress) -> Result<()> {
        let _lock = self.lock()?;
        let pki = self.pki_dir();
        let holders = self.topology()?.certificate_holders();
        let (staging, trusted) = (pki.join("next"), pki.join("ca.crt"));
        let new_ca = DevCa::open(&staging)?;
        let install = |name: &str| {
            for file in [format!("{name}.key"), format!("{name}.crt")] {
                let target = pki.join(&file);
                fs::rename(staging.join(file), &target).context(cannot("write", &target))?;
            }
            anyhow::Ok(())
        };

        let old = read(&trusted)?;
        let new = read(&new_ca.ca_cert())?;
        if !old.contains(&new) {
            let trust_both = || write_atomically(&trusted, &(old + &new));
            self.step("1 of 3, trust both CAs", progress, trust_both)
                .await?;
        }
        let reissue = || {
            holders.iter().try_for_each(|(name, role)| {
                new_ca.issue(name, *role)?;
                install(name)
            })
        };
        self.step("2 of 3, use certificates of the new CA", progress, reissue)
            .await?;
        self.step("3 of 3, trust only the new CA", progress, || install("ca"))
            .await?;
        fs::remove_dir_all(&staging).context(cannot("remove", &staging))
    }

    /// Changes files and waits until the live services and the clients have reloaded them.
    async fn step(
        &self,
        step: &str,
        progress: &Progress,
        change_files: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let mut pending = Vec::new();
        for process in self.processes()? {
            if process.state()?.is_alive()
                && let Some(service) = process.service
            {
                pending.push((service.tls_reloads()?, service));
            }
        }
        change_files()?;
        let deadline = Instant::now() + RELOAD_TIMEOUT;
        for (before, service) in pending {
            let name = service.name();
            while !service.tls_reloads().is_ok_and(|now| now > before) {
                progress.show(&format!("step {step}: waiting for the services"));
                ensure!(
                    Instant::now() < deadline,
                    "{name} did not finish step {step} within {RELOAD_TIMEOUT:?}: see \
                     `seam dev logs {name}`, then run this command again to continue"
                );
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        progress.show(&format!("step {step}: waiting for clients"));
        tokio::time::sleep(CLIENT_RELOAD_TIME).await;
        Ok(())
    }
}

impl Service {
    /// Fetches the text of the service's `/metrics` page. Blocks the thread.
    pub fn scrape_metrics(&self, timeout: Duration) -> Result<String> {
        let response = TcpStream::connect_timeout(&self.metrics, timeout).and_then(|mut stream| {
            stream.set_read_timeout(Some(timeout))?;
            stream
                .write_all(b"GET /metrics HTTP/1.1\r\nhost: seam\r\nconnection: close\r\n\r\n")?;
            io::read_to_string(stream)
        });
        let failed = || format!("{} serves no metrics at {}", self.name(), self.metrics);
        let response = response.with_context(failed)?;
        let (head, body) = response.split_once("\r\n\r\n").with_context(failed)?;
        ensure!(head.starts_with("HTTP/1.1 200"), "{}: {head}", failed());
        Ok(body.to_owned())
    }

    /// Returns how often the service has loaded new certificate files.
    fn tls_reloads(&self) -> Result<f64> {
        let page = self.scrape_metrics(Duration::from_secs(2))?;
        let line = page.lines().find(|line| line.contains("tls_reloads_total"));
        let value = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
        value.with_context(|| format!("{} has no metric tls_reloads_total", self.name()))
    }
}
