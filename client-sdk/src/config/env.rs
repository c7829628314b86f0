//! Reads a client's settings from environment variables. The `seam` command reads the same ones.

use super::{Certificates, ClientConfig, Login, Peer};
use crate::error::{Error, require};
use seamlog_transport::{TlsPaths, TlsPem};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The file that `seam dev up` writes.
const DEFAULT_FILE: &str = "./.seam/client.toml";
const LOGIN_PREFIX: &str = "SEAM_LOGIN_";

impl ClientConfig {
    /// Reads the settings from the environment, as the `seam` command does.
    ///
    /// | variable | meaning |
    /// | --- | --- |
    /// | `SEAM_CONFIG` | the settings file; by default `./.seam/client.toml` |
    /// | `SEAM_ROUTERS` | in place of a file: `[name=]host:port`, with commas between |
    /// | `SEAM_METAD` | with `SEAM_ROUTERS`, for an admin: each member as `name=host:port` |
    /// | `SEAM_TLS_CA`, `SEAM_TLS_CERT`, `SEAM_TLS_KEY` | with `SEAM_ROUTERS`: the PEM texts |
    /// | `SEAM_TLS_CRL`, `SEAM_TLS_CLIENT_CA` | the optional texts of [`TlsPem`] |
    /// | the last five with the suffix `_FILE` | paths in place of all the texts |
    /// | `SEAM_LOGIN_USER`, `SEAM_LOGIN_TOKEN_FILE`, … | the keys of `[login]`, in capitals |
    /// | `SEAM_ZONE` | the client's zone, also in place of a file's |
    ///
    /// A login replaces a file's, and needs no certificate. An empty variable counts as unset.
    ///
    /// # Errors
    /// Fails if the file does not load, or a variable is missing, malformed or would have no
    /// effect. The error names the variable, and never quotes a PEM text.
    pub fn from_env() -> Result<Self, Error> {
        Variables::of(std::env::vars_os())?.into_config()
    }
}

/// The client's variables that are set and not used yet.
struct Variables(BTreeMap<String, String>);

impl Variables {
    fn of(all: impl Iterator<Item = (OsString, OsString)>) -> Result<Self, Error> {
        let mut ours = BTreeMap::new();
        for (name, value) in all.filter(|(_, value)| !value.is_empty()) {
            let name = name.to_string_lossy().into_owned();
            let plain = ["SEAM_CONFIG", "SEAM_ROUTERS", "SEAM_METAD", "SEAM_ZONE"];
            if plain.contains(&name.as_str())
                || name.starts_with("SEAM_TLS_")
                || name.starts_with(LOGIN_PREFIX)
            {
                let malformed = |_| Error::Setting(format!("{name} is not UTF-8"));
                let value = value.into_string().map_err(malformed)?;
                if let Some(for_text) = name.strip_suffix("_FILE") {
                    let remedy = format!("{name} must be a path; a PEM text belongs in {for_text}");
                    require(!value.contains("-----BEGIN"), remedy)?;
                }
                ours.insert(name, value);
            }
        }
        Ok(Variables(ours))
    }

    fn into_config(mut self) -> Result<ClientConfig, Error> {
        let routers = self.peers("SEAM_ROUTERS", Some(Peer::ANY_ROUTER))?;
        let zone = self.0.remove("SEAM_ZONE");
        let login = self.login()?;
        let mut config = if routers.is_empty() {
            let file = self.0.remove("SEAM_CONFIG");
            self.require_no_more("without SEAM_ROUTERS; set that too, or unset it")?;
            let remedy = format!(
                "there is no {DEFAULT_FILE}: set SEAM_CONFIG or SEAM_ROUTERS, or start a local \
                 cluster with `seam dev up`"
            );
            require(file.is_some() || Path::new(DEFAULT_FILE).exists(), remedy)?;
            ClientConfig::load(file.as_deref().unwrap_or(DEFAULT_FILE))?
        } else {
            let remedy = "SEAM_CONFIG and SEAM_ROUTERS each name a cluster; unset one";
            require(!self.0.contains_key("SEAM_CONFIG"), remedy)?;
            let metad = self.peers("SEAM_METAD", None)?;
            let tls = self.certificates(login.is_some())?;
            self.require_no_more("here; give all certificates as texts, or all as files")?;
            ClientConfig::new(routers, metad, tls)
        };
        config.zone = zone.or(config.zone);
        config.login = login.or(config.login);
        Ok(config)
    }

