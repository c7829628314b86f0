//! Starts the metadata log that the settings ask for: the embedded Raft log, or a log in etcd.

pub mod cluster_file;
mod oldest_level;
mod replay;
mod survey;

pub use replay::replay;
pub use survey::ask_status;

use crate::process::config::{EtcdConfig, MetadConfig};
use crate::process::error::StartError;
use metad_log::raft::{Dialer, RaftLog};
use metad_log::{MetaLog, StateMachine};
use seamlog_journal::{open_shared_dir, whole};
use seamlog_service::ready::Readiness;
use seamlog_transport::TlsMaterial;
use seamlog_transport::grpc::channel;
use seamlog_wire::codec::OLDEST_LEVEL;
use std::path::Path;
use std::sync::Arc;
use tonic::service::Routes;

/// The file that marks a data folder as used with etcd. It holds the key prefix.
const ETCD_MARKER: &str = "on-etcd";
/// A file that the embedded log always creates in its data folder.
const RAFT_MARKER: &str = "member";

/// This member's running metadata log.
#[derive(Clone)]
pub enum Log {
    /// The embedded log, whose members call each other.
    Raft(Arc<RaftLog>),
    /// A log that is replicated outside metad, such as in etcd.
    External(Arc<dyn MetaLog>),
}

impl Log {
    /// Starts the configured log, which applies its commands to the empty `state`. Fails if the
    /// data folder was used with the other kind of log or with another etcd prefix. `tls` is used
    /// only between Raft members.
    pub async fn start(
        config: &MetadConfig,
        state: Box<dyn StateMachine>,
        tls: &TlsMaterial,
    ) -> Result<Log, StartError> {
        if let Some(etcd) = &config.etcd {
            return start_etcd(config, etcd, state).await.map(Log::External);
        }
        let dial = dialer(config, tls);
        if claim_folder(&config.data_dir, None)? < OLDEST_LEVEL {
            oldest_level::check_folder(config, &dial).await?;
        }
        let raft = RaftLog::start(config.log_settings(), state, dial).await?;
        Ok(Log::Raft(raft))
    }

    /// Returns the free bytes and the condition of the embedded log's disk, once they are known.
    pub fn disk(&self) -> Option<(u64, seamlog_wire::space::DiskSpace)> {
        match self {
            Log::Raft(log) => log.disk(),
            Log::External(_) => None,
        }
    }

    /// Returns whether the embedded log's disk is full, so that only its reserved space is left.
    pub fn is_disk_full(&self) -> bool {
        self.disk()
            .is_some_and(|(_, disk)| disk.level == seamlog_wire::space::SpaceLevel::Full)
    }

    /// Returns the answer for `/readyz`. An external log has caught up when it has started.
    pub fn readiness(&self) -> Readiness {
        match self {
            Log::Raft(log) => log.readiness(),
            Log::External(log) if log.leadership().borrow().leader.is_some() => Ok(()),
            Log::External(_) => Err("this member knows no leader".to_owned()),
        }
    }

    /// Returns the log through the interface that all kinds of log share.
    pub fn meta(&self) -> Arc<dyn MetaLog> {
        match self {
            Log::Raft(log) => log.clone(),
            Log::External(log) => log.clone(),
        }
    }

    /// Returns the gRPC service that other members call. An external log has none.
    pub fn routes(&self) -> Routes {
        match self {
            Log::Raft(log) => Routes::new(log.service()),
            Log::External(_) => Routes::default(),
        }
    }

    /// Returns each other member's name and last measured round trip. Empty for an external log. A
    /// member that was not reached yet has 0.
    pub fn round_trips_us(&self) -> Vec<(String, u64)> {
        match self {
            Log::Raft(log) => log.round_trips_us(),
            Log::External(_) => Vec::new(),
        }
    }
}

