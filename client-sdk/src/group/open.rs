//! Prepares a group for a new member, so that `build` fails for what would stop the member.

use super::upkeep::LogNeeds;
use crate::{Error, ErrorCode};
use seamlog_group::admin::{GroupAction, GroupAnswer, LogId};
use seamlog_group::member::{Caller, MemberAction, MemberRequest};
use seamlog_wire::WireError;
use std::collections::BTreeSet;

/// The first attempt may only finish a deletion of the group.
const ATTEMPTS: usize = 3;

impl LogNeeds {
    /// Returns the group's log, once a router has shown that it serves members there. The member
    /// also reads the `other_topics`.
    pub async fn open_for_member(self, other_topics: BTreeSet<String>) -> Result<LogId, Error> {
        let what = format!("join group {:?}", self.group);
        let groups = self.client.groups();
        for _ in 0..ATTEMPTS {
            self.ensure().await?;
            let Some(log) = groups.find_log(&self.log()).await? else {
                continue;
            };
            // The watch of a stranger ends at once, and changes nothing.
            let probe = GroupAction::Member(MemberRequest {
                from: Caller::default(),
                action: MemberAction::Watch { generation: 0 },
            });
            let answer = groups.ask(&what, &log, probe).await;
            if answer.map_err(explain_old_router)? == GroupAnswer::Gone {
                continue;
            }
            for topic in &other_topics {
                let needs = LogNeeds::copies(&self.client, &self.group, topic);
                needs.raise().await?;
            }
            return Ok(log);
        }
        let detail = "somebody keeps deleting the group; try again";
        let error = WireError::retry(seamlog_wire::ErrorCode::Unavailable, detail);
        Err(Error::during(what)(error))
    }
}

/// A router of 0.3.0 cannot decode a member's request. This gives its refusal the code and the
/// remedy that a newer router has below format level 5.
fn explain_old_router(mut error: Error) -> Error {
    if let Error::Request { source, .. } = &mut error
        && source.code == ErrorCode::InvalidArgument
        && source.detail.contains("is malformed")
    {
        source.code = ErrorCode::Unavailable;
        source.detail = "the router runs release 0.3.0, which has no such groups; upgrade the \
                         cluster, and run `seam cluster finish-upgrade`"
            .to_owned();
    }
    error
}
