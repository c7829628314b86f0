//! Serves `seam metad`, and tells nodes, routers and clients of members that their settings lack.
//!
//! A member is one metad process. The embedded Raft log keeps a list of them; a log in etcd does
//! not.

use crate::admin::{AdminService, answer_to};
use crate::engine::Engine;
use crate::log::Log;
use crate::status::{bad_request, read_failed};
use futures::{Stream, TryStreamExt};
use metad_log::raft::MembersError;
use seam_grpc::{AdminMessage, WatchUpdate};
use seam_wire::admin::request::{AddMember, ListMembers, RemoveMember};
use seam_wire::members::{MemberAddr, MembersRequest};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// A watch stream looks for changed members at most this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

const ON_ETCD: &str = "the log is in etcd, where every metad that runs with the cluster's [etcd] \
    settings is a member: start or stop it, and change [[metad]] in the settings of the others";

impl AdminService {
    /// Lists, adds or removes members. Fails unless this member leads. Refuses an invalid or
    /// conflicting new member, and a removal that would leave no working majority. With etcd, the
    /// list is empty and all changes are refused.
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
            return Ok(answer_to::<ListMembers>(&Vec::new()));
        };
        let answer = match request {
            MembersRequest::List => log
                .list_members()
                .await
                .map(|all| answer_to::<ListMembers>(&all)),
            MembersRequest::Add(member) => log
                .add_member(member)
                .await
                .map(|()| answer_to::<AddMember>(&())),
            MembersRequest::Remove(name) => log
                .remove_member(&name)
                .await
                .map(|()| answer_to::<RemoveMember>(&())),
        };
        answer.map_err(|why| match why {
            MembersError::Log(why) => read_failed(&self.engine, &why),
            MembersError::Invalid(why) => bad_request(&self.engine, why),
            MembersError::Unsafe(why) => Status::failed_precondition(why),
        })
    }

    /// Returns all members in this member's log, including those without a vote yet,
    /// or those in the settings if the log has none.
    pub fn current_members(&self) -> Vec<MemberAddr> {
        match self.engine.log().members() {
            logged if logged.is_empty() => self.members.clone(),
            logged => logged,
        }
    }
}

/// Formats the members as `name=host:port,name=host:port`. Returns `None` if the log keeps no list,
/// or if this member knows no leader, because its list may then be outdated.
pub fn list_for_clients(engine: &Engine) -> Option<String> {
    engine.log().leadership().borrow().leader.as_ref()?;
    Some(MemberAddr::format_list(&engine.log().members())).filter(|list| !list.is_empty())
}

/// Puts [`list_for_clients`] into a passing update or keep-alive, at first and whenever it differs
/// from the list sent last. Looks at most once in [`CHECK_INTERVAL`], and adds no message itself.
///
/// A router may make no call but its watch, and must know the new members before the last old one
/// is removed.
/// Names the leader in every update.
pub fn announce_changes(
    engine: Arc<Engine>,
    updates: impl Stream<Item = Result<WatchUpdate, Status>>,
) -> impl Stream<Item = Result<WatchUpdate, Status>> {
    let (mut sent, mut next_check) = (String::new(), Instant::now());
    let leadership = engine.log().leadership();
    updates.map_ok(move |mut update| {
        let known = leadership.borrow().clone();
        (update.leader, update.term) = (known.leader.unwrap_or_default(), known.term);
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
