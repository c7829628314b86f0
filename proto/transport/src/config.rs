//! Loads TOML settings files. Errors name the file, the line and the remedy.

use serde::de::DeserializeOwned;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// The default UDP port of a router.
pub const ROUTER_PORT: u16 = 7000;
/// The default UDP port of a node.
pub const SEGD_PORT: u16 = 7001;
/// The default TCP port of a member of metad.
pub const METAD_PORT: u16 = 7100;

/// Returns the `host:port` at which others dial a socket that is bound to `listen`. `advertise` may
/// be a bare host or IP, which gets the port of `listen`.
pub fn advertised(advertise: Option<&str>, listen: SocketAddr) -> String {
    let port = listen.port();
    match advertise {
        None => listen.to_string(),
        Some(ip) if ip.parse::<Ipv6Addr>().is_ok() => format!("[{ip}]:{port}"),
        Some(host) if host.ends_with(']') || !host.contains(':') => format!("{host}:{port}"),
        Some(addr) => addr.to_owned(),
    }
}

/// A settings file that cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    #[error("cannot read {path}: {source}; check the path given with --config and its permissions")]
    Read { path: PathBuf, source: io::Error },
    /// The text is not valid TOML or does not fit the settings. Line and column count from 1.
    #[error("{path}:{line}:{column}: {detail}; correct this line and start again")]
    Parse {
        path: PathBuf,
        line: usize,
        column: usize,
        detail: String,
    },
}

/// Returns the text of a settings file.
pub fn read(path: &Path) -> Result<String, ConfigError> {
    std::fs::read_to_string(path).map_err(|source| ConfigError::Read {
        path: path.to_path_buf(),
        source,
    })
}

/// Reads the file at `path` as a `T`. `T` should deny unknown fields, so that a misspelt setting is
/// an error.
pub fn load_toml<T: DeserializeOwned>(path: impl AsRef<Path>) -> Result<T, ConfigError> {
    let path = path.as_ref();
    let text = read(path)?;
    toml::from_str(&text).map_err(|error| {
        let (line, column) = position(&text, error.span().map_or(0, |span| span.start));
        ConfigError::Parse {
            path: path.to_path_buf(),
            line,
            column,
            detail: error.message().trim_end().to_owned(),
        }
    })
}

/// Returns the line and the column of a byte, both from 1. The column counts characters.
pub fn position(text: &str, byte: usize) -> (usize, usize) {
    let before = text.get(..byte).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    (
        before.matches('\n').count() + 1,
        before[line_start..].chars().count() + 1,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quic::QuicConfig;

    #[test]
    fn errors_point_at_the_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("segd.toml");
        std::fs::write(&path, "# QUIC\nmax_mtu = 1452\ngso = 7\n").unwrap();
        let error = load_toml::<QuicConfig>(&path).unwrap_err().to_string();
        assert!(error.contains("segd.toml:3:7: "), "{error}");
        std::fs::write(&path, "max_mtu = 1452\nmax_mut = 1\n").unwrap();
        let error = load_toml::<QuicConfig>(&path).unwrap_err().to_string();
        assert!(
            error.contains("segd.toml:2:") && error.contains("max_mut"),
            "{error}"
        );
    }

    #[test]
    fn a_missing_file_is_named() {
        let error = load_toml::<QuicConfig>("no/such/file.toml")
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("no/such/file.toml") && error.contains("--config"),
            "{error}"
        );
    }
}
