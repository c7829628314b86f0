//! Serves `seam metad`, which lists, adds and removes members.
//!
//! A member is one metad process. The embedded Raft log keeps a list of them; a log in etcd does
//! not.

use crate::api::admin::{AdminService, answer_to};
use crate::api::status::{bad_request, read_failed};
use crate::log::Log;
use metad_log::raft::MembersError;
use seamlog_grpc::AdminMessage;
use seamlog_wire::admin::request::{AddMember, ListMembers, RemoveMember};
use seamlog_wire::members::{MemberAddr, MembersRequest};
use tonic::Status;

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
            // Clients assume that a member which answers is the leader.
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
