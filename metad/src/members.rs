//! Serves `seam metad`, and tells nodes, routers and clients of members that their settings lack.

use crate::admin::AdminService;
use crate::engine::Engine;
use crate::log::Log;
use crate::status::{bad_request, read_failed};
use futures::{Stream, TryStreamExt};
use metad_log::raft::MembersError;
use seam_grpc::{AdminMessage, WatchUpdate};
use seam_wire::members::{MemberAddr, MemberInfo, MembersRequest};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// A watch stream looks for changed members at most this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

const ON_ETCD: &str = "the log is in etcd, where every metad that runs with the cluster's [etcd] \
    settings is a member: start or stop it, and change [[metad]] in the settings of the others";

impl AdminService {
    /// Carries out an operator's request. With the embedded log, only the leader can.
    pub async fn serve_members(&self, request: MembersRequest) -> Result<AdminMessage, Status> {
        let Log::Raft(log) = &self.log else {
            if request != MembersRequest::List {
                return Err(bad_request(&self.engine, ON_ETCD));
            }
            // Clients take a member that answers for the leader.
            self.engine
                .log()
                .barrier()
                .await
                .map_err(|why| read_failed(&self.engine, &why))?;
            return Ok(AdminMessage::pack(&Vec::<MemberInfo>::new()));
        };
        let done = |()| AdminMessage::pack(&());
        let answer = match request {
            MembersRequest::List => log.list_members().await.map(|all| AdminMessage::pack(&all)),
            MembersRequest::Add(member) => log.add_member(member).await.map(done),
            MembersRequest::Remove(name) => log.remove_member(&name).await.map(done),
        };
        answer.map_err(|why| match why {
            MembersError::Log(why) => read_failed(&self.engine, &why),
            MembersError::Invalid(why) => bad_request(&self.engine, why),
            MembersError::Unsafe(why) => Status::failed_precondition(why),
        })
    }

    /// Returns the names in the log, or those in the settings if the log has none.
    pub fn member_names(&self) -> Vec<String> {
        match self.engine.log().members() {
            logged if logged.is_empty() => self.members.clone(),
            logged => logged.into_iter().map(|member| member.name).collect(),
        }
    }
}

/// Formats the members for clients. Returns `None` if the log keeps no list, or if this member
/// knows no leader, because its list may then be outdated.
pub fn list_for_clients(engine: &Engine) -> Option<String> {
    engine.log().leadership().borrow().leader.as_ref()?;
    Some(MemberAddr::format_list(&engine.log().members())).filter(|list| !list.is_empty())
}

/// Adds the members to an update or keep-alive after each change. A router makes no call but its
/// watch, and must know the new members before the last old one is removed.
pub fn announce_changes(
    engine: Arc<Engine>,
    updates: impl Stream<Item = Result<WatchUpdate, Status>>,
) -> impl Stream<Item = Result<WatchUpdate, Status>> {
    let (mut sent, mut next_check) = (String::new(), Instant::now());
    updates.map_ok(move |mut update| {
        if Instant::now() >= next_check {
            next_check = Instant::now() + CHECK_INTERVAL;
            if let Some(list) = list_for_clients(&engine).filter(|list| *list != sent) {
                update.members.clone_from(&list);
                sent = list;
            }
        }
        update
    })
}
