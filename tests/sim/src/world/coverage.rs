//! Coverage: the rare situations that a campaign must reach before its success means anything.

use super::plan::FaultMode;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

macro_rules! situations {
    ($($name:ident $needs:ident $description:literal,)*) => {
        /// A situation whose occurrences the simulator counts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(usize)]
pub enum Situation { $(#[doc = $description] $name),* }

        impl Situation {
            pub const ALL: &'static [Situation] = &[$(Situation::$name),*];

            /// Returns the description that reports print.
            pub fn description(self) -> &'static str {
                match self { $(Situation::$name => $description),* }
            }

            fn required(self) -> Required {
                match self { $(Situation::$name => Required::$needs),* }
            }
        }

        const SITUATIONS: usize = [$($description),*].len();
    };
}

/// Which campaigns must reach a situation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Required {
    /// Every campaign with the usual load and the usual share of buckets.
    Always,
    /// Those of them with faults.
    WithFaults,
    /// Campaigns of transactions.
    WithTransactions,
    /// Campaigns in which every seed has a bucket.
    WithBucket,
    /// Campaigns in which every seed has members whose ranges routers assign.
    WithMembers,
    /// No campaign. The situation is too rare and is only counted.
    Never,
}

situations! {
    SwitchLeaderless WithFaults "a primary switches while metad has no leader",
    BegunAndReclaimed WithFaults "a candidate is begun, and metad reclaims it",
    ReleaseAsked WithFaults "metad asks for a candidate's release",
    Released WithFaults "a primary releases a candidate",
    ReleaseLost WithFaults "a candidate is chosen after metad asked for its release",
    ZombieRefused WithFaults "a living primary's write is refused by a fence",
    ZombieResumes WithFaults "a primary wakes up after its segment was sealed by others",
    ThreeBoundaries Always "a consumer crosses three boundaries or more",
    EmptyPlanned Always "a planned roll of a segment with no record",
    EmptyRecovered WithFaults "a recovery of a segment with no record",
    TwoSoftMarks WithFaults "a second soft mark for one segment",
    TailsDisagree WithFaults "a recovery copies records to a lagging replica",
    SealFound WithFaults "a recovery finds the primary's seal entry",
    RouterDiesAtBoundary WithFaults "a router dies with a consumer at a segment boundary",
    CandidateDies WithFaults "the primary of a ready candidate dies before its use",
    PrimaryDiesSwitched WithFaults "a primary dies between its switch and the decision",
    SuccessorDiesGated WithFaults "a successor's primary dies behind its gate",
    SecondAgent WithFaults "a second agent is appointed for one segment",
    DeposedProposes WithFaults "a deposed leader of metad still proposes",
    WatchReset WithFaults "a watcher falls behind and gets a snapshot",
    RecoveryDiskLost WithFaults "a recovery with a replica's disk lost",
    JournalFails WithFaults "a write or a sync of a journal fails",
    DiskFills WithFaults "a disk fills up and gets room again",
    JournalGivenUp WithFaults "a node gives up a corrupt journal",
    JournalsWait Never "two corrupt journals wait for each other",
    CorruptionLooksTorn Never "a journal mistakes corruption for a torn write",
    TrimUnderReader Always "a segment is trimmed before a consumer has read it",
    ReaderOvertaken Always "retention overtakes a reader",
    TailCatchesUp Always "a tail moves to a bulk connection",
    TailReturns Always "a tail returns from a bulk connection",
    Straggler Always "a follower opens a segment that is already written",
    DuplicateAcross WithFaults "a retry is answered from before the boundary",
    DrainedAway WithFaults "a planned roll leaves a drained node",
    ReplicatedRecovery WithFaults "a recovery after a crash under ack = replicated",
    NodeJoins Always "a node joins a cluster that has records",
    RouterJoins Always "a router joins a cluster that has records",
    MovedForLoad Always "a head moves for load",
    MoveRecovered WithFaults "a recovery ends a head that was to move for load",
    AllAckRolls Always "a roll where all replicas must ack",
    LossAccepted WithFaults "an operator accepts a loss",
    LossOverrules Never "an accepted loss overrules the nodes' decision",
    LossRead WithFaults "a reader crosses the gap of an accepted loss",
    LeaderCutOff WithFaults "a leader of metad is left with a minority",
    MessageMeetsCut WithFaults "a message meets a cut",
    MessageLost WithFaults "a message between nodes is lost",
    MessageTwice WithFaults "a message between nodes arrives twice",
    DiskSlow WithFaults "a sync takes ten times as long",
    ClocksApart WithFaults "clocks are more than 10 ms apart",
    PowerLostBehindGate WithFaults "all nodes lose power while an end is undecided",
    BlankDisk WithFaults "a node gets a blank disk",
    SnapshotReturns WithFaults "a node goes back to a snapshot of its disk",
    OriginalReturns WithFaults "a disk returns after its clone has run",
    FormerDiskReturns WithFaults "a disk returns after a blank one has run",
    FolderRolledBack WithFaults "one folder of a disk goes back to a snapshot",
    OtherNodesDisk WithFaults "a node refuses the disk of another node",
    OtherClustersDisk WithFaults "a node runs on the disk of another cluster",
    StrangerForReplica WithFaults "another cluster's node has the address of an open replica",
    LevelRises WithFaults "the format level rises in a running cluster",
    RestartsItself WithFaults "a node starts again with a higher incarnation",
    BitFlipped WithFaults "a bit flips in a segment file",
    HeadRots WithFaults "bits flip in an ack quorum of a head's files",
    CorruptionTestifies Never "a corrupt replica tells a recovery its end",
    FileDeleted WithFaults "somebody deletes a segment file",
    JournalFileHarmed WithFaults "somebody deletes, empties or zeroes a journal file",
    JournalFileRestored WithFaults "a running node restores a deleted journal file",
    CorruptionFound WithFaults "a node lists a copy as corrupt",
    InventoryPaged WithFaults "an inventory takes several pages",
    RepairFailed WithFaults "a repair fails",
    RepairInterrupted WithFaults "a node crashes with a partial copy",
    DeletionInterrupted WithFaults "a node crashes with a file in its trash",
    TrimDuringRepair WithFaults "retention deletes a segment that is being repaired",
    DeletionDuringRepair WithFaults "a topic is deleted during a repair",
    LeaderLostDuringRepair WithFaults "metad loses its leader during a repair",
    HolderDropped WithFaults "metad drops a holder",
    SpareTakenBack WithFaults "a spare becomes a holder's copy again",
    RottenCopyRead WithFaults "the leader orders the reading of a harmed copy",
    SpareDeleted WithFaults "a node deletes a spare",
    MoreReplicas WithFaults "the replica count rises",
    FewerReplicas WithFaults "the replica count falls",
    NodeRemoved WithFaults "metad forgets a removed node",
    NodeStandsIn WithFaults "a recovery needs a reserved or draining node for the successor",
    WipeRefused WithFaults "metad forbids wiping a node",
    ReservedWiped WithFaults "an operator wipes a reserved node",
    AllDisksOutlived WithFaults "a segment outlives harm to all its first disks",
    RuinRepaired WithFaults "a segment without a good live copy is repaired",
    SegmentCrowded WithFaults "a segment has its copies in too few zones",
    LastCopyAway WithFaults "only an absent node has some records",
    NoCopyHeard WithFaults "a reader hears that no node has its records",
    HolesAccepted WithFaults "an operator gives up sealed records",
    LeaderClockJumps WithFaults "the leader's wall clock jumps by days",
    EpisodeSkipped Never "an episode waits in vain for a healthy cluster",
    CompactionSwapped Always "metad swaps the outputs of a compaction in",
    CompactionFailed WithFaults "a compaction ends without a swap",
    SeveralOutputs Always "a compaction has several outputs",
    KeyMapFull Always "a compaction has more keys than its map holds",
    TombstoneRemoved Always "a compaction removes an expired tombstone",
    InputDeleted Always "metad deletes the input of a compaction",
    KafkaRemovedFetched Always "a Kafka fetch steps over records that a compaction has removed",
    KafkaIdempotentAck Always "an idempotent Kafka producer gets an ack",
    KafkaPlainAck Always "a Kafka producer without idempotence gets an ack",
    KafkaIdempotentResend WithFaults "an idempotent Kafka batch that may be stored is resent",
    KafkaPlainResend WithFaults "a Kafka batch without idempotence is resent",
    KafkaPlainInDoubt Never "a Kafka batch without idempotence times out and may be stored",
    KafkaNoQuorum WithFaults "a range without its quorum refuses a Kafka batch",
    KafkaFirstBatchLost WithFaults "a Kafka producer's second batch arrives without the first",
    KafkaFetched Always "a Kafka fetch returns records",
    KafkaSessionFetch Always "a Kafka fetch continues a session",
    KafkaFetchBehindAck Always "a Kafka fetch ends below what its router has acknowledged",
    KafkaSearched Always "a Kafka member finds a record by its timestamp",
    KafkaOvertaken Always "retention overtakes a Kafka member",
    KafkaLossFetched WithFaults "a Kafka fetch crosses an accepted loss",
    KafkaCommitRead Always "a Kafka member reads a commit back",
    KafkaCommitUnanswered WithFaults "a Kafka commit gets no answer",
    KafkaCommitFenced WithFaults "a superseded Kafka coordinator writes a commit",
    KafkaTakeover WithFaults "another router confirms the Kafka group's next commit",
    KafkaRouterLeft WithFaults "a Kafka producer leaves a router that is cut off",
    KafkaLeadersStay WithFaults "a long cut changes no leader, because no router reaches more",
    KafkaDeadPartition WithFaults "Metadata shows a partition as dead",
    KafkaRebalance WithFaults "the Kafka group rebalances",
    KafkaMemberDropped WithFaults "a coordinator no longer knows a Kafka member",
    GroupLogRolled Always "the Kafka group's log rolls as planned",
    GroupCreatedAgain Never "a member meets a deletion, and gets a new group",
    OldCoordinatorAsked Never "a cut-off router is asked for commits that it lacks",
    IdleGroupsWait Never "a topic is recovered while idle groups wait",
    TransactionsChecked WithTransactions "transactions run under faults",
    TransactionsCompacted WithTransactions "a compaction removes markers and aborted records",
    AskedTwice WithTransactions "a Kafka producer must repeat a request on its connection",
    ReusedSequenceRefused WithTransactions "a primary refuses a sequence that was used before",
    CommitUnanswered Never "a producer never learns the outcome of its commit",
    GroupLogRecovered WithFaults "the Kafka group's log is recovered",
    GroupLogLost Never "an operator accepts a loss in the Kafka group's log",
    RangeReleased WithMembers "a member releases a revoked range",
    KindsMix WithMembers "a range passes between the SDK and a Kafka client",
    MemberChangesRouter WithMembers "a member has ranges after it gave up its router",
    RivalTargets WithMembers "two routers run the assignor for the same change",
    MemberEvicted WithMembers "a member with ranges hears of its eviction",
    LeaseRegained WithMembers "a member keeps its term although its lease has ended",
    FormerOwnerCommits WithMembers "a member sends a commit after its range has moved",
    MemberCommitFenced Never "the commit of a former owner lands in the group's log",
    LateEviction Never "an eviction lands after its member's next entry",
    EvictedClientFetches Never "a Kafka client gets records after its range has moved",
    WorkersChecked WithMembers "members copy a topic in transactions under faults",
    WorkerCommitFails WithMembers "the transaction of such a member fails",
    BucketHangs WithBucket "a call of the bucket hangs",
    BucketRenamed WithBucket "a call meets a renamed bucket",
    OtherBucket WithBucket "a node uses another bucket",
    LateCall WithBucket "a put or a deletion takes effect after its failure",
    NamesOmitted WithBucket "a listing of the bucket leaves names out",
    PutSpoiled WithBucket "the bucket cuts, flips or drops what a node puts",
    GetFlipped WithBucket "a bit flips in the answer to a get",
    ObjectHarmed WithBucket "the bucket cuts, flips or drops a committed object",
    LastObjectHarmed Never "all copies of a segment and its object are harmed",
    ObjectCommitted WithBucket "metad commits an object",
    OutputUploaded WithBucket "a compaction is swapped in with its objects",
    Merged WithBucket "metad swaps a merged segment in",
    MergedAgain WithBucket "a merge takes a merged segment",
    MergedGap Never "a merge takes a gap entry",
    MergedAtFront Never "retention trims the segment before a running merge",
    MergedInDrill Never "a merge ends during a drill of transactions or groups",
    MergeFailed WithBucket "a merge ends without a swap",
    MergedTrimmed WithBucket "retention trims a merged segment",
    MergedRestored WithBucket "a restore brings a merged segment back",
    Offloaded WithBucket "metad offloads a segment",
    LastCopyDeleted WithBucket "the leader has a copy of an offloaded segment deleted",
    ObjectCondemned WithBucket "metad marks an object as bad",
    ObjectCleared Never "a node finds a bad object sound again",
    ObjectReplaced WithBucket "an upload replaces a bad object",
    ObjectGivenUp Never "an operator gives up records of a segment with an object",
    OffloadedReturns WithBucket "an offloaded segment gets holders again",
    ObjectForgotten WithBucket "a topic without a bucket forgets an object",
    ObjectCollected WithBucket "a garbage collection deletes an object",
    RepairedDuringHang WithBucket "a lost disk is repaired while the bucket hangs",
    AckedDuringHang WithBucket "all probes get their acks while the bucket hangs",
    RecordsRestored WithBucket "a restore from the bucket brings records back",
    RestorePointKept WithBucket "a restore has the records from before its point",
    GroupRestored Never "a restore from the bucket brings a commit back",
}

