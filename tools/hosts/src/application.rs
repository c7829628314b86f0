//! Writes the folder of one application: its credentials, and the settings of its clients.
//!
//! ```text
//! ca.crt                                   the cluster's CAs
//! NAME.crt, NAME.key, client.toml          with a certificate
//! revoked.crl                              with a certificate, if the cluster has that list
//! java.properties, librdkafka.properties   if routers serve Kafka clients
//! NAME.pem                                 the key and the certificate, for the Java client
//! ```

use crate::archive::Files;
use crate::error::{HostsError, Result, require};
use crate::files::{self, SECRET, written};
use crate::folder::{CA_KEY, ISSUED, is_empty};
use crate::settings::set;
use seamlog_transport::{Role, pki::Authority, tls::DEFAULT_CRL};
use serde::Serialize;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use toml::{Table, Value};

/// An application, and the cluster that it shall use.
pub struct Application<'a> {
    pub name: &'a str,
    /// The absolute path of the folder to write.
    pub dir: &'a Path,
    /// The absolute path of the cluster's `ca.crt`.
    pub ca: &'a Path,
    /// The `host:port` of each Kafka listener.
    pub brokers: &'a [String],
}

/// The files of an application, of which none is written yet.
pub struct Credentials {
    dir: PathBuf,
    files: Files,
    /// The path and the text of a copy of the certificate, with which the operator can revoke it.
    copy: Option<(PathBuf, String)>,
}

impl Application<'_> {
    /// Signs a certificate with the `ca.key` that lies beside the CA or one folder above. `routers`
    /// is the list for `client.toml`. The folder must be new, or hold this application's last
    /// certificate. Fails for a name that the cluster uses.
    pub fn with_certificate(&self, routers: &impl Serialize) -> Result<Credentials> {
        let name = self.name;
        let dir = self.dir.display();
        let [cert, key] = ["crt", "key"].map(|end| format!("{name}.{end}"));
        let stem = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        require(
            Role::named(stem).is_none() && !self.ca.with_file_name(&key).exists(),
            format!("the cluster uses the name {name}; choose another one"),
        )?;
        if !self.dir.join(&key).exists() {
            self.require_new_folder()?;
        }
        let home = self.folder_of_ca_key()?;
        let trusted = files::read(self.ca)?;
        let authority = Authority::from_pem(&trusted, &files::read(&home.join(CA_KEY))?);
        let authority = authority.map_err(|why| {
            HostsError::Refused(format!("{}: {why}; restore both files", home.display()))
        })?;
        let issued = authority.issue(name, Role::Client, None)?;

        let (mut tls, mut settings) = (Table::new(), Table::new());
        set(&mut tls, "ca", "ca.crt");
        set(&mut tls, "cert", cert.as_str());
        set(&mut tls, "key", key.as_str());
        set(&mut settings, "tls", tls);
        set(&mut settings, "routers", Value::try_from(routers)?);

        let mut files = Files::new();
        if !self.brokers.is_empty() {
            let java = format!("ssl.keystore.type=PEM\nssl.keystore.location={dir}/{name}.pem");
            let rd = format!("ssl.certificate.location={dir}/{cert}\nssl.key.location={dir}/{key}");
            files.extend(self.kafka_files("SSL", &java, &rd));
            files.insert(format!("{name}.pem"), issued.key.clone() + &issued.cert);
        }
        files.insert("client.toml".to_owned(), toml::to_string(&settings)?);
        files.insert("ca.crt".to_owned(), trusted);
        let revoked = files::read_if_present(&self.ca.with_file_name(DEFAULT_CRL))?;
        files.extend(revoked.map(|list| (DEFAULT_CRL.to_owned(), list)));
        files.extend([(cert, issued.cert.clone()), (key, issued.key)]);
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        Ok(Credentials {
            dir: self.dir.to_owned(),
            files,
            copy: Some((home.join(format!("{ISSUED}/{name}.{now}.crt")), issued.cert)),
        })
    }

    /// Returns the files of Kafka clients that log in with `password`. The folder must be new.
    pub fn with_password(&self, password: &str) -> Result<Credentials> {
        require(
            !self.brokers.is_empty(),
            "--password writes files for Kafka clients, and no router serves them; for the SDK, \
             use `seam user create`",
        )?;
        self.require_new_folder()?;
        let name = self.name;
        let java = format!(
            "sasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
             username=\"{name}\" password=\"{password}\";"
        );
        // Before 2.6.1, librdkafka sends a wrong nonce in SCRAM.
        let rd = format!("sasl.mechanism=PLAIN\nsasl.username={name}\nsasl.password={password}");
        let mut files = self.kafka_files("SASL_SSL", &java, &rd);
        files.insert("ca.crt".to_owned(), files::read(self.ca)?);
        Ok(Credentials {
            dir: self.dir.to_owned(),
            files,
            copy: None,
        })
    }

    /// Completes the lines with which each client logs in. Paths are absolute, because Kafka's
    /// clients look for a relative one in their working directory.
    fn kafka_files(&self, protocol: &str, java: &str, librdkafka: &str) -> Files {
        let brokers = self.brokers.join(",");
        let dir = self.dir.display();
        let both = format!("bootstrap.servers={brokers}\nsecurity.protocol={protocol}");
        let java = format!(
            "{both}\nssl.truststore.type=PEM\nssl.truststore.location={dir}/ca.crt\n{java}\n"
        );
        let librdkafka = format!(
            "{both}\nssl.ca.location={dir}/ca.crt\nssl.endpoint.identification.algorithm=https\n\
             {librdkafka}\n"
        );
        Files::from([
            ("java.properties".to_owned(), java),
            ("librdkafka.properties".to_owned(), librdkafka),
        ])
    }

    fn require_new_folder(&self) -> Result<()> {
        let shown = self.dir.display();
        require(
            !self.dir.exists() || is_empty(self.dir)?,
            format!("{shown} is not empty; name another folder with --out"),
        )
    }

    fn folder_of_ca_key(&self) -> Result<&Path> {
        let mut near = self.ca.ancestors().skip(1).take(2);
        near.find(|dir| dir.join(CA_KEY).exists()).ok_or_else(|| {
            HostsError::Refused(format!(
                "no {CA_KEY} lies beside {}, or one folder above; use admin.toml in the cluster's \
                 folder, or get a certificate from your CA and run `seam acl add`",
                self.ca.display()
            ))
        })
    }
}

impl Credentials {
    /// The path at which the operator keeps a copy of the certificate.
    pub fn kept_copy(&self) -> Option<&Path> {
        self.copy.as_ref().map(|(path, _)| path.as_path())
    }

    /// Creates the folders. Call it before you change the cluster, so that a wrong path fails
    /// first.
    pub fn create_folders(&self) -> Result<()> {
        let kept = self.kept_copy().and_then(Path::parent);
        let mut folders = kept.into_iter().chain([self.dir.as_path()]);
        folders.try_for_each(|dir| written(dir, fs::create_dir_all(dir)))
    }

    /// Writes the files, which only their owner may read. Returns their names.
    pub fn write(&self) -> Result<Vec<&str>> {
        if let Some((path, text)) = &self.copy {
            files::replace(path, text.as_bytes(), SECRET)?;
        }
        for (name, text) in &self.files {
            files::replace(&self.dir.join(name), text.as_bytes(), SECRET)?;
        }
        Ok(self.files.keys().map(String::as_str).collect())
    }
}
