//! The leader's decisions about members. This file does no I/O.
//!
//! An operator says which names are members. The leader gives each name's vote to a data folder
//! that answers under that name, after it has caught up as a learner (invariant H8). A *seat* is a
//! folder's place in the membership, as voter or learner. A member that was just added is a learner
//! whose folder does not exist, so adding and replacing are the same.

use super::types::RaftId;
use seamlog_wire::members::{MemberAddr, MemberInfo, MemberState};
use std::collections::BTreeMap;

/// One data folder that the log names.
#[derive(Clone, Debug)]
pub struct Seat {
    pub id: RaftId,
    pub member: MemberAddr,
    /// False for a learner.
    pub votes: bool,
    /// The folder has just answered the leader.
    pub answers: bool,
    /// The folder has just answered, and has all committed entries.
    pub is_current: bool,
}

/// One change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Adds a folder that gets the log but has no vote.
    AddLearner(RaftId, MemberAddr),
    /// Puts the folder `new` in the place of the learner `old`.
    SwapLearner {
        old: RaftId,
        new: RaftId,
        member: MemberAddr,
    },
    DropLearner(RaftId),
    /// Gives `learner` a vote, and in the same change removes the voter that it `replaces`.
    Promote {
        learner: RaftId,
        replaces: Option<RaftId>,
    },
    /// Removes the voter altogether; it does not stay as a learner.
    DropVoter(RaftId),
    /// Records a new address.
    Move(RaftId, MemberAddr),
    /// Completes a change of the voters that was interrupted halfway.
    Finish,
}

/// All folders that the log names. A name has at most one voter and one learner.
#[derive(Clone, Debug)]
pub struct Roster {
    pub leader: RaftId,
    pub seats: Vec<Seat>,
}

impl Roster {
    fn seat(&self, name: &str, votes: bool) -> Option<&Seat> {
        self.seats
            .iter()
            .find(|seat| seat.member.name == name && seat.votes == votes)
    }

    /// Returns the next change, if any. Drops a learner if the voter of its name answers, or else
    /// promotes it once it is current. Then makes a learner of a newcomer whose name has seats, all
    /// of them silent. `newcomers` are the folders that answer greetings, belong to no other log,
    /// and have no seat.
    pub fn next_step(&self, newcomers: &[(RaftId, MemberAddr)]) -> Option<Step> {
        for learner in self.seats.iter().filter(|seat| !seat.votes) {
            let voter = self.seat(&learner.member.name, true);
            if voter.is_some_and(|voter| voter.answers) {
                return Some(Step::DropLearner(learner.id));
            }
            if learner.is_current {
                let learner = learner.id;
                let replaces = voter.map(|voter| voter.id);
                return Some(Step::Promote { learner, replaces });
            }
        }
        newcomers.iter().cloned().find_map(|(new, member)| {
            match [true, false].map(|votes| self.seat(&member.name, votes)) {
                seats if seats.iter().flatten().any(|seat| seat.answers) => None,
                [_, Some(&Seat { id: old, .. })] => Some(Step::SwapLearner { old, new, member }),
                [Some(_), None] => Some(Step::AddLearner(new, member)),
                [None, None] => None,
            }
        })
    }

    /// Returns the next change that removes member `name`, or `None` if it is gone. Fails with an
    /// explanation if the voters that stay would have no working majority.
    pub fn step_to_remove(&self, name: &str) -> Result<Option<Step>, String> {
        let staying = || {
            self.seats
                .iter()
                .filter(|seat| seat.votes && seat.member.name != name)
        };
        let missing = staying().filter(|seat| !seat.is_current);
        let missing = Vec::from_iter(missing.map(|seat| seat.member.name.as_str()));
        if staying().count() == 0 {
            return Err(format!(
                "{name} is the only member that votes; add another one first"
            ));
        }
        if missing.len() * 2 >= staying().count() {
            return Err(format!(
                "without {name} no majority would be left; first bring back or remove {}",
                missing.join(", ")
            ));
        }
        // The learner goes first, or it would be promoted and bring the name back.
        let learner = self
            .seat(name, false)
            .map(|seat| Step::DropLearner(seat.id));
        Ok(learner.or(self.seat(name, true).map(|seat| Step::DropVoter(seat.id))))
    }

    /// Describes each member, sorted by name.
    pub fn describe(&self) -> Vec<MemberInfo> {
        let mut seats = self.seats.clone();
        // Of two folders with one name, the later one in this order describes the member.
        seats.sort_by_key(|seat| (seat.answers, seat.votes));
        let members = seats.into_iter().map(|seat| {
            let state = match (seat.votes, seat.answers) {
                _ if seat.id == self.leader => MemberState::Leader,
                (true, true) if seat.is_current => MemberState::Follower,
                (true, true) => MemberState::Lagging,
                (true, false) => MemberState::Silent,
                (false, true) => MemberState::Learner,
                (false, false) => MemberState::Awaited,
            };
            let MemberAddr { name, addr } = seat.member;
            (name.clone(), MemberInfo { name, addr, state })
        });
        BTreeMap::from_iter(members).into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn member(name: &str) -> MemberAddr {
        MemberAddr {
            name: name.to_lowercase(),
            addr: String::new(),
        }
    }

    /// Each word is a seat, with ids from 0. A capital votes; `-` is silent and `~` lags.
    fn roster(seats: &str) -> Roster {
        let seats = seats.split(' ').zip(0..).map(|(word, id)| Seat {
            id,
            member: member(&word[..1]),
            votes: word.starts_with(char::is_uppercase),
            answers: !word.ends_with('-'),
            is_current: word.len() == 1,
        });
        Roster {
            leader: 0,
            seats: seats.collect(),
        }
    }

    #[test]
    fn a_new_folder_gets_the_vote_only_of_a_silent_namesake_and_only_when_it_has_caught_up() {
        let step = |seats| roster(seats).next_step(&[(9, member("c"))]);
        assert_eq!(step("A B C-"), Some(Step::AddLearner(9, member("c"))));
        for waits in ["A B", "A B C~", "A B C- c~"] {
            assert_eq!(step(waits), None, "{waits}");
        }
        let promote = |learner, replaces| Some(Step::Promote { learner, replaces });
        assert_eq!(step("A B C- c"), promote(3, Some(2)));
        assert_eq!(step("A B c"), promote(2, None));
        assert_eq!(step("A B C c"), Some(Step::DropLearner(3)));
        assert_matches!(step("A B C- c-"), Some(Step::SwapLearner { old: 3, .. }));
    }

    #[test]
    fn a_removal_must_leave_a_working_majority() {
        let remove = |seats, name| roster(seats).step_to_remove(name);
        assert_eq!(remove("A B C-", "c"), Ok(Some(Step::DropVoter(2))));
        assert_eq!(remove("A B C- c~", "c"), Ok(Some(Step::DropLearner(3))));
        assert_eq!(remove("A B", "c"), Ok(None));
        for refused in ["A B C-", "A B C~", "A B C- c", "B c"] {
            assert!(remove(refused, "b").is_err(), "{refused}");
        }
    }

    #[test]
    fn each_name_is_described_once() {
        let members = roster("A B C~ d D- E- e- f-").describe();
        let states = Vec::from_iter(members.iter().map(|member| member.state.as_str()));
        assert_eq!(
            states.join(" "),
            "leader follower lagging learner silent awaited"
        );
    }
}
