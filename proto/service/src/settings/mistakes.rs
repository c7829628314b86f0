//! Collects the mistakes of one settings file, and has the checks that all services share.

use super::{Override, SettingsError, position};
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::meta_client::MetaMember;
use seamlog_transport::quic::QuicConfig;
use seamlog_transport::{Principal, Role, TlsError, TlsMaterial, TlsPaths};
use seamlog_wire::members::MemberAddr;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::Path;
use toml::de::{DeTable, DeValue};

/// Where the user has to correct a mistake.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    File,
    Line(usize),
    Flag,
}

/// The mistakes found so far. A key is a path such as `limits.tails` or `metad.0.addr`.
#[derive(Default)]
pub struct Mistakes {
    /// The file, with empty lines in place of those that are not TOML.
    pub(super) text: String,
    /// The origin of each mistake, and its description.
    pub(super) found: Vec<(Origin, String)>,
    /// The names before the `=` of the lines that are not TOML.
    pub(super) unparsed: Vec<String>,
    /// The keys whose values were missing or malformed, and were replaced so that the check goes
    /// on.
    pub(super) replaced: Vec<String>,
    /// The given keys that only earlier releases have. They are not mistakes, and get a warning.
    pub(super) retired: Vec<&'static str>,
    /// The old names that the user gave, each with its new one. They get a warning too.
    pub(super) renamed: Vec<(&'static str, &'static str)>,
    /// The keys that `--set` gives.
    overridden: Vec<String>,
    /// The result of loading `[tls]`. The default of `name` and the check share it, because the
    /// files may arrive between the two.
    pub(super) certificate: Option<Result<Principal, TlsError>>,
    /// A file of `[tls]` did not exist just before that load.
    pub(super) lacks_tls_file: bool,
    /// How many of the mistakes say that the files of `[tls]` are unreadable or unusable.
    about_tls_files: usize,
}

/// Returns true if the keys are equal, or one lies within the other.
fn overlap(key: &str, other: &str) -> bool {
    key.split('.').zip(other.split('.')).all(|(a, b)| a == b)
}

impl Mistakes {
    pub(super) fn new(text: String, overrides: &[Override]) -> Self {
        Mistakes {
            text,
            overridden: overrides.iter().map(|one| one.key.clone()).collect(),
            ..Mistakes::default()
        }
    }

    /// Warns of each retired or renamed key, and returns `settings` if there are no mistakes.
    /// `path` names the file in both.
    pub(super) fn verdict<T>(
        mut self,
        settings: Option<T>,
        path: &Path,
    ) -> Result<T, SettingsError> {
        self.found.sort_by_key(|(origin, _)| *origin);
        let describe = |(origin, text): (Origin, String)| match origin {
            Origin::File => format!("{}: {text}", path.display()),
            Origin::Line(line) => format!("{}:{line}: {text}", path.display()),
            Origin::Flag => format!("--set {text}"),
        };
        let retired = self
            .retired
            .iter()
            .map(|key| (key, "is retired and has no effect; remove it".to_owned()));
        let renamed = self
            .renamed
            .iter()
            .map(|(old, new)| (old, format!("is now called {new}; rename it")));
        for (key, news) in retired.chain(renamed) {
            let text = format!("{key}: this setting {news}");
            let line = describe((self.origin_of(key), text));
            seamlog_transport::telemetry::log_early(|| tracing::warn!("{line}"))?;
        }
        let lines = Vec::from_iter(self.found.into_iter().map(describe));
        settings
            .filter(|_| lines.is_empty())
            .ok_or(SettingsError::Mistakes(lines))
    }

    /// Returns the first mistake, if new certificate files could correct them all.
    pub(super) fn only_about_tls_files(&self) -> Option<String> {
        let (_, first) = self.found.first()?;
        (self.about_tls_files == self.found.len()).then(|| first.clone())
    }

    pub(super) fn is_overridden(&self, key: &str) -> bool {
        self.overridden.iter().any(|other| overlap(key, other))
    }

    fn origin_of(&self, key: &str) -> Origin {
        if self.is_overridden(key) {
            return Origin::Flag;
        }
        self.line_of(key).map_or(Origin::File, Origin::Line)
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
        !self.replaced.iter().any(|other| overlap(key, other))
    }

    /// Adds a mistake, unless `key` has a stand-in. `text` must name the remedy.
    pub fn add(&mut self, key: &str, text: impl Display) {
        if self.is_sound(key) {
            self.found
                .push((self.origin_of(key), format!("{key}: {text}")));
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
        let load = || TlsMaterial::load(paths).map(|tls| tls.principal());
        let unusable = match self.certificate.take().unwrap_or_else(load) {
            Ok(principal) if principal.role != role => {
                let remedy = format!("use one with the role {}", role.as_str());
                return self.add("tls.cert", format!("it belongs to {principal}; {remedy}"));
            }
            Ok(principal) => {
                let why =
                    format!("this is {name} by its settings and {principal} by its certificate");
                let agree = principal.has_name(name);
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
        self.about_tls_files = self.found.len() - before;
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
            self.found.push((self.origin_of(key), text));
        }
    }

    /// Checks the table `[grpc]`.
    pub fn grpc(&mut self, grpc: &GrpcConfig) {
        self.positive("grpc.connect_timeout_ms", grpc.connect_timeout_ms);
        self.positive("grpc.keep_alive_ms", grpc.keep_alive_ms);
    }
}