    fn login(&mut self) -> Result<Option<Login>, Error> {
        let own = self
            .0
            .extract_if(.., |name, _| name.starts_with(LOGIN_PREFIX));
        let keys =
            own.map(|(name, value)| (name[LOGIN_PREFIX.len()..].to_lowercase(), value.into()));
        let table = Some(toml::Table::from_iter(keys)).filter(|it| !it.is_empty());
        let unknown =
            |why: toml::de::Error| Error::Setting(format!("{LOGIN_PREFIX}: {}", why.message()));
        table
            .map(toml::Table::try_into)
            .transpose()
            .map_err(unknown)
    }

    fn peers(&mut self, variable: &str, default_name: Option<&str>) -> Result<Vec<Peer>, Error> {
        let Some(list) = self.0.remove(variable) else {
            return Ok(Vec::new());
        };
        let parse = |entry: &str| {
            let peer = entry.split_once('=').or(default_name.zip(Some(entry)));
            let peer = peer.filter(|(_, addr)| addr.contains(':'));
            let form = default_name.map_or("name=host:port", |_| "host:port or name=host:port");
            let malformed = || Error::Setting(format!("{variable}: write {entry:?} as {form}"));
            peer.map(|(name, addr)| Peer::new(name, addr))
                .ok_or_else(malformed)
        };
        list.split(',').map(str::trim).map(parse).collect()
    }

    /// Separate variables hold texts and paths, so that no error quotes a mangled key as a path.
    fn certificates(&mut self, logs_in: bool) -> Result<Certificates, Error> {
        let is_own =
            |name: &String| name.starts_with("SEAM_TLS_CERT") || name.starts_with("SEAM_TLS_KEY");
        let is_ca_only = logs_in && !self.0.keys().any(is_own);
        let decisive = if is_ca_only { "CA" } else { "KEY" };
        let are_files = self.0.contains_key(&format!("SEAM_TLS_{decisive}_FILE"));
        let suffix = if are_files { "_FILE" } else { "" };
        let mut take = |part| self.0.remove(&format!("SEAM_TLS_{part}{suffix}"));
        let [ca, cert, key] = ["CA", "CERT", "KEY"].map(|part| {
            let unneeded = (is_ca_only && part != "CA").then(String::new);
            take(part).or(unneeded).ok_or_else(|| {
                Error::Setting(format!(
                    "SEAM_TLS_{part}{suffix} is not set; SEAM_ROUTERS needs the PEM texts \
                     SEAM_TLS_CA, SEAM_TLS_CERT and SEAM_TLS_KEY, or all three as paths in \
                     variables with the suffix _FILE; with a login, the CA is enough"
                ))
            })
        });
        let (crl, client_ca) = (take("CRL"), take("CLIENT_CA"));
        if are_files {
            let mut paths = TlsPaths::new(ca?.into(), cert?.into(), key?.into());
            (paths.crl, paths.client_ca) = (crl.map(PathBuf::from), client_ca.map(PathBuf::from));
            return Ok(paths.into());
        }
        let mut pem = TlsPem::new(ca?, cert?, key?);
        (pem.crl, pem.client_ca) = (crl.map(Vec::from), client_ca.map(Vec::from));
        Ok(pem.into())
    }

