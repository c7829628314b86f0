//! Serves the admin requests about ACLs, users, quotas and the enforcement mode. metad checks the
//! caller's permission before it calls this code.

use crate::api::admin::{AdminService, answer_to};
use crate::api::status::{bad_request, not_leader, read_failed};
use metad_core::Command;
use metad_log::ProposeError;
use seamlog_grpc::AdminMessage;
use seamlog_wire::admin::request;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::policy::{
    AccessInfo, AccessRequest, AclFilter, InvalidPolicy, MAX_CHANGES, Mode, Policy, PolicyChange,
    PolicyChanged,
};
use std::sync::Arc;
use tonic::Status;

impl AdminService {
    pub async fn serve_access(&self, request: AccessRequest) -> Result<AdminMessage, Status> {
        let access = &self.engine.access;
        Ok(match request {
            AccessRequest::Change(changes) => {
                answer_to::<request::ChangePolicy>(&self.change_policy(changes).await?)
            }
            AccessRequest::ListAcls(filter) => self.list_acls(filter).await?,
            AccessRequest::ListUsers => {
                let policy = self.current_policy().await?;
                answer_to::<request::ListUsers>(&Vec::from_iter(policy.users().keys().cloned()))
            }
            AccessRequest::ListQuotas => {
                let policy = self.current_policy().await?;
                answer_to::<request::ListQuotas>(&Vec::from_iter(policy.quotas().clone()))
            }
            AccessRequest::ListStorageUse => {
                let uses = self
                    .lock_current()
                    .await?
                    .planner()
                    .storage()
                    .uses()
                    .clone();
                answer_to::<request::ListStorageUse>(&Vec::from_iter(uses))
            }
            AccessRequest::Describe => {
                let policy = self.current_policy().await?;
                answer_to::<request::DescribeAccess>(&AccessInfo {
                    mode: policy.mode(),
                    admins: access.config.sorted_admins(),
                    acls: policy.acl_count() as u64,
                    users: policy.users().len() as u64,
                    would_refuse: access.audit.would_refuse(),
                    certificate_names: policy.certificate_names(),
                })
            }
            AccessRequest::Version => {
                let guard = self.lock_current().await?;
                answer_to::<request::PolicyVersion>(&guard.meta().policy_version())
            }
            AccessRequest::Report(report) => {
                if !*self.engine.leads.borrow() {
                    return Err(not_leader(&self.engine));
                }
                for entry in &report.would_refuse {
                    access.audit.remember(entry);
                }
                access.routers.note(report.router, report.version);
                answer_to::<request::ReportAccess>(&())
            }
        })
    }

    /// Returns the newest policy. Drop it soon: until then, a change must copy all ACLs.
    async fn current_policy(&self) -> Result<Arc<Policy>, Status> {
        Ok(Arc::clone(self.lock_current().await?.meta().policy()))
    }

    /// Builds the list outside the engine's lock and off the network threads, because it may be
    /// long. One list at a time bounds the memory.
    async fn list_acls(&self, filter: AclFilter) -> Result<AdminMessage, Status> {
        let turn = self.engine.access.listing.clone().lock_owned().await;
        let policy = self.current_policy().await?;
        let list = seamlog_work::blocking(move || {
            let _turn = turn;
            let acls = policy.acls().filter(|acl| filter.matches(acl));
            answer_to::<request::ListAcls>(&Vec::from_iter(acls))
        });
        list.await
            .map_err(|_| Status::unavailable("this member is stopping"))
    }

    /// Commits `changes`, and waits for the routers to confirm them.
    async fn change_policy(&self, changes: Vec<PolicyChange>) -> Result<PolicyChanged, Status> {
        let engine = &self.engine;
        let invalid = |why: InvalidPolicy| bad_request(engine, why.to_string());
        if changes.len() > MAX_CHANGES {
            return Err(invalid(InvalidPolicy::TooManyChanges));
        }
        let new_in_0_4 = changes.iter().find_map(|change| match change {
            PolicyChange::SetCertificateNames(_) => Some("the names of certificates"),
            PolicyChange::SetQuota { quota, .. } => {
                quota.stored_bytes.and(Some("quotas of stored bytes"))
            }
            _ => None,
        });
        if let Some(what) = new_in_0_4
            && self.lock_current().await?.meta().format_level().number < LEVEL_OF_0_4
        {
            let why = format!("{what} need `seam cluster finish-upgrade` first");
            return Err(bad_request(engine, why));
        }
        let changed = {
            let policy = self.current_policy().await?;
            let names = policy.certificate_names_after(&changes);
            let checked = changes.iter().try_for_each(|it| it.check(names));
            checked.map_err(invalid)?;
            if policy.mode() == Mode::Off {
                let why = "ACLs, users and quotas need `seam cluster finish-upgrade` first";
                return Err(bad_request(engine, why));
            }
            policy.admit(&changes).map_err(invalid)?;
            changes.iter().filter(|it| !policy.holds(it)).count() as u32
        };
        if changed > 0 {
            match engine.commit(Command::ChangePolicy(changes.clone())).await {
                Ok(()) => {}
                Err(ProposeError::TooLarge { .. }) => {
                    return Err(invalid(InvalidPolicy::TooManyChanges));
                }
                Err(ProposeError::Unknown(why)) => {
                    return Err(Status::aborted(format!("the outcome is unknown: {why}")));
                }
                Err(why) => return Err(read_failed(engine, &why)),
            }
        }
        let (version, registered) = {
            let guard = engine.lock();
            let meta = guard.meta();
            // The state has refused the command if another one has come between.
            meta.policy().admit(&changes).map_err(invalid)?;
            let names = meta.routers().iter().map(|router| router.name.clone());
            (meta.policy_version(), Vec::from_iter(names))
        };
        let lagging_routers = engine.access.routers.wait_for(version, &registered).await;
        Ok(PolicyChanged {
            changed,
            lagging_routers,
        })
    }
}
