//! Known bugs that a simulator can switch on, to prove that its checks catch them.
//!
//! Without the feature `traps`, [`active`] is the constant `false`, so the shipped programs contain
//! none of the bugs. At most one trap is active in a process.

/// Declares [`Trap`]. The comment on a variant is also its description in `sim traps`.
macro_rules! traps {
    ($(#[doc = $description:literal] $trap:ident = $($name:literal)|+,)*) => {
        /// A known bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Trap {
            /// No bug.
            None = 0,
            $(#[doc = $description] $trap,)*
        }

        impl Trap {
            /// Every trap except `None`.
            pub const ALL: &[Trap] = &[$(Trap::$trap),*];

            /// Returns the command-line name, then the short code if the trap has one.
            pub fn names(self) -> &'static [&'static str] {
                [&["none"][..], $(&[$($name),+]),*][self as usize]
            }

            /// Returns the command-line name.
            pub fn name(self) -> &'static str {
                self.names()[0]
            }

            /// Describes the bug in one sentence.
            pub fn description(self) -> &'static str {
                ["No bug.", $($description),*][self as usize].trim()
            }
        }
    };
}

traps! {
    /// Any node may begin a candidate, even without the right to do so.
    AnyoneBegins = "anyone-begins" | "V1",
    /// A recovery agent copies seal entries, and the gate counts the copies as votes.
    CopiedSealsVote = "copied-seals-vote" | "V2",
    /// A primary switches while its own gate is closed.
    SwitchBehindClosedGate = "switch-behind-closed-gate" | "V3",
    /// A restarted primary resumes writing its segment.
    PrimaryResumes = "primary-resumes" | "V4",
    /// A restarted recovery agent continues under its old epoch.
    AgentResumes = "agent-resumes" | "V5",
    /// A write that was in flight during a fence is acknowledged, and its seal entry votes.
    FenceNotRechecked = "fence-not-rechecked" | "V6",
    /// A node that lost its disk answers a recovery as an empty replica.
    LostDiskVotes = "lost-disk-votes" | "V7",
    /// metad trusts the replicas on an old image of a disk.
    OldImageTrusted = "old-image-trusted",
    /// metad trusts a journal that has lost synced entries.
    ShortJournalTrusted = "short-journal-trusted",
    /// A journal that has lost its newest file opens as if it were whole.
    LostJournalEndUnnoticed = "lost-journal-end-unnoticed",
    /// A running service never checks that its journal's files are still there.
    JournalFilesUnwatched = "journal-files-unwatched",
    /// A disk that returns opens the segments of its replacement as empty.
    FormerDiskCreates = "former-disk-creates",
    /// metad serves a node that knows another cluster or another history.
    AnyHistoryAccepted = "any-history-accepted",
    /// A process ignores the cluster that the other end of a connection names.
    StrangerServed = "stranger-served",
    /// A primary switches to a candidate that it has released.
    ReleasedIsChosen = "released-is-chosen" | "V8",
    /// A primary answers a retry before the original append is committed.
    EarlyDuplicate = "early-duplicate" | "P2",
    /// A replica acknowledges a journal write that completes after a fence.
    AckAfterFence = "ack-after-fence" | "P3",
    /// A segment's end is taken as inclusive, and underflows for an empty first segment.
    InclusiveEnd = "inclusive-end" | "P4",
    /// A primary shows its end to readers at the switch, before the end is decided.
    EndShownEarly = "end-shown-early" | "P8",
    /// A recovery waits for an ack quorum of copies, even from unreachable replicas.
    RecoveryWaitsForAll = "recovery-waits-for-all" | "L1",
    /// A successor never starts if its one `Begin` message is lost.
    BeginSentOnce = "begin-sent-once" | "L2",
    /// A primary never releases a candidate.
    NoRelease = "no-release" | "L3",
    /// A replica answers `Stored` before the sync.
    AckBeforeSync = "ack-before-sync",
    /// A replica answers a recovery agent without being fenced.
    UnfencedRead = "unfenced-read",
    /// A recovery agent takes the end from the first replica that answers.
    EndFromOne = "end-from-one",
    /// The new segment commits before the old segment is decided.
    GateIgnored = "gate-ignored",
    /// metad reclaims a candidate before the primary has released it.
    EarlyReclaim = "early-reclaim",
    /// A metad member with an empty data folder votes as the folder that it replaces.
    BlankMemberVotes = "blank-member-votes",
    /// metad reuses the id of a deleted segment.
    IdReused = "id-reused",
    /// Readers see records that are not committed.
    PastCommitted = "past-committed",
    /// The new segment starts without the old segment's producer table.
    TableDropped = "table-dropped",
    /// A replica confirms a fence before its promise is durable.
    EpochAfterReply = "epoch-after-reply",
    /// The new segment starts one offset after the old segment's end.
    OffByOneStart = "off-by-one-start",
    /// A producer resends an append with an unknown outcome under a new sequence.
    RetriedAsNew = "retried-as-new",
    /// metad places replicas by a value that is not in its command log.
    PlacementInApply = "placement-in-apply",
    /// metad trims segments without raising the log start.
    TrimBeforeStart = "trim-before-start",
    /// metad counts the copies that a node listed on an earlier session.
    OldInventoryCounts = "old-inventory-counts",
    /// metad drops a holder although too few of the good holders still count at the commit.
    GoodHoldersNotRechecked = "good-holders-not-rechecked",
    /// metad has a spare deleted although a holder lacks its copy.
    SpareDeletedBlindly = "spare-deleted-blindly",
    /// metad drops holders and has spares deleted without a reading of the copies that stay.
    UnreadCopiesVouch = "unread-copies-vouch",
    /// Retention takes a segment's age from the leader's wall clock.
    AgeByWallClock = "age-by-wall-clock",
    /// A primary switches to a candidate that is not ready.
    BeforeReady = "before-ready",
    /// After an unclean stop, a replica assumes that it lost no unsynced records.
    CleanStopBelieved = "clean-stop-believed",
    /// A replica confirms the first records after its idle mark before their sync.
    IdleMarkBroken = "idle-mark-broken",
    /// A node whose segment file was deleted creates the replica again, empty.
    DeletedFileIsEmpty = "deleted-file-is-empty",
    /// A node deletes a spare copy on an order that is old or contradicts its view.
    StaleDeleteObeyed = "stale-delete-obeyed",
    /// A running node that finds corruption in a copy goes on listing it as sound.
    CorruptionUnreported = "corruption-unreported",
    /// A replica with a corrupt batch tells a recovery nothing, although it knows its end.
    CorruptionSilences = "corruption-silences",
    /// A corrupt replica tells a recovery that it ends where the corruption begins.
    EndsAtCorruption = "ends-at-corruption",
    /// A restart makes a replica forget the epoch that it promised.
    PromiseForgotten = "promise-forgotten",
    /// A router reports an append with an unknown outcome as not written.
    DoubtSaidDefinite = "doubt-said-definite",
    /// A reader resumes one offset early and delivers a record twice.
    TailRepeats = "tail-repeats",
    /// metad lets a range wait although a reserved or draining node could complete its quorum.
    PrecautionStops = "precaution-stops",
    /// A primary commits with one copy fewer than the ack quorum.
    ShortQuorum = "short-quorum",
    /// A recovery agent reports the end before it has copied the records.
    NoCopies = "no-copies",
    /// A replica serves a decided segment although it lacks some records.
    IncompleteServes = "incomplete-serves",
    /// A repair takes a source that does not answer for one that has nothing.
    SilenceIsHole = "silence-is-hole",
    /// metad gives up records although a holder that the operator did not name is only away.
    AbsentGivenUp = "absent-given-up",
    /// A primary accepts appends from a producer's earlier epoch.
    OldEpochWrites = "old-epoch-writes",
    /// A router tells a Kafka producer an offset that is one too high.
    KafkaAckOffByOne = "kafka-ack-off-by-one",
    /// A router does not number the batches that come without a producer id.
    PlainUnnumbered = "plain-unnumbered",
    /// A router gives a batch a new number when it resends it.
    ResendRenumbered = "resend-renumbered",
    /// A router passes on the sequence error of a primary that may have been replaced.
    StaleSequenceError = "stale-sequence-error",
    /// A router never vouches for a Kafka producer that its range has forgotten.
    ForgottenRefused = "forgotten-refused",
    /// A router vouches for a Kafka batch although the producer's first one may still come.
    FirstBatchOvertaken = "first-batch-overtaken",
    /// A Kafka fetch goes on from its cursor although the client asks for an earlier offset.
    FetchSkips = "fetch-skips",
    /// A Kafka fetch names its watermark although the records below it have not come.
    EmptyBelowWatermark = "empty-below-watermark",
    /// A router's acks do not raise the watermark of its Kafka fetches.
    WatermarkIgnoresAcks = "watermark-ignores-acks",
    /// A router goes on leading although it has lost the nodes or metad.
    CutRouterLeads = "cut-router-leads",
    /// A router withdraws although no other reaches more.
    WithdrawsForNobody = "withdraws-for-nobody",
    /// A router that has withdrawn keeps its clients.
    WithdrawnKeepsClients = "withdrawn-keeps-clients",
    /// A router takes another for dead although metad hears from it.
    CheckInsIgnored = "check-ins-ignored",
    /// Metadata names a leader for a partition whose nodes are all away.
    DeadPartitionLed = "dead-partition-led",
    /// A coordinator confirms a commit before it has written it.
    CommitConfirmedEarly = "commit-confirmed-early",
    /// A rebalance makes a Kafka group forget its commits.
    RebalanceDropsCommits = "rebalance-drops-commits",
    /// A coordinator goes on confirming commits after another has taken its group over.
    SupersededConfirms = "superseded-confirms",
    /// A coordinator returns commits without proof that no other has taken its group over.
    StaleCommitRead = "stale-commit-read",
    /// A router returns the commits of a group without members from a replaced primary.
    StaleIdleRead = "stale-idle-read",
    /// A router deletes a group without an entry that keeps new members out.
    DeletionUnfenced = "deletion-unfenced",
    /// A revoked range passes to its target before its owner has released it.
    RevocationReleases = "revocation-releases",
    /// An eviction counts although its member has been seen since.
    LateEvictionCounts = "late-eviction-counts",
    /// A router renews a member's lease without an entry in the group's log.
    LeaseFromMemory = "lease-from-memory",
    /// A member acquires a range in which a transaction has an offset.
    PendingRangeAcquired = "pending-range-acquired",
    /// A member's commit counts in a range that it does not own.
    FormerOwnerCommits = "former-owner-commits",
    /// A router that lags behind a group's log tells a member that it is unknown.
    LaggingRouterRefuses = "lagging-router-refuses",
    /// A router that takes a group over evicts the members that it has not heard yet.
    TakeoverEvicts = "takeover-evicts",
    /// metad deletes whichever log has the name, although the request is for an earlier one.
    DeletionByName = "deletion-by-name",
    /// A coordinator that must wait fails OffsetFetch with an error at which librdkafka gives up.
    ReaderGivesUp = "reader-gives-up",
    /// metad recovers the logs of idle groups before a range that a client waits for.
    IdleGroupsFirst = "idle-groups-first",
    /// A coordinator takes a commit without checking its member and its generation.
    OldGenerationCommits = "old-generation-commits",
    /// A router never starts a group's task again once it has ended.
    GroupTaskStaysDown = "group-task-stays-down",
    /// metad deletes the inputs of a compaction before the nodes have a backup from after the swap.
    DeleteBeforeBackup = "delete-before-backup",
    /// metad swaps the outputs of a compaction in as soon as one compactor has made them.
    OneCompactorDecides = "one-compactor-decides",
    /// A compaction whose key map is full removes the tombstones that it has not mapped.
    TombstoneAboveClean = "tombstone-above-clean",
    /// A coordinator answers an `Add` before the markers of the transaction before are committed.
    AddBeforeMarkers = "add-before-markers",
    /// A primary acknowledges a repeated marker before the first one is committed.
    EarlyMarkerRetry = "early-marker-retry",
    /// A log takes a marker whose number it has seen.
    OldMarkerCounts = "old-marker-counts",
    /// The abort of a hanging transaction counts although its producer has written again.
    HangingAbortsLaterWrites = "hanging-aborts-later-writes",
    /// An `End` counts at once although it comes on another connection than the last `Add`.
    LateEndCounts = "late-end-counts",
    /// A late `Add` makes its connection the present one, so the abort after it counts.
    LateAddVouches = "late-add-vouches",
    /// A primary takes a batch for the retry of one that stands before its producer's last marker.
    RetryAcrossMarker = "retry-across-marker",
    /// A primary takes a batch for the retry of one with other records.
    RetryWithOtherRecords = "retry-with-other-records",
    /// A primary refuses a batch of an aborted transaction, and takes the one after it.
    LateSuccessorWritten = "late-successor-written",
    /// An entry of a coordinator counts although its transactional id has changed meanwhile.
    StaleEntryCounts = "stale-entry-counts",
    /// A filter goes on although a compaction has removed the marker that it waits for.
    FilterCrossesSwap = "filter-crosses-swap",
    /// A filter forgets an aborted transaction once its reader has passed the first batch.
    AbortForgottenEarly = "abort-forgotten-early",
    /// An `Add` replaces the ranges that its transaction has added in the same topic.
    AddReplacesRanges = "add-replaces-ranges",
    /// A coordinator answers an `End` before it has appended the entry.
    EndAnsweredEarly = "end-answered-early",
    /// A primary does not check the sequence of a transactional batch.
    TransactionalRetryWritten = "transactional-retry-written",
    /// The garbage collector takes each object that the state does not name, even a running upload.
    GcTakesUnnamed = "gc-takes-unnamed",
    /// The garbage collector deletes an object although a kept backup may still name it.
    GcBeforeBackup = "gc-before-backup",
    /// metad commits an object that no node has read back.
    NoReadBack = "no-read-back",
    /// The node that has uploaded an object also reads it back.
    UploaderChecksItself = "uploader-checks-itself",
    /// metad has the last copies deleted without a new reading of their object.
    StaleReading = "stale-reading",
    /// metad has the last copies deleted before a backup in the bucket names their object.
    FreeBeforeBackup = "free-before-backup",
    /// A node takes a get that fails for a corrupt object.
    TimeoutIsCorruption = "timeout-is-corruption",
    /// A compaction replaces uploaded inputs with outputs that have no objects.
    SwapBeforeUpload = "swap-before-upload",
    /// A merge removes the offsets of its first input, as if a client had deleted them.
    MergeErases = "merge-erases",
    /// A merged segment is as old as its first input, so retention deletes the others early.
    MergeAgesByOldest = "merge-ages-by-oldest",
    /// A merge takes segments whatever time they span, so retention deletes the first ones late.
    MergeIgnoresSpan = "merge-ignores-span",
}

