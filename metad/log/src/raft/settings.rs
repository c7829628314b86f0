//! The settings of the embedded Raft log.

use crate::LogLimits;
use seamlog_wire::members::MemberAddr;
use std::path::PathBuf;
use std::time::Duration;
use thiserror::Error;

/// One member of the Raft cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMember {
    /// Unique in the cluster. The member with the lowest id bootstraps the cluster.
    pub id: u64,
    /// The name in the member's certificate.
    pub name: String,
    /// The `host:port` at which the local member reaches this one.
    pub addr: String,
}

impl From<&RaftMember> for MemberAddr {
    fn from(member: &RaftMember) -> Self {
        MemberAddr {
            name: member.name.clone(),
            addr: member.addr.clone(),
        }
    }
}

/// Raft's timeouts. Without heartbeats, a follower waits `election_max_ms` for the leader's lease
/// to end, and then a random election timeout. If the leader answers most voters no greetings
/// either, they replace it sooner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTiming {
    /// The interval between heartbeats, and also their timeout. It must exceed the longest round
    /// trip, or an idle leader loses its lease. The default suits round trips of up to 200 ms. At
    /// least 20.
    pub heartbeat_ms: u64,
    /// The lower bound of the random election timeout. Must exceed `heartbeat_ms`.
    pub election_min_ms: u64,
    /// The upper bound of the random election timeout. Must exceed `election_min_ms`. It is also
    /// the length of the leader's lease and the timeout of an append.
    pub election_max_ms: u64,
}

impl RaftTiming {
    /// The pause before a member looks again for other members, or for a leader.
    pub(super) fn retry_pause(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms) / 4
    }

    /// A follower has lost a leader that leaves a greeting unanswered for this long.
    pub(super) fn leader_silence(&self) -> Duration {
        Duration::from_millis(self.election_min_ms + self.heartbeat_ms / 2)
    }
}

impl Default for RaftTiming {
    fn default() -> Self {
        RaftTiming {
            heartbeat_ms: 400,
            election_min_ms: 800,
            election_max_ms: 1600,
        }
    }
}

/// How much log a Raft member keeps on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftStorageLimits {
    /// The most entries to keep although a snapshot covers them. They let a slow member catch up
    /// without the snapshot.
    pub keep_log_entries: u64,
    /// After a snapshot, the entries that it covers are purged until the log fits into this size.
    /// Newer entries always stay.
    pub keep_log_bytes: u64,
    /// The size of one journal file, a multiple of 4096.
    pub journal_file_bytes: u64,
}

impl Default for RaftStorageLimits {
    fn default() -> Self {
        RaftStorageLimits {
            keep_log_entries: 2_000,
            keep_log_bytes: 4 << 20,
            journal_file_bytes: 8 << 20,
        }
    }
}

/// The settings of one member. The default has no members, and is not valid by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftSettings {
    /// This member's id, one of `members`.
    pub id: u64,
    /// The folder for this member's journal and snapshot. It may be emptied, but never restored
    /// from a backup: the member would forget votes.
    pub data_dir: PathBuf,
    /// The members to contact, including this one. They are the voters of a new cluster. After
    /// that, the log says who is a member.
    pub members: Vec<RaftMember>,
    pub timing: RaftTiming,
    pub limits: LogLimits,
    pub storage: RaftStorageLimits,
}

/// Why the settings are invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SettingsError {
    #[error("id {0} is not among the configured members; add it to [[members]]")]
    NotAMember(u64),
    /// The member with this name has the id or the name of an earlier one.
    #[error("member {0} is configured twice; ids and names must be unique")]
    Twice(String),
    #[error("heartbeat_ms < election_min_ms < election_max_ms must hold, but does not in {0:?}")]
    Order(RaftTiming),
    #[error("heartbeat_ms must be at least 20, not {0}")]
    Heartbeat(u64),
}

impl RaftSettings {
    /// Checks the member list and the timeouts.
    ///
    /// # Errors
    /// Returns the first rule that is broken.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if !self.members.iter().any(|member| member.id == self.id) {
            return Err(SettingsError::NotAMember(self.id));
        }
        for (at, member) in self.members.iter().enumerate() {
            let clashes = |other: &RaftMember| other.id == member.id || other.name == member.name;
            if self.members[..at].iter().any(clashes) {
                return Err(SettingsError::Twice(member.name.clone()));
            }
        }
        let timing = self.timing;
        let min_ms = self.timing.election_min_ms;
        if timing.heartbeat_ms < 20 {
            return Err(SettingsError::Heartbeat(timing.heartbeat_ms));
        }
        if timing.heartbeat_ms >= min_ms || min_ms >= timing.election_max_ms {
            return Err(SettingsError::Order(timing));
        }
        Ok(())
    }

    /// Returns this member. Panics unless the settings are valid.
    pub(super) fn own(&self) -> MemberAddr {
        let own = self.members.iter().find(|member| member.id == self.id);
        own.expect("the settings were validated").into()
    }

    /// Returns all members in the settings except this one.
    pub(super) fn others(&self) -> Vec<MemberAddr> {
        let others = self.members.iter().filter(|member| member.id != self.id);
        others.map(MemberAddr::from).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn validate_with(change: fn(&mut RaftSettings)) -> Result<(), SettingsError> {
        let member = |id: u64| RaftMember {
            id,
            name: format!("metad-{id}"),
            addr: format!("127.0.0.1:{}", 7100 + id),
        };
        let mut settings = RaftSettings {
            id: 1,
            members: vec![member(1), member(2)],
            ..RaftSettings::default()
        };
        change(&mut settings);
        settings.validate()
    }

    #[test]
    fn the_defaults_are_valid_and_each_rule_is_checked() {
        assert_eq!(validate_with(|_| ()), Ok(()));
        let stranger = validate_with(|settings| settings.id = 9);
        assert_eq!(stranger, Err(SettingsError::NotAMember(9)));
        let twice = validate_with(|settings| settings.members[1].name = "metad-1".into());
        assert_eq!(twice, Err(SettingsError::Twice("metad-1".into())));
        let too_slow = validate_with(|settings| settings.timing.heartbeat_ms = 900);
        assert_matches!(too_slow, Err(SettingsError::Order(_)));
        let too_fast = validate_with(|settings| settings.timing.heartbeat_ms = 1);
        assert_eq!(too_fast, Err(SettingsError::Heartbeat(1)));
    }
}
