//! The kinds of faults, and their names on the command line.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::fmt;

/// One way to break a cluster. "The primary" is that of the loaded topic's head.
///
/// The order matters: process faults come first, then those of links, disks, machines, the bucket.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    #[default]
    KillPrimary,
    KillFollower,
    /// Kills the primary of a candidate that has just become ready.
    KillReadySuccessor,
    /// Kills the new primary right after a roll.
    KillBegunSuccessor,
    /// Kills the primary, and then the recovery agent as soon as metad appoints it.
    KillAgent,
    KillMetadLeader,
    /// Kills and restarts each router in turn.
    KillRouter,
    /// Kills every process at once, and starts the cluster again.
    KillAll,
    /// Freezes the primary and resumes it later, when it may have been replaced.
    PausePrimary,
    /// Kills metad's leader, the primary and, if there are several routers, one of them.
    KillHost,
    /// Freezes the processes that `KillHost` kills.
    PauseHost,
    /// Replaces the CA and all certificates.
    RotateCerts,
    /// Drops all packets to and from the primary.
    CutPrimary,
    /// Drops all packets to the primary.
    DeafPrimary,
    /// Drops all packets from the primary.
    MutePrimary,
    /// Cuts the primary off from metad, which declares it dead. Followers and routers still reach
    /// it.
    CutPrimaryFromMetad,
    /// Cuts the primary off from its followers. It can commit nothing, but metad sees it alive.
    CutPrimaryFromFollowers,
    /// Drops all packets to and from metad's leader.
    CutMetadLeader,
    /// Drops all packets to and from the processes that `KillHost` kills.
    CutHost,
    /// Drops a tenth of the packets on every link.
    LosePackets,
    /// `PausePrimary` during `LosePackets`.
    LossAndZombie,
    /// Kills the primary and discards all, or a random part, of its unsynced data.
    PowerLoss,
    /// `PowerLoss` for every process at once.
    PowerLossAll,
    /// The primary's disk ignores syncs for a while and then loses power.
    LyingDisk,
    /// The primary's disk has only 1 MB left.
    FullDisk,
    /// Writes and syncs on the primary's disk fail.
    FailingDisk,
    /// Each write and each sync on the primary's disk takes 100 ms longer.
    SlowDisk,
    /// Kills one of the head's replicas, and starts it on an empty disk.
    ReplaceDisk,
    /// Adds a node, and removes the primary from the cluster.
    RemoveNode,
    /// Adds a node, destroys the primary with its disk, and removes it from the cluster.
    RemoveDeadNode,
    /// Kills a metad member, and starts it on an empty disk.
    WipeMember,
    /// Adds a metad member, and removes another.
    ReplaceMember,
    /// Renames the bucket's folder.
    LoseBucket,
}

impl FaultKind {
    /// Every kind, in the order of declaration.
    pub fn all() -> &'static [Self] {
        Self::value_variants()
    }

    /// The group name that selects this kind on the command line: `links`, `disks`, `machines`,
    /// `bucket`, or `all` for the kinds that affect nothing but processes.
    pub fn group(self) -> &'static str {
        match self {
            kind if kind >= Self::LoseBucket => "bucket",
            kind if kind >= Self::ReplaceDisk => "machines",
            kind if kind >= Self::PowerLoss => "disks",
            kind if kind >= Self::CutPrimary => "links",
            _ => "all",
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Parses a comma-separated list of fault names and group names, such as `kill-router,links`.
pub fn parse_kinds(text: &str) -> Result<Vec<FaultKind>, String> {
    let mut kinds = Vec::new();
    for word in text.split(',') {
        let all = FaultKind::all().iter();
        let matches = |kind: &&FaultKind| kind.to_string() == word || kind.group() == word;
        if !all.clone().any(|kind| matches(&kind)) {
            let names = all.map(ToString::to_string).collect::<Vec<_>>().join(", ");
            return Err(format!(
                "unknown fault {word:?}: use all, links, disks, machines, bucket, {names}"
            ));
        }
        kinds.extend(all.filter(matches));
    }
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_groups_parse() {
        let parse = |text: &str| parse_kinds(text).expect(text);
        for kind in FaultKind::all() {
            assert_eq!(parse(&kind.to_string()), [*kind]);
        }
        let two = [FaultKind::KillRouter, FaultKind::KillAgent];
        assert_eq!(parse("kill-router,kill-agent"), two);
        assert_eq!(parse("all,links,disks,machines,bucket"), FaultKind::all());
        assert_eq!((parse("all").len(), parse("links").len()), (12, 9));
        let error = parse_kinds("kill-primry").expect_err("a typo");
        assert!(error.contains("kill-primary, kill-follower"), "{error}");
    }
}
