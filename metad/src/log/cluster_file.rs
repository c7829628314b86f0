//! The file `cluster`, with which a member remembers which cluster's log it has followed in etcd.
//!
//! Endpoints and a prefix say nothing about the log behind them. Without the file, a member with
//! wrong settings would join another cluster, or bootstrap a new one.

use crate::process::error::StartError;
use seamlog_journal::{open_shared_dir, whole};
use seamlog_transport::cluster::KnownCluster;
use seamlog_wire::identity::ClusterId;
use std::path::{Path, PathBuf};

const NAME: &str = "cluster";

/// Fails if the data folder `dir` names a cluster, and the log in etcd is not that cluster's.
pub fn check(dir: &Path, in_etcd: Option<ClusterId>) -> Result<(), StartError> {
    let compare = || {
        let stored = whole::read(&*open_shared_dir(dir)?, NAME)?;
        let found = in_etcd.map_or("no cluster".to_owned(), |id| id.to_string());
        if let Some(own) = stored.filter(|own| *own != found.as_bytes()) {
            anyhow::bail!(
                "the file `{NAME}` names {}, and etcd has the log of {found} below this prefix: \
                 check [etcd]; if etcd has lost its data, use `metad --force-new-cluster`; \
                 to use this log anyway, delete the file",
                String::from_utf8_lossy(&own)
            );
        }
        anyhow::Ok(())
    };
    compare().map_err(|why| StartError::Data {
        dir: dir.to_owned(),
        why: why.to_string(),
    })
}

/// Writes the file once the member knows its cluster. Only logs a failure.
pub async fn write(dir: PathBuf, cluster: KnownCluster) {
    let name = cluster.learned().await.to_string();
    let store = move || {
        whole::replace(&*open_shared_dir(&dir)?, NAME, &[name.as_bytes()])?;
        anyhow::Ok(())
    };
    if let Ok(Err(error)) = seamlog_work::blocking(store).await {
        tracing::error!(%error, "cannot write the file `{NAME}`; the next start tries again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_member_refuses_an_empty_prefix_and_that_of_another_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = KnownCluster::default();
        check(dir.path(), None).unwrap();
        cluster.learn(Some(ClusterId(1))).unwrap();
        write(dir.path().to_owned(), cluster).await;
        check(dir.path(), Some(ClusterId(1))).unwrap();
        for other in [None, Some(ClusterId(2))] {
            let why = check(dir.path(), other).unwrap_err().to_string();
            assert!(why.contains(&ClusterId(1).to_string()), "{why}");
        }
    }
}