    fn require_no_more(&self, why: &str) -> Result<(), Error> {
        let unused = |name| Err(Error::Setting(format!("{name} has no effect {why}")));
        self.0.keys().next().map_or(Ok(()), unused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXTS: &str = "SEAM_TLS_CA=ca SEAM_TLS_CERT=cert SEAM_TLS_KEY=secret";

    fn read(line: &str) -> Result<ClientConfig, Error> {
        let pairs = line.split(' ').map(|it| it.split_once('=').unwrap());
        Variables::of(pairs.map(|(name, value)| (name.into(), value.into())))?.into_config()
    }

    #[test]
    fn variables_name_the_servers_and_the_certificates() {
        let servers = "SEAM_ROUTERS=a:1,router-2=b:2 SEAM_METAD=metad-1=c:3 SEAM_ZONE=east";
        let expected = ClientConfig::builder(TlsPem::new("ca", "cert", "secret"))
            .router("a:1")
            .named_router("router-2", "b:2")
            .metad("metad-1", "c:3")
            .zone("east");
        let texts = read(&format!("{servers} {TEXTS} SEAM_CONFIG= SEAM_LOG=info"));
        assert_eq!(texts.unwrap(), expected.build());

        let files = format!("{TEXTS} SEAM_TLS_CRL=crl").replace('=', "_FILE=");
        let mut paths = TlsPaths::new("ca".into(), "cert".into(), "secret".into());
        paths.crl = Some("crl".into());
        assert_eq!(
            read(&format!("{servers} {files}")).unwrap().tls,
            paths.into()
        );
    }

    #[test]
    fn with_a_login_the_ca_is_enough() {
        let login = "SEAM_ROUTERS=a:1 SEAM_LOGIN_USER=ann SEAM_LOGIN_PASSWORD=secret";
        let expected = ClientConfig::builder(TlsPaths::ca_only("ca"))
            .router("a:1")
            .login(Login::password("ann", "secret"));
        let config = read(&format!("{login} SEAM_TLS_CA_FILE=ca"));
        assert_eq!(config.unwrap(), expected.build());
        let error = read("SEAM_LOGIN_PASWORD=hush").unwrap_err().to_string();
        assert!(
            error.contains("pasword") && !error.contains("hush"),
            "{error}"
        );
    }

    #[test]
    fn the_zone_replaces_that_of_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "zone = 'west'\ntls = { ca = 'ca', cert = 'cert', key = 'key' }";
        std::fs::write(&file, text).unwrap();
        let file = format!("SEAM_CONFIG={}", file.path().display());
        assert_eq!(read(&file).unwrap().zone.unwrap(), "west");
        assert_eq!(
            read(&format!("{file} SEAM_ZONE=east"))
                .unwrap()
                .zone
                .unwrap(),
            "east"
        );
    }

    #[test]
    fn an_error_names_the_variable_and_not_the_key() {
        for (line, expected) in [
            (
                "SEAM_ZONE=east".to_owned(),
                "set SEAM_CONFIG or SEAM_ROUTERS",
            ),
            (
                TEXTS.to_owned(),
                "SEAM_TLS_CA has no effect without SEAM_ROUTERS",
            ),
            ("SEAM_ROUTERS=a:1".to_owned(), "SEAM_TLS_CA is not set"),
            (
                "SEAM_TLS_KEY_FILE=-----BEGINsecret".to_owned(),
                "belongs in SEAM_TLS_KEY",
            ),
            (
                format!("SEAM_ROUTERS=a {TEXTS}"),
                "SEAM_ROUTERS: write \"a\" as host:port",
            ),
            (
                format!("SEAM_ROUTERS=a:1 SEAM_METAD=c:3 {TEXTS}"),
                "as name=host:port",
            ),
            (
                format!("SEAM_ROUTERS=a:1 SEAM_CONFIG=file {TEXTS}"),
                "unset one",
            ),
            (
                format!("SEAM_ROUTERS=a:1 SEAM_TLS_CRL_FILE=crl {TEXTS}"),
                "CRL_FILE has no effect",
            ),
        ] {
            let error = read(&line).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
