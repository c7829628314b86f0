//! Keeps this release out of a cluster whose format level is too low for it (ADR 79).
//!
//! Every log begins below the oldest level that this release supports. So a low level is a reason
//! to refuse only if the state is up to date.

use super::replay::replay;
use super::survey::ask_status;
use crate::engine::releases::check_state;
use crate::process::config::MetadConfig;
use crate::process::error::StartError;
use metad_log::raft::{Dialer, StoppedMember};
use seamlog_grpc::StatusResponse;
use seamlog_transport::cluster::KnownCluster;
use seamlog_wire::codec::OLDEST_LEVEL;
use seamlog_wire::members::MemberAddr;

/// Decides whether an embedded log may start in a folder whose file `format` names too low a level.
/// It may if another member or the log's own entries show that the level has risen.
pub async fn check_folder(config: &MetadConfig, dial: &Dialer) -> Result<(), StartError> {
    let settings = config.log_settings();
    let unknown = KnownCluster::default();
    let members = settings.members.iter().map(MemberAddr::from);
    let others = Vec::from_iter(members.filter(|member| member.name != config.name));
    let calls = others.iter().map(|it| ask_status(dial, &unknown, it));
    let answers = futures::future::join_all(calls).await;
    if answers.iter().flatten().any(shows_rise) {
        return Ok(());
    }
    let check_own_log = async {
        let member = StoppedMember::open(settings).await?;
        let state = replay(&member);
        member.close().await;
        anyhow::Ok(check_state(&state?, OLDEST_LEVEL)?)
    };
    check_own_log.await.map_err(|why| StartError::Data {
        dir: config.data_dir.clone(),
        why: format!(
            "{why}. If the cluster has reached format level {OLDEST_LEVEL} without this member, \
             start the other members first"
        ),
    })
}

/// Whether `member` shows that the level is high enough. Without a leader it may not have applied
/// the new level yet. Its release then shows whether it has passed these checks itself.
fn shows_rise(member: &StatusResponse) -> bool {
    let own = member.releases.iter().find(|it| it.name == member.name);
    let release = own.and_then(|it| it.release.as_ref());
    member.format_level >= OLDEST_LEVEL || release.is_some_and(|it| it.oldest_level >= OLDEST_LEVEL)
}
