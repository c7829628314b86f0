//! `metad --force-new-cluster`: starts a new lineage of a cluster whose log has lost its majority.
//!
//! The command takes the newest state that this member's folder or any reachable node has, or a
//! backup from the bucket, and writes it as the start of a new log. It then exits, so that no
//! restart can repeat it.
//!
//! A lineage is the cluster's history from one bootstrap on.

mod bucket;
mod if_blank;
mod nodes;

pub use bucket::restore_from_bucket;
pub use if_blank::restore_if_blank;

use crate::log::{claim_folder, dialer, replay};
use crate::process::config::MetadConfig;
use anyhow::{Context, Result, bail, ensure};
use metad_core::{HistoryMismatch, Meta};
use metad_log::raft::StoppedMember;
use seamlog_transport::TlsMaterial;
use seamlog_wire::codec::OLDEST_LEVEL;
use seamlog_wire::identity::Lineage;
use std::path::PathBuf;

/// Where the new lineage takes its state from.
pub enum Source {
    /// The member's folder and the nodes. It needs the address of any node if the member has no log
    /// or uses etcd.
    Nodes(Option<String>),
    /// A file that `segd --fetch-backup` has written. A bootstrap deletes it.
    File(PathBuf),
}

impl Source {
    /// Deletes the backup file after a bootstrap. A second bootstrap from it would not know of the
    /// first, and would use the same offsets.
    fn use_up(&self) {
        let Source::File(path) = self else {
            return;
        };
        match std::fs::remove_file(path) {
            Ok(()) => {
                println!("The fetched file is deleted, because each restore needs a new one.")
            }
            Err(why) => println!(
                "Warning: metad cannot delete {} ({why}). Delete it: a second restore from it \
                 would use the same offsets.",
                path.display()
            ),
        }
    }
}

/// Bootstraps the cluster again and prints what it did.
///
/// Fails and leaves the log as it is if a member still runs with a log, a node has a leader, or
/// etcd has a log. The same holds if the named node does not answer, no state is found, the nodes
/// know another history than this member, or the state's format level is too low.
pub async fn run(config: &MetadConfig, source: Source) -> Result<()> {
    let tls = TlsMaterial::load(&config.tls)?;
    claim_folder(
        &config.data_dir,
        config.etcd.as_ref().map(|etcd| &*etcd.prefix),
    )?;
    if let Some(_etcd) = &config.etcd {
        #[cfg(not(feature = "etcd"))]
        bail!(crate::process::error::StartError::BuiltWithoutEtcd);
        #[cfg(feature = "etcd")]
        {
            let settings = _etcd.settings(config).await?;
            let (_, state) = new_lineage(Meta::default(), &source, &tls).await?;
            metad_etcd::fill_empty_log(&settings, &state).await?;
            source.use_up();
            println!("The cluster is bootstrapped again in etcd. Start all members as usual.");
            return Ok(());
        }
    }
    let member = StoppedMember::open(config.log_settings()).await?;
    if let Some(name) = member.running_member(&dialer(config, &tls)).await {
        bail!("{name} still runs with a log: stop all members first; nothing was changed");
    }
    let (lineage, state) = new_lineage(replay(&member)?, &source, &tls).await?;
    member
        .bootstrap_again(lineage.number.into(), &state)
        .await?;
    source.use_up();
    println!(
        "The cluster is bootstrapped again. Start {} as usual, and the others with empty data \
         folders.",
        config.name
    );
    Ok(())
}

/// Returns a lineage above all that the nodes know, and the snapshot with which it starts.
async fn new_lineage(own: Meta, source: &Source, tls: &TlsMaterial) -> Result<(Lineage, Vec<u8>)> {
    let from_node = match source {
        Source::Nodes(address) => address.clone(),
        Source::File(path) => return bucket::new_lineage(&own, path),
    };
    ensure!(
        from_node.is_some() || own.nodes().next().is_some(),
        "this member has no log that names a node: add --from-node with the address of any node"
    );
    let own_version = own.version();
    let (mut meta, seen) = nodes::newest_state(own, from_node, tls).await?;
    let point = meta
        .history_point()
        .context("this node has no backup: name another one")?;
    crate::engine::releases::check_state(&meta, OLDEST_LEVEL)
        .context("the newest state needs `metad --found-again` of the release that wrote it")?;
    let diverges = |seen| {
        matches!(
            meta.check_history(seen),
            Err(HistoryMismatch::Diverged { .. })
        )
    };
    ensure!(
        point.version > own_version || !seen.iter().any(diverges),
        "the nodes know another history than this member: empty its data folder, and use \
         --from-node; nothing was changed"
    );
    let newest = seen
        .iter()
        .max_by_key(|seen| seen.version)
        .unwrap_or(&point);
    println!(
        "Using version {} of {}; topics: {}.",
        point.version,
        point.cluster,
        meta.topics().count()
    );
    if newest.version > point.version {
        println!(
            "The nodes saw version {}. Later topics and segments stay on their disks as orphans.",
            newest.version
        );
    }
    warn_of_old_policy(&meta);
    let number = newest
        .lineage
        .number
        .max(point.lineage.number)
        .saturating_add(1);
    let lineage = Lineage {
        number,
        tag: rand::random(),
    };
    meta.bootstrap_again(lineage)?;
    if !meta.kept_backups().is_empty() {
        println!("The cluster will only read its bucket until you run `seam bucket adopt`.");
    }
    Ok((lineage, meta.snapshot()))
}

fn warn_of_old_policy(meta: &Meta) {
    println!(
        "Warning: this version has its own ACLs, users and quotas, and the mode `{}`. Whatever \
         was revoked later works again: check `seam acl list` and `seam user list`.",
        meta.policy().mode()
    );
}
