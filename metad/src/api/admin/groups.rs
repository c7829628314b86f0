//! Serves `EnsureGroup`: creates or alters a consumer group's log for a member of the group, which
//! may do neither itself.

use crate::api::access::Caller;
use crate::api::admin::AdminService;
use crate::api::admin::audit::AuditLine;
use crate::api::status::rejection;
use metad_core::Answer;
use seamlog_group::ensure::change_for;
use seamlog_wire::admin::GroupNeeds;
use tonic::Status;

impl AdminService {
    /// Commits and audits nothing if the log is as the member `needs` it. Fails with
    /// `AlreadyExists` if another member creates the log at the same moment.
    pub async fn ensure_group(&self, caller: &Caller, needs: GroupNeeds) -> Result<(), Status> {
        let change = {
            let guard = self.lock_current().await?;
            change_for(&needs, |name| Some(guard.meta().topic_named(name)?.config))
        };
        let change = change.map_err(|why| rejection(&self.engine, Answer::Failed(why)))?;
        let Some(change) = change else {
            return Ok(());
        };
        let audit = AuditLine::of_change(caller, &change);
        let outcome = self.change(caller, change).await;
        audit.end(outcome.as_ref().err());
        outcome.map(drop)
    }
}