/// A count for each situation, indexed by the variant's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "BTreeMap<String, u64>", from = "BTreeMap<String, u64>")]
pub struct Coverage([u64; SITUATIONS]);

impl Default for Coverage {
    fn default() -> Self {
        Coverage([0; SITUATIONS])
    }
}

impl Coverage {
    /// Counts one occurrence.
    pub fn hit(&mut self, state: Situation) {
        self.0[state as usize] += 1;
    }

    /// Counts `times` occurrences.
    pub fn hit_times(&mut self, state: Situation, times: u64) {
        self.0[state as usize] += times;
    }

    pub fn count(&self, state: Situation) -> u64 {
        self.0[state as usize]
    }

    pub fn add(&mut self, other: &Coverage) {
        self.0
            .iter_mut()
            .zip(other.0)
            .for_each(|(sum, more)| *sum += more);
    }

    /// Returns the counts capped at 1. Their sum over runs is a number of seeds.
    pub fn capped_at_one(&self) -> Coverage {
        Coverage(self.0.map(|count| count.min(1)))
    }

    /// Returns the situations that `mode` requires and whose count is 0.
    pub fn missing(&self, mode: FaultMode) -> impl Iterator<Item = Situation> + '_ {
        let due = move |state: &Situation| match state.required() {
            Required::Always => matches!(mode, FaultMode::None | FaultMode::All | FaultMode::Kafka),
            Required::WithFaults => matches!(mode, FaultMode::All | FaultMode::Kafka),
            Required::WithTransactions => mode == FaultMode::Transactions,
            Required::WithBucket => mode == FaultMode::Bucket,
            Required::WithMembers => mode == FaultMode::Members,
            Required::Never => false,
        };
        Situation::ALL
            .iter()
            .copied()
            .filter(due)
            .filter(|state| self.count(*state) == 0)
    }
}

