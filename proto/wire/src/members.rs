//! The members of metad, as operators and clients see them.

use serde::{Deserialize, Serialize};

/// The most members of one cluster, learners included.
pub const MAX_MEMBERS: usize = 64;

/// Where to find a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberAddr {
    /// The name in the member's certificate. It identifies the member across changes of its disk.
    pub name: String,
    /// The member's gRPC address, as `host:port`.
    pub addr: String,
}

impl MemberAddr {
    /// Returns true if the name and the address are well formed. Resolves nothing.
    pub fn is_valid(&self) -> bool {
        let is_word = |text: &str| {
            let allowed = |c: char| c.is_ascii_alphanumeric() || ".-_:[]%".contains(c);
            (1..=253).contains(&text.len()) && text.chars().all(allowed)
        };
        let (host, port) = self.addr.rsplit_once(':').unwrap_or_default();
        is_word(&self.name) && is_word(host) && port.parse::<u16>().is_ok()
    }

    /// Formats `members` as `name=host:port,name=host:port`.
    pub fn format_list(members: &[MemberAddr]) -> String {
        let pairs = members
            .iter()
            .map(|one| format!("{}={}", one.name, one.addr));
        Vec::from_iter(pairs).join(",")
    }

    /// Parses the result of [`MemberAddr::format_list`]. Returns `None` if the list is empty, too
    /// long or malformed.
    pub fn parse_list(text: &str) -> Option<Vec<MemberAddr>> {
        let parse = |(at, pair): (usize, &str)| {
            let (name, addr) = pair.split_once('=').filter(|_| at < MAX_MEMBERS)?;
            let name = name.to_owned();
            let addr = addr.to_owned();
            Some(MemberAddr { name, addr }).filter(MemberAddr::is_valid)
        };
        text.split(',').enumerate().map(parse).collect()
    }
}

/// A member as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    pub name: String,
    /// The address in the log, as `host:port`.
    pub addr: String,
    pub state: MemberState,
}

/// What a member contributes to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum MemberState {
    Leader,
    /// The member votes and has every committed command.
    Follower,
    /// The member votes and answers, but lacks committed commands.
    Lagging,
    /// The member is new or has a new data folder. It copies the log and does not vote yet.
    Learner,
    /// The member was added, but does not answer and does not vote yet.
    Awaited,
    /// The member has a vote, but its data folder does not answer.
    Silent,
}

impl MemberState {
    /// Returns true for the leader and for a voter that has every committed command.
    pub fn is_healthy(self) -> bool {
        matches!(self, MemberState::Leader | MemberState::Follower)
    }

    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// An operator's request about metad's members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembersRequest {
    /// Asks for all members, sorted by name. The list is empty if the log is in etcd.
    List,
    /// Allows a member to join. Succeeds also if it was added before.
    Add(MemberAddr),
    /// Removes the member with this name. Succeeds also if there is none.
    Remove(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_back_and_a_malformed_one_is_refused() {
        let text = "metad-1=10.0.0.1:7,metad-2=[::1]:7";
        let members = MemberAddr::parse_list(text).expect("valid");
        assert_eq!(MemberAddr::format_list(&members), text);
        let long = ["a=b:1"; MAX_MEMBERS + 1].join(",");
        for bad in ["", "a", "a=b", "a=b:70000", "=b:1", "a=b=c:1", &long] {
            assert_eq!(MemberAddr::parse_list(bad), None, "{bad}");
        }
    }
}
