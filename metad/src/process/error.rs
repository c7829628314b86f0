//! The errors that keep a member from starting, or stop it.

use metad_log::raft::StartError as LogError;
use seamlog_transport::TlsError;
use seamlog_transport::grpc::GrpcError;
use seamlog_wire::codec::{OLDEST_LEVEL, RELEASE, UPGRADE_FIRST};
use std::io;
use std::path::PathBuf;
use thiserror::Error;

/// Why a member could not start, or had to stop.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Grpc(#[from] GrpcError),
    /// The embedded Raft log could not start.
    #[error(transparent)]
    Log(#[from] LogError),
    #[cfg(feature = "etcd")]
    #[error(transparent)]
    Etcd(#[from] metad_etcd::StartError),
    #[error("[etcd] needs a metad built with the feature `etcd`; rebuild it, or remove [etcd]")]
    BuiltWithoutEtcd,
    #[error(
        "a new cluster needs an admin: list the common name of a client certificate in each \
         member's metad.toml, such as admins = [\"ops\"] under [access]"
    )]
    NoAdmin,
    #[error(
        "the metadata has format level {0}, and seamlog {RELEASE} needs {OLDEST_LEVEL}: \
         {UPGRADE_FIRST}; the metadata is unchanged"
    )]
    LevelTooLow(u32),
    #[error("the password file {path}: {source}")]
    Password { path: PathBuf, source: io::Error },
    /// The data directory cannot be used, or belongs to another kind of log or another etcd prefix.
    #[error("{dir}: {why}", dir = dir.display())]
    Data { dir: PathBuf, why: String },
    /// The metrics server could not start, or the gRPC address could not be read.
    #[error("{0}")]
    Metrics(io::Error),
    /// While the member was running, its log failed for good or its gRPC server ended.
    #[error("the metadata log has stopped: {0}")]
    Failed(String),
    /// The member was removed, and an operator has added it again. A new process can join.
    #[error("this member was added again, and must start again")]
    AddedAgain,
    /// The member runs on an older copy of its folder. A new process copies the leader's log.
    #[error("this member's log went back, so it must start again")]
    WentBack,
}
