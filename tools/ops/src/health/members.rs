//! Combines what metad's members say about themselves with what their leader says about them.

use seamlog::unstable::{MemberInfo, MemberState};
use serde::Serialize;

/// The result of querying one metad member or router.
#[derive(Debug, Serialize)]
pub struct PeerStatus {
    pub name: String,
    pub addr: String,
    pub state: PeerState,
    /// Why the query failed; `None` if the process answered.
    pub error: Option<String>,
}

/// The state of a metad member or a router. Tables and JSON show the same words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display, strum::IntoStaticStr)]
#[serde(into = "&'static str")]
#[strum(serialize_all = "lowercase")]
pub enum PeerState {
    Leader,
    /// The member follows a leader, which does not find it lagging.
    Follower,
    /// The member votes, but lacks committed commands.
    Lagging,
    /// The leader copies the log to the member, which does not vote yet.
    Learner,
    /// The member says that it has no vote yet.
    Joining,
    /// The member answers, but knows no leader.
    #[strum(serialize = "no leader")]
    NoLeader,
    /// The router accepts connections.
    Answers,
    /// The process does not answer this client, or the member does not answer its leader.
    #[strum(serialize = "no answer")]
    NoAnswer,
}

/// Returns one row for each member that the leader has `listed`, also if the config file lacks it.
/// `asked` has the answers of the members in that file; it is returned as it is if the list is
/// empty. A member is healthy only if both sides say so.
pub fn combine(mut asked: Vec<PeerStatus>, listed: Vec<MemberInfo>) -> Vec<PeerStatus> {
    if listed.is_empty() {
        return asked;
    }
    let row = |MemberInfo { name, addr, state }| {
        let own = asked.extract_if(.., |peer| peer.name == name).next();
        let by_leader = match state {
            MemberState::Silent | MemberState::Awaited => PeerState::NoAnswer,
            MemberState::Leader => PeerState::Leader,
            MemberState::Follower => PeerState::Follower,
            MemberState::Lagging => PeerState::Lagging,
            MemberState::Learner => PeerState::Learner,
        };
        match own {
            Some(own) if state.is_healthy() || own.error.is_some() => own,
            Some(own) if own.state == PeerState::Joining && state != MemberState::Learner => own,
            _ => {
                let error = (by_leader == PeerState::NoAnswer)
                    .then(|| "it does not answer the leader".to_owned());
                PeerStatus {
                    name,
                    addr,
                    state: by_leader,
                    error,
                }
            }
        }
    };
    listed.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_says_who_is_a_member_and_who_is_behind() {
        let asked = [
            ("a", PeerState::Follower),
            ("b", PeerState::Follower),
            ("c", PeerState::Joining),
            ("gone", PeerState::NoAnswer),
        ];
        let asked = asked.map(|(name, state)| PeerStatus {
            name: name.into(),
            addr: String::new(),
            state,
            error: None,
        });
        let listed = [
            ("a", MemberState::Lagging),
            ("b", MemberState::Silent),
            ("c", MemberState::Silent),
            ("new", MemberState::Leader),
        ];
        let listed = listed.map(|(name, state)| MemberInfo {
            name: name.into(),
            addr: String::new(),
            state,
        });
        let states = combine(asked.into(), listed.into())
            .into_iter()
            .map(|row| row.state);
        assert_eq!(
            Vec::from_iter(states),
            [
                PeerState::Lagging,
                PeerState::NoAnswer,
                PeerState::Joining,
                PeerState::Leader
            ]
        );
    }
}
