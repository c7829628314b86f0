//! Collects the mistakes of one settings file, and has the checks that all services share.

use super::position;
use seam_transport::grpc::GrpcConfig;
use seam_transport::meta_client::MetaMember;
use seam_transport::quic::QuicConfig;
use seam_transport::{Role, TlsMaterial, TlsPaths};
use seam_wire::members::MemberAddr;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::Path;
use toml::de::{DeTable, DeValue};

/// The mistakes found so far. A key is a path such as `limits.tails` or `metad.0.addr`.
#[derive(Default)]
pub struct Mistakes {
    /// The file, with empty lines in place of those that are not TOML.
    pub(super) text: String,
    /// The line of each mistake, if it has one, and its description.
    pub(super) found: Vec<(Option<usize>, String)>,
    /// The names before the `=` of the lines that are not TOML.
    pub(super) unparsed: Vec<String>,
    /// The keys whose values were missing or malformed, and have a stand-in.
    pub(super) replaced: Vec<String>,
}

impl Mistakes {
    pub(super) fn new(text: String) -> Self {
        Mistakes {
            text,
            ..Mistakes::default()
        }
    }

    pub(super) fn into_lines(mut self, path: &Path) -> Vec<String> {
        self.found.sort_by_key(|(line, _)| *line);
        let describe = |(line, text)| match line {
            Some(line) => format!("{}:{line}: {text}", path.display()),
            None => format!("{}: {text}", path.display()),
        };
        self.found.into_iter().map(describe).collect()
    }

    /// Returns the line of `key`, or else that of the innermost table around it.
    fn line_of(&self, key: &str) -> Option<usize> {
        let root = DeValue::Table(DeTable::parse(&self.text).ok()?.into_inner());
        let mut value = &root;
        let starts = key.split('.').map_while(|part| {
            let inner = value
                .get(part)
                .or(part.parse().ok().and_then(|at: usize| value.get(at)))?;
            value = inner.get_ref();
            Some(inner.span().start)
        });
        let start = starts.last()?;
        Some(position(&self.text, start).0)
    }

    /// Returns false if the value of `key`, or a part of it, only stands in for a mistake. A check
    /// that compares several keys should then stay silent.
    pub fn is_sound(&self, key: &str) -> bool {
        let overlaps = |other: &String| key.split('.').zip(other.split('.')).all(|(a, b)| a == b);
        !self.replaced.iter().any(overlaps)
    }

    /// Adds a mistake, unless `key` has a stand-in. `text` must name the remedy.
    pub fn add(&mut self, key: &str, text: impl Display) {
        if self.is_sound(key) {
            self.found
                .push((self.line_of(key), format!("{key}: {text}")));
        }
    }

    /// Like [`Mistakes::add`], but only if `holds` is false.
    pub fn require(&mut self, key: &str, holds: bool, text: impl Display) {
        if !holds {
            self.add(key, text);
        }
    }

    /// Requires that `value` lies within `bounds`.
    pub fn within<N: PartialOrd + Display>(
        &mut self,
        key: &str,
        value: N,
        bounds: RangeInclusive<N>,
    ) {
        let (min, max) = bounds.into_inner();
        self.require(
            key,
            value >= min,
            format!("{value} is too small; use at least {min}"),
        );
        self.require(
            key,
            value <= max,
            format!("{value} is too large; use at most {max}"),
        );
    }

    /// Requires a value above 0 that is small enough to compute with.
    pub fn positive(&mut self, key: &str, value: u64) {
        self.within(key, value, 1..=1 << 40);
    }

    /// Requires an address of this machine. The port may be in use.
    pub fn listen(&mut self, key: &str, mut addr: SocketAddr) {
        addr.set_port(0);
        if let Err(why) = std::net::UdpSocket::bind(addr) {
            let ip = addr.ip();
            self.add(
                key,
                format!("cannot bind {ip}: {why}; use an address of this machine"),
            );
        }
    }

