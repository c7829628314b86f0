//! Decides which HTTP requests the console serves.
//!
//! The check of `Host` stops a site that points its own name at this address. The check of `Origin`
//! stops the scripts of other sites, and a token or a session's key stops everybody else who
//! reaches the port. Neither is a cookie, because a browser sends a host's cookies to all its
//! ports.

use crate::console::{Options, StartError};
use crate::failure::Failure;
use axum::http::header::{AUTHORIZATION, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri};
use std::net::IpAddr;
use std::path::Path;
use subtle::ConstantTimeEq;

pub struct Guard {
    /// The names that a browser may use, in lower case and without ports.
    hosts: Vec<String>,
}

impl Guard {
    /// `url` is the address that the identity provider knows the console by.
    pub fn new(options: &Options, url: Option<&str>) -> Result<Guard, StartError> {
        let mut hosts = Vec::from(["localhost", "127.0.0.1", "[::1]"].map(String::from));
        match options.listen.ip() {
            ip if ip.is_unspecified() => {}
            IpAddr::V4(ip) => hosts.push(ip.to_string()),
            IpAddr::V6(ip) => hosts.push(format!("[{ip}]")),
        }
        for given in &options.allowed_hosts {
            let host = host_of(given).filter(|it| it.len() == given.len() && !it.contains('*'));
            hosts.push(host.ok_or_else(|| StartError::Host(given.clone()))?);
        }
        let named = url.and_then(|it| it.parse::<Uri>().ok()?.host().map(str::to_ascii_lowercase));
        hosts.extend(named);
        Ok(Guard { hosts })
    }

    /// Refuses a request for another host, or from another site. Any port passes, because
    /// containers and tunnels change it.
    pub fn check_site(&self, headers: &HeaderMap) -> Result<(), Failure> {
        let authority = text_of(headers, HOST);
        if !host_of(authority).is_some_and(|host| self.hosts.contains(&host)) {
            let why = "the console does not serve this host name; start it with --allow-host NAME";
            return Err(Failure::new(StatusCode::FORBIDDEN, why));
        }
        let origin = text_of(headers, ORIGIN).split_once("://");
        let is_own = origin.is_some_and(|(_, site)| site.eq_ignore_ascii_case(authority));
        if headers.contains_key(ORIGIN) && !is_own {
            let why = "the request comes from another site; a proxy must keep the Host header";
            return Err(Failure::new(StatusCode::FORBIDDEN, why));
        }
        Ok(())
    }
}

/// The one token of a console without logins.
pub struct SharedToken(pub String);

impl SharedToken {
    /// Reads the token from its file, or generates one.
    pub fn new(file: Option<&Path>) -> Result<SharedToken, StartError> {
        let drawn = || Ok(format!("{:032x}", rand::random::<u128>()));
        file.map_or_else(drawn, read_token).map(SharedToken)
    }

    pub fn check(&self, headers: &HeaderMap) -> Result<(), Failure> {
        if bool::from(bearer(headers).as_bytes().ct_eq(self.0.as_bytes())) {
            return Ok(());
        }
        let why = "the token is missing or wrong; open the address that `seam console` printed";
        Err(Failure::new(StatusCode::UNAUTHORIZED, why))
    }
}

/// Returns the token or the key that a request shows, or an empty text.
pub fn bearer(headers: &HeaderMap) -> &str {
    let given = text_of(headers, AUTHORIZATION).strip_prefix("Bearer ");
    given.unwrap_or_default()
}

/// Returns a header's value; empty if it is missing or not ASCII.
fn text_of(headers: &HeaderMap, name: HeaderName) -> &str {
    let value = headers.get(name);
    value.and_then(|it| it.to_str().ok()).unwrap_or_default()
}

fn host_of(authority: &str) -> Option<String> {
    let parsed: Authority = authority.parse().ok()?;
    (!authority.contains('@')).then(|| parsed.host().to_ascii_lowercase())
}

fn read_token(path: &Path) -> Result<String, StartError> {
    let text = std::fs::read_to_string(path);
    let text = text.map_err(|error| StartError::TokenFile(path.to_owned(), error))?;
    let token = text.trim();
    let fits_url = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    if !(16..=256).contains(&token.len()) || !token.chars().all(fits_url) {
        return Err(StartError::Token(path.to_owned()));
    }
    Ok(token.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowing(host: &str) -> Result<Guard, StartError> {
        let options = Options {
            listen: "0.0.0.0:1".parse().expect("an address"),
            allowed_hosts: vec![host.to_owned()],
            token_file: None,
            read_only: false,
            trace_url: None,
            oidc_file: None,
            tls: None,
        };
        Guard::new(&options, None)
    }

    fn header(name: HeaderName, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().expect("a header value"));
        headers
    }

    #[test]
    fn only_the_consoles_own_site_passes() {
        let guard = allowing("Seam.example").expect("a guard");
        for (host, origin, passes) in [
            ("localhost:7", None, true),
            ("[::1]:7", Some("http://[::1]:7"), true),
            ("seam.example", Some("https://seam.example"), true),
            ("", None, false),
            ("0.0.0.0:1", None, false),
            ("localhost.evil.example", None, false),
            ("evil.example@localhost", None, false),
            ("localhost:7", Some("http://localhost:8"), false),
            ("localhost:7", Some("null"), false),
        ] {
            let mut headers = header(HOST, host);
            if let Some(origin) = origin {
                headers.extend(header(ORIGIN, origin));
            }
            assert_eq!(guard.check_site(&headers).is_ok(), passes, "{headers:?}");
        }
        for wrong in ["*", "seam.example:80", "https://seam.example"] {
            assert!(allowing(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_the_whole_token_passes() {
        let token = SharedToken::new(None).expect("a token");
        let right = format!("Bearer {}", token.0);
        assert!(token.check(&header(AUTHORIZATION, &right)).is_ok());
        for wrong in ["", "Bearer ", &right[..right.len() - 1]] {
            assert!(token.check(&header(AUTHORIZATION, wrong)).is_err());
        }
    }
}
