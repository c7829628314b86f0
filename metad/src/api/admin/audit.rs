//! Logs each permitted admin request that asks for a change, with its sender and its outcome.
//!
//! [`seamlog_service::audit`] logs the requests that are not permitted.

use crate::api::access::{Caller, Need};
use seamlog_service::audit::shorten;
use seamlog_wire::access::Action;
use seamlog_wire::admin::{AdminChange, AdminRequest};
use seamlog_wire::policy::{AccessRequest, MAX_CHANGES, Operation};
use tonic::Status;

/// A line for each change of a request, with the target `audit`. Dropping this writes them: a
/// caller that hangs up cancels its call, but metad may still commit the change.
pub struct AuditLine {
    caller: Caller,
    changes: Vec<String>,
    /// `None` until the caller has an answer.
    outcome: Option<String>,
}

impl AuditLine {
    /// Starts the lines about `request`, which has this `need`. Returns `None` if it only reads.
    pub fn begin(caller: &Caller, request: &AdminRequest, need: &Need<'_>) -> Option<AuditLine> {
        let only_reads = match need {
            Need::Role(action, _) => *action == Action::DescribeHeads,
            Need::Acls(all) => all.iter().all(|(it, _)| *it == Operation::Describe),
            Need::Operate | Need::ChangePolicy | Need::SetMode => false,
        };
        // These come at intervals. `EnsureGroup` gets a line if it leads to a change.
        let is_routine = matches!(
            request,
            AdminRequest::Access(AccessRequest::Report(_) | AccessRequest::Version)
                | AdminRequest::CheckIn(_)
                | AdminRequest::FindGarbage(_)
                | AdminRequest::EnsureGroup(_)
        );
        if only_reads || is_routine {
            return None;
        }
        let changes = if let AdminRequest::Access(AccessRequest::Change(changes)) = request
            && changes.len() <= MAX_CHANGES
        {
            Vec::from_iter(changes.iter().map(|it| shorten(format_args!("{it:?}"))))
        } else {
            vec![shorten(format_args!("{request:?}"))]
        };
        Some(AuditLine {
            caller: caller.clone(),
            changes,
            outcome: None,
        })
    }

    /// Starts the line about a change that metad has chosen for the caller.
    pub fn of_change(caller: &Caller, change: &AdminChange) -> AuditLine {
        let changes = vec![shorten(format_args!("{change:?}"))];
        AuditLine {
            caller: caller.clone(),
            changes,
            outcome: None,
        }
    }

    /// Writes the lines. `error` is what the caller is told if the request failed.
    pub fn end(mut self, error: Option<&Status>) {
        self.outcome = Some(match error {
            None => "ok".to_owned(),
            Some(error) => shorten(format_args!("{:?}: {}", error.code(), error.message())),
        });
    }
}

impl Drop for AuditLine {
    fn drop(&mut self) {
        let source = self.caller.source();
        let outcome = self.outcome.as_deref();
        for change in &self.changes {
            tracing::info!(
                target: "audit",
                principal = source.principal,
                addr = %self.caller.addr,
                router = source.router,
                request = %change,
                outcome = outcome.unwrap_or("unknown: the call ended before the answer"),
                "a caller asked for a change"
            );
        }
    }
}