/// Returns the function with which this member connects to the others.
pub fn dialer(config: &MetadConfig, tls: &TlsMaterial) -> Dialer {
    let tls = tls.clone();
    let grpc = config.grpc.clone();
    Arc::new(move |member| channel(&member.addr, &member.name, &tls, &grpc))
}

#[cfg(feature = "etcd")]
async fn start_etcd(
    config: &MetadConfig,
    etcd: &EtcdConfig,
    state: Box<dyn StateMachine>,
) -> Result<Arc<dyn MetaLog>, StartError> {
    let settings = etcd.settings(config).await?;
    claim_folder(&config.data_dir, Some(&etcd.prefix))?;
    Ok(metad_etcd::EtcdLog::start(settings, state).await?)
}

#[cfg(not(feature = "etcd"))]
async fn start_etcd(
    _: &MetadConfig,
    _: &EtcdConfig,
    _: Box<dyn StateMachine>,
) -> Result<Arc<dyn MetaLog>, StartError> {
    Err(StartError::BuiltWithoutEtcd)
}

/// Fails if the data folder was used with another log, and marks a new folder that is used with
/// etcd. A member that changed its log would silently start without any topics. Returns the
/// format level with which the folder is marked.
pub fn claim_folder(dir: &Path, etcd_prefix: Option<&str>) -> Result<u32, StartError> {
    let check = || {
        let home = open_shared_dir(dir)?;
        let level = seamlog_journal::folder::claim(&*home)?;
        match (etcd_prefix, whole::read(&*home, ETCD_MARKER)?) {
            (Some(prefix), Some(stored)) if stored != prefix.as_bytes() => anyhow::bail!(
                "this member's log is below {} in etcd; `prefix` under [etcd] must not change",
                String::from_utf8_lossy(&stored)
            ),
            (Some(_), None) if whole::read(&*home, RAFT_MARKER)?.is_some() => anyhow::bail!(
                "this member has an embedded log; remove [etcd], or use another data_dir"
            ),
            (None, Some(_)) => anyhow::bail!(
                "this member's log is in etcd; restore [etcd], or use another data_dir"
            ),
            (Some(prefix), None) => whole::replace(&*home, ETCD_MARKER, &[prefix.as_bytes()])?,
            (Some(_), Some(_)) | (None, None) => {}
        }
        Ok(level)
    };
    check().map_err(|why| StartError::Data {
        dir: dir.to_owned(),
        why: why.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_does_not_change_its_log() {
        let dir = tempfile::tempdir().unwrap();
        for prefix in [None, Some("/a"), Some("/a")] {
            claim_folder(dir.path(), prefix).unwrap();
        }
        let why = claim_folder(dir.path(), Some("/b")).unwrap_err();
        assert!(why.to_string().contains("below /a"), "{why}");
        assert!(claim_folder(dir.path(), None).is_err());

        let embedded = tempfile::tempdir().unwrap();
        claim_folder(embedded.path(), None).unwrap();
        std::fs::write(embedded.path().join(RAFT_MARKER), "1\n").unwrap();
        claim_folder(embedded.path(), None).unwrap();
        assert!(claim_folder(embedded.path(), Some("/a")).is_err());
    }

    /// Runs only with `--no-default-features`.
    #[cfg(not(feature = "etcd"))]
    #[tokio::test]
    async fn a_build_without_etcd_refuses_the_etcd_table_and_names_the_feature() {
        let dir = tempfile::tempdir().unwrap();
        let ca = seamlog_transport::pki::DevCa::create(dir.path().join("pki")).unwrap();
        ca.issue("metad-1", seamlog_transport::Role::Metad).unwrap();
        let mut config = crate::process::config::tests::with_etcd("");
        config.tls = ca.paths("metad-1");
        config.data_dir = dir.path().join("data");
        config.listen.set_port(0);
        let why = crate::Metad::start(config).await.err().unwrap();
        assert!(why.to_string().contains("feature `etcd`"), "{why}");
        assert!(!dir.path().join("data").join(ETCD_MARKER).exists());
    }
}
