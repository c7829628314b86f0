//! Asks another member for its status, which needs no leader.

use metad_log::raft::Dialer;
use seamlog_grpc::admin_client::AdminClient;
use seamlog_grpc::{StatusRequest, StatusResponse};
use seamlog_transport::cluster::KnownCluster;
use seamlog_wire::members::MemberAddr;
use std::time::Duration;

/// How long the leader waits for a member's list of processes. It stays below the 2.5 s for which a
/// client waits for the leader.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(1500);

/// Returns the status of `member`, or `None` if it does not answer.
pub async fn ask_status(
    dial: &Dialer,
    cluster: &KnownCluster,
    member: &MemberAddr,
) -> Option<StatusResponse> {
    let mut client = AdminClient::new(dial(member).ok()?);
    let request = cluster.request(StatusRequest {});
    let answer = tokio::time::timeout(SURVEY_TIMEOUT, client.status(request)).await;
    Some(answer.ok()?.ok()?.into_inner())
}