#[cfg(feature = "traps")]
mod state {
    use super::Trap;
    use std::cell::Cell;
    use std::sync::atomic::{AtomicU8, Ordering};

    static ACTIVE: AtomicU8 = AtomicU8::new(0);

    thread_local! {
        static PRIVATE: Cell<usize> = const { Cell::new(0) };
    }

    /// Activates `trap` for the whole process, in place of any other. `Trap::None` switches all
    /// off.
    pub fn activate(trap: Trap) {
        ACTIVE.store(trap as u8, Ordering::SeqCst);
    }

    /// Returns whether `trap` is switched on.
    pub fn active(trap: Trap) -> bool {
        ACTIVE.load(Ordering::Relaxed) == trap as u8
    }

    /// Returns the number of this thread's earlier calls since [`begin_run`]: 0, 1, 2 and so on.
    /// [`Trap::PlacementInApply`] uses the count as a value on which metad's members disagree.
    pub fn private_number() -> usize {
        PRIVATE.replace(PRIVATE.get() + 1)
    }

    /// Resets [`private_number`], so that a run does not depend on earlier runs on this thread.
    pub fn begin_run() {
        PRIVATE.set(0);
    }
}

#[cfg(feature = "traps")]
pub use state::{activate, active, begin_run, private_number};

/// Always `false`: this build has no traps.
#[cfg(not(feature = "traps"))]
pub const fn active(_trap: Trap) -> bool {
    false
}

/// Always 0: this build has no traps.
#[cfg(not(feature = "traps"))]
pub const fn private_number() -> usize {
    0
}