/// JSON reports use each situation's description as its key.
impl From<Coverage> for BTreeMap<String, u64> {
    fn from(reached: Coverage) -> Self {
        Situation::ALL
            .iter()
            .map(|state| (state.description().to_owned(), reached.count(*state)))
            .collect()
    }
}

impl From<BTreeMap<String, u64>> for Coverage {
    fn from(counts: BTreeMap<String, u64>) -> Self {
        Coverage(std::array::from_fn(|index| {
            counts
                .get(Situation::ALL[index].description())
                .copied()
                .unwrap_or(0)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_situations_that_were_never_reached_are_listed() {
        let mut reached = Coverage::default();
        let required = Situation::ALL
            .iter()
            .filter(|state| matches!(state.required(), Required::Always | Required::WithFaults));
        assert_eq!(reached.missing(FaultMode::All).count(), required.count());
        for state in Situation::ALL
            .iter()
            .filter(|state| state.required() == Required::Always)
        {
            reached.hit(*state);
        }
        assert_eq!(reached.missing(FaultMode::None).count(), 0);
        assert!(
            reached
                .missing(FaultMode::All)
                .all(|state| state.required() == Required::WithFaults)
        );
        let mut twice = reached;
        twice.add(&reached);
        assert_eq!(twice.count(Situation::ReaderOvertaken), 2);
        assert_eq!(twice.capped_at_one(), reached);
    }
}