    /// Requires a `host:port` that names one machine and one port. Resolves nothing.
    pub fn dialable(&mut self, key: &str, addr: &str) {
        let (host, port) = addr.rsplit_once(':').unwrap_or_default();
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        let member = MemberAddr {
            name: "any".to_owned(),
            addr: addr.to_owned(),
        };
        let holds = member.is_valid()
            && port.parse() != Ok(0u16)
            && !ip.is_ok_and(|ip| ip.is_unspecified() || ip.is_multicast());
        let remedy = "to the host:port at which other machines reach the process";
        self.require(
            key,
            holds,
            format!("nobody can dial {addr:?}; set {key} {remedy}"),
        );
    }

    /// Requires that `data_dir` is a writable folder, or can be created in one.
    pub fn data_dir(&mut self, dir: &Path) {
        let nearest = dir
            .ancestors()
            .find(|dir| dir.exists())
            .unwrap_or(Path::new("."));
        let writable = rustix::fs::access(nearest, rustix::fs::Access::WRITE_OK).is_ok();
        let why = "is not a folder that this user may write; make it one, or choose another";
        self.require(
            "data_dir",
            nearest.is_dir() && writable,
            format!("{} {why}", nearest.display()),
        );
    }

    /// Requires that `[tls]` names a valid certificate for this `name` and `role`.
    pub fn tls(&mut self, paths: &TlsPaths, name: &str, role: Role) {
        let unusable = match TlsMaterial::load(paths).map(|tls| tls.principal()) {
            Ok(principal) => {
                let why =
                    format!("this is {name} by its settings and {principal} by its certificate");
                let agree = *principal.name == *name && principal.role == role;
                return self.require("name", agree, format!("{why}; make them agree"));
            }
            Err(why) => why,
        };
        // `load` reports only the first unreadable file. Try each, so that the user sees them all.
        let before = self.found.len();
        for (key, path) in [
            ("tls.ca", &paths.ca),
            ("tls.cert", &paths.cert),
            ("tls.key", &paths.key),
        ] {
            if let Err(why) = std::fs::File::open(path) {
                let path = path.display();
                self.add(
                    key,
                    format!("cannot read {path}: {why}; issue it, or correct the path"),
                );
            }
        }
        if self.found.len() == before {
            self.add("tls", unusable);
        }
    }

    /// Checks the list `[[metad]]`.
    pub fn metad(&mut self, members: &[MetaMember]) {
        self.require(
            "metad",
            !members.is_empty(),
            "the list is empty; name all members",
        );
        for (index, member) in members.iter().enumerate() {
            self.member(&format!("metad.{index}"), &member.name, &member.addr);
        }
    }

    /// Checks the name and the address in the table `key`, which describes a member of metad.
    pub fn member(&mut self, key: &str, name: &str, addr: &str) {
        let is_name = rustls_pki_types::ServerName::try_from(name).is_ok();
        let why = format!("{name:?} is not a host name; use the name in the member's certificate");
        self.require(&format!("{key}.name"), is_name, why);
        self.dialable(&format!("{key}.addr"), addr);
    }

    /// Checks the table `[quic]`.
    pub fn quic(&mut self, quic: &QuicConfig) {
        for text in quic.mistakes().iter().map(ToString::to_string) {
            let key = text.split(' ').next().unwrap_or_default();
            self.found.push((self.line_of(key), text));
        }
    }

    /// Checks the table `[grpc]`.
    pub fn grpc(&mut self, grpc: &GrpcConfig) {
        const WINDOW: RangeInclusive<u32> = 1..=i32::MAX as u32;
        self.positive("grpc.connect_timeout_ms", grpc.connect_timeout_ms);
        self.positive("grpc.keep_alive_ms", grpc.keep_alive_ms);
        self.positive("grpc.keep_alive_timeout_ms", grpc.keep_alive_timeout_ms);
        self.within("grpc.stream_window_bytes", grpc.stream_window_bytes, WINDOW);
        self.within(
            "grpc.connection_window_bytes",
            grpc.connection_window_bytes,
            WINDOW,
        );
    }
}
