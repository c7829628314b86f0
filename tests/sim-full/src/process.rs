//! The processes of the simulated cluster: their names, addresses, settings and certificates.

use seamlog::{ClientConfig, Peer};
use seamlog_transport::pki::{DevCa, PkiError};
use seamlog_transport::{Role, TlsPaths};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::future::pending;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

const PORT: u16 = 7000;
const METRICS_PORT: u16 = 7001;
/// Small, because simulated disks live in memory, but large enough for every batch of the load.
const JOURNAL_FILE_BYTES: u64 = 1 << 20;

/// Makes segd sync its files and release journal entries many times in a run of a few seconds.
const FREQUENT_SYNCS: &str = "sync_age_ms = 200\nsync_pause_ms = 20\nsync_bytes = 32768\n";

/// Makes the cluster start in the mode `enforce`, with its one client as the admin.
const ACCESS: &str = r#"
[access]
admins = ["client"]
first_rules = ["allow User:CN=client all topic:*", "allow User:CN=client all group:*"]
"#;

/// One process, numbered from 1 within its tier. Each runs on its own simulated host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Process {
    Metad(u8),
    Segd(u8),
    Router(u8),
}

/// The member that a plan may add.
pub const ADDED: Process = Process::Metad(4);

/// The whole cluster at its start.
pub const ALL: [Process; 10] = [
    Process::Metad(1),
    Process::Metad(2),
    Process::Metad(3),
    Process::Segd(1),
    Process::Segd(2),
    Process::Segd(3),
    Process::Segd(4),
    Process::Segd(5),
    Process::Router(1),
    Process::Router(2),
];

/// The address of the host that generates the load.
pub const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 4, 1));

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Process::Metad(id) => write!(f, "metad-{id}"),
            Process::Segd(id) => write!(f, "segd-{id}"),
            Process::Router(id) => write!(f, "router-{id}"),
        }
    }
}

impl Process {
    pub fn ip(self) -> IpAddr {
        let (tier, id) = match self {
            Process::Metad(id) => (1, id),
            Process::Segd(id) => (2, id),
            Process::Router(id) => (3, id),
        };
        Ipv4Addr::new(10, 0, tier, id).into()
    }

    pub fn has_disk(self) -> bool {
        !matches!(self, Process::Router(_))
    }

    fn listen(self) -> SocketAddr {
        (self.ip(), PORT).into()
    }

    /// Returns the path of the process's simulated data directory. No real directory is created.
    pub fn data_dir(self) -> PathBuf {
        Path::new("/simulated").join(self.to_string())
    }

    /// Returns the name and the address under which others dial this process.
    pub fn peer(self) -> Peer {
        Peer {
            name: self.to_string(),
            addr: self.listen().to_string(),
        }
    }

    fn settings(self, pki: &Pki) -> String {
        let name = self.to_string();
        let listen = self.listen();
        let dir = self.data_dir();
        let metrics = SocketAddr::from((self.ip(), METRICS_PORT));
        let common =
            format!("name = {name:?}\nlisten = \"{listen}\"\nmetrics_listen = \"{metrics}\"\n");
        let tls = toml::to_string(&pki.paths(&name)).expect("paths are TOML");
        let metad = |table: &str| -> String {
            let members = ALL
                .iter()
                .filter(|process| matches!(process, Process::Metad(_)))
                .chain((self == ADDED).then_some(&ADDED))
                .zip(1..);
            let entry = |(member, id): (&Process, u8)| {
                let id = if table == "members" {
                    format!("id = {id}\n")
                } else {
                    String::new()
                };
                format!(
                    "[[{table}]]\n{id}name = \"{member}\"\naddr = \"{}\"\n",
                    member.listen()
                )
            };
            members.map(entry).collect()
        };
        match self {
            Process::Metad(id) => format!(
                "id = {id}\ndata_dir = {dir:?}\n{common}[tls]\n{tls}{}{ACCESS}",
                metad("members")
            ),
            Process::Segd(id) => format!(
                "id = {id}\ndata_dir = {dir:?}\nzone = \"rack-{id}\"\n{common}[tls]\n{tls}{}\
                 [limits]\njournal_file_bytes = {JOURNAL_FILE_BYTES}\n{FREQUENT_SYNCS}",
                metad("metad")
            ),
            Process::Router(id) => format!(
                "zone = \"rack-{id}\"\n{common}[tls]\n{tls}{}",
                metad("metad")
            ),
        }
    }

    /// Runs the process until it fails.
    pub async fn run(self, pki: Pki) -> anyhow::Result<()> {
        let settings = self.settings(&pki);
        match self {
            Process::Metad(id) => {
                let member = metad::Metad::start(toml::from_str(&settings)?).await?;
                let outcome = member.run_until(pending()).await;
                if matches!(outcome, Err(metad::StartError::WentBack)) {
                    crate::members::start_again(id).await;
                }
                Ok(outcome?)
            }
            Process::Segd(_) => {
                let mut server = segd::Server::start(toml::from_str(&settings)?).await?;
                Err(server.refused().await.into())
            }
            Process::Router(_) => {
                let _server = router::Server::start(toml::from_str(&settings)?).await?;
                pending().await
            }
        }
    }
}

/// The cluster's certificates and keys, in a real directory.
#[derive(Clone, Debug)]
pub struct Pki {
    dir: PathBuf,
}

impl Pki {
    /// Issues all certificates into `dir`. Call this on the simulating thread, so that they are
    /// valid at the simulated date.
    pub fn create(dir: &Path) -> Result<Pki, PkiError> {
        let ca = DevCa::create(dir)?;
        for process in ALL.into_iter().chain([ADDED]) {
            let role = match process {
                Process::Metad(_) => Role::Metad,
                Process::Segd(_) => Role::Segd,
                Process::Router(_) => Role::Router,
            };
            ca.issue(&process.to_string(), role)?;
        }
        ca.issue("client", Role::Client)?;
        Ok(Pki {
            dir: dir.to_owned(),
        })
    }

    fn paths(&self, name: &str) -> TlsPaths {
        let file = |name: &str| self.dir.join(name);
        TlsPaths::new(
            file("ca.crt"),
            file(&format!("{name}.crt")),
            file(&format!("{name}.key")),
        )
    }

    /// Returns the settings of a client that knows all routers and metad members.
    pub fn client(&self) -> ClientConfig {
        let of = |wanted: fn(&Process) -> bool| {
            ALL.into_iter().filter(wanted).map(Process::peer).collect()
        };
        let routers = of(|process| matches!(process, Process::Router(_)));
        ClientConfig::new(
            routers,
            of(|process| matches!(process, Process::Metad(_))),
            self.paths("client"),
        )
    }
}
