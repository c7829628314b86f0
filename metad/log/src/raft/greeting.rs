//! What members tell each other about themselves, outside of Raft, and what follows from it: who
//! may bootstrap a cluster, and who must stop. This file does no I/O.

use super::member_file::LogName;
use super::types::RaftId;
use seamlog_wire::members::MemberAddr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A member's description of itself. It is both the request and the answer of the call `Greet`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    /// The member's name, with the address in its own settings.
    pub member: MemberAddr,
    /// The random id of the member's data folder.
    pub id: RaftId,
    /// The log to which the folder belongs. `None` if it is blank: it has joined none yet.
    pub log: Option<LogName>,
    /// The latest term that the member knows.
    pub term: u64,
    /// The names of all members, if this member leads and has committed their latest change.
    pub leads: Option<BTreeSet<String>>,
}

impl Greeting {
    /// Returns why this member must stop, if `answer` is from a leader and shows that the cluster
    /// was bootstrapped again or has removed this member. A blank member never stops. The member
    /// must have made this greeting before the other one made its answer.
    pub fn reason_to_stop(&self, answer: &Greeting) -> Option<String> {
        let own = self.log?;
        let other = answer.log?;
        let members = answer.leads.as_ref()?;
        let name = &self.member.name;
        let leader = &answer.member.name;
        if other.lineage > own.lineage {
            return Some(format!(
                "the cluster was bootstrapped again, and {leader} leads it; to let {name} join, \
                 empty its data folder"
            ));
        }
        // A deposed leader does not know the members that were added after its term.
        let is_current = other == own && (1..=answer.term).contains(&self.term);
        (is_current && !members.contains(name)).then(|| removal_notice(name))
    }
}

/// Returns the message with which the member `name` stops after its removal.
pub fn removal_notice(name: &str) -> String {
    format!(
        "{name} was removed from the cluster; `seam metad add` or `seam cluster scale` lets it \
         join again"
    )
}

/// Returns whether `answers` come from a leader of `log` and, with it, from most of its members in
/// its term. Each committed entry is then on one of them. A leader alone proves nothing: it may not
/// know that it was replaced.
pub fn has_led_majority(log: LogName, answers: &[Greeting]) -> bool {
    let of_log = || answers.iter().filter(move |it| it.log == Some(log));
    of_log().any(|leader| {
        leader.leads.as_ref().is_some_and(|members| {
            let following =
                of_log().filter(|it| it.term == leader.term && members.contains(&it.member.name));
            following.count() * 2 > members.len()
        })
    })
}

/// Returns the other voters of a new cluster. `others` are the other members in the settings, and
/// `heard` has the latest greetings from anybody. Fails with the reason if one of `heard` belongs
/// to a log, or one of `others` was not heard.
pub fn cofounders(
    others: &[MemberAddr],
    heard: &[Greeting],
) -> Result<BTreeMap<RaftId, MemberAddr>, String> {
    if let Some(used) = heard.iter().find(|greeting| greeting.log.is_some()) {
        return Err(format!(
            "{} belongs to a cluster, whose leader must take this member in. A new member needs \
             `seam metad add`. If a majority is lost for good, see docs/operating/metad-members.md",
            used.member.name
        ));
    }
    let find = |member: &MemberAddr| {
        let name = &member.name;
        let greeting = heard.iter().find(|greeting| greeting.member.name == *name);
        let silent = || format!("{name} does not answer, and a new cluster needs all [[members]]");
        Ok((greeting.ok_or_else(silent)?.id, member.clone()))
    };
    others.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn greeting(name: &str, log: Option<(RaftId, u64)>, term: u64) -> Greeting {
        let log = log.map(|(founder, lineage)| LogName { founder, lineage });
        let mut greeting = Greeting {
            log,
            term,
            ..Greeting::default()
        };
        greeting.member.name = name.to_owned();
        greeting
    }

    #[test]
    fn blank_members_bootstrap_no_cluster_beside_one_that_they_heard_of() {
        let blank = greeting("b", None, 0);
        let others = [blank.member.clone()];
        assert!(cofounders(&others, std::slice::from_ref(&blank)).is_ok());
        assert!(cofounders(&others, &[]).is_err());
        assert!(cofounders(&others, &[greeting("b", Some((1, 0)), 1)]).is_err());
        let added_later = greeting("c", Some((1, 0)), 1);
        assert!(cofounders(&others, &[blank, added_later]).is_err());
    }

    #[test]
    fn a_leader_proves_the_log_safe_only_together_with_most_members() {
        let own = Some((1, 0));
        let leader = Greeting {
            leads: Some(["a", "b", "corrupt"].map(str::to_owned).into()),
            ..greeting("a", own, 5)
        };
        let log = leader.log.unwrap();
        assert!(!has_led_majority(log, std::slice::from_ref(&leader)));
        for (other, expected) in [
            (greeting("b", own, 5), true),
            (greeting("b", own, 6), false),
            (greeting("b", None, 0), false),
            (greeting("b", Some((2, 0)), 5), false),
            (greeting("removed", own, 5), false),
        ] {
            let answers = [leader.clone(), other];
            assert_eq!(has_led_majority(log, &answers), expected, "{answers:?}");
        }
    }

    #[test]
    fn only_a_current_leader_or_a_later_lineage_stops_a_member() {
        let stops = |log, term, member: &str| {
            let leads = Some([member.to_owned()].into());
            let answer = Greeting {
                leads,
                ..greeting("b", Some(log), term)
            };
            greeting("a", Some((1, 1)), 5)
                .reason_to_stop(&answer)
                .is_some()
        };
        assert!(stops((1, 1), 5, "b") && stops((2, 2), 1, "a"));
        assert!(!stops((1, 1), 5, "a"), "it is a member");
        assert!(!stops((1, 1), 4, "b"), "the leader is deposed");
        assert!(
            !stops((2, 1), 9, "b") && !stops((2, 0), 9, "b"),
            "another log"
        );
    }
}
