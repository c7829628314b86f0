//! Which log this member is on: the embedded Raft, or an etcd cluster.

use crate::config::MetadConfig;
use crate::server::StartError;
use metad_log::etcd::{EtcdLog, Settings};
use metad_log::raft::{Admit, Dialer, Member, RaftLog};
use metad_log::{MetaLog, StateMachine};
use seam_journal::{Disk, open_shared_dir, whole};
use seam_transport::TlsMaterial;
use seam_transport::grpc::channel;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tonic::service::Routes;

/// What a member on etcd leaves in its data folder: the prefix of its keys.
const ON_ETCD: &str = "on-etcd";
/// What the embedded log leaves there.
const ON_RAFT: &str = "member";

/// The log of this member.
#[derive(Clone)]
pub enum Log {
    Raft(Arc<RaftLog>),
    External(Arc<dyn MetaLog>),
}

impl Log {
    pub async fn start(
        config: &MetadConfig,
        state: Box<dyn StateMachine>,
        tls: &TlsMaterial,
    ) -> Result<Log, StartError> {
        let settings = config.etcd_settings().await?;
        let data = |why: String| StartError::Data {
            dir: config.data_dir.clone(),
            why,
        };
        check_folder(&config.data_dir, settings.as_ref())
            .map_err(|why| data(why.to_string()))?
            .map_err(data)?;
        if let Some(settings) = settings {
            return Ok(Log::External(EtcdLog::start(settings, state).await?));
        }
        let (tls, grpc) = (tls.clone(), config.grpc.clone());
        let dial: Dialer = Arc::new(move |member: &Member| {
            channel(&member.addr, &member.name, &tls, &grpc)
                .expect("every address was tried at start")
        });
        Ok(Log::Raft(
            RaftLog::start(config.log_settings(), state, dial).await?,
        ))
    }

    pub fn meta(&self) -> Arc<dyn MetaLog> {
        match self {
            Log::Raft(log) => log.clone(),
            Log::External(log) => log.clone(),
        }
    }

    /// What other members call, if they call each other at all.
    pub fn routes(&self, admit: Admit) -> Routes {
        match self {
            Log::Raft(log) => Routes::new(log.service(admit)),
            Log::External(_) => Routes::default(),
        }
    }

    /// Round trips to other members as last measured, in microseconds.
    pub fn round_trips_us(&self) -> Vec<(String, u64)> {
        match self {
            Log::Raft(log) => log.round_trips_us(),
            Log::External(_) => Vec::new(),
        }
    }
}

/// A member that changed its log would begin with an empty state, and a cluster that forgot all its
/// topics would go on. The inner error says which settings do not fit the folder.
fn check_folder(dir: &Path, etcd: Option<&Settings>) -> io::Result<Result<(), String>> {
    let home: Arc<dyn Disk> = open_shared_dir(dir).map_err(io::Error::other)?;
    let prefix = whole::read(&*home, ON_ETCD)?;
    Ok(match (etcd, prefix) {
        (Some(settings), Some(prefix)) if prefix == settings.prefix.as_bytes() => Ok(()),
        (Some(_), Some(prefix)) => Err(format!(
            "this member's log is below {} in etcd; `prefix` under [etcd] must stay as it was",
            String::from_utf8_lossy(&prefix)
        )),
        (Some(_), None) if whole::read(&*home, ON_RAFT)?.is_some() => {
            Err("this is a member of an embedded log; take [etcd] out of its settings, or give it another data_dir"
                .to_owned())
        }
        (Some(settings), None) => {
            whole::replace(&*home, ON_ETCD, &[settings.prefix.as_bytes()])?;
            Ok(())
        }
        (None, Some(_)) => {
            Err("this member's log is in etcd; put [etcd] back into its settings, or give it another data_dir"
                .to_owned())
        }
        (None, None) => Ok(()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use metad_log::etcd::Limits;
    use std::time::Duration;

    #[test]
    fn a_member_does_not_change_its_log() {
        let settings = |prefix: &str| Settings {
            name: "metad-1".to_owned(),
            endpoints: vec!["http://127.0.0.1:2379".to_owned()],
            prefix: prefix.to_owned(),
            tls: None,
            user: None,
            lease: Duration::from_secs(2),
            limits: Limits::default(),
        };
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check_folder(dir.path(), None).unwrap(), Ok(()));
        assert_eq!(
            check_folder(dir.path(), Some(&settings("/a"))).unwrap(),
            Ok(())
        );
        assert_eq!(
            check_folder(dir.path(), Some(&settings("/a"))).unwrap(),
            Ok(())
        );
        assert!(
            check_folder(dir.path(), Some(&settings("/b")))
                .unwrap()
                .is_err_and(|why| why.contains("below /a"))
        );
        assert!(check_folder(dir.path(), None).unwrap().is_err());

        let embedded = tempfile::tempdir().unwrap();
        std::fs::write(embedded.path().join(ON_RAFT), "1\n").unwrap();
        assert_eq!(check_folder(embedded.path(), None).unwrap(), Ok(()));
        assert!(
            check_folder(embedded.path(), Some(&settings("/a")))
                .unwrap()
                .is_err()
        );
    }
}
