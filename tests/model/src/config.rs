//! The model's configurations: the steps and faults that each allows, and what each must reach.

use crate::layout::{Layout, Replication};
use Witness::*;

/// A situation that a configuration must reach, to show that its properties are not vacuous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness {
    /// The new segment acknowledges a record before metad knows of the roll (invariant R12).
    RollsWithoutMetad,
    /// A recovery's candidate acknowledges a record.
    CandidateAcks,
    /// An agent finds the old primary's seal entry, and metad records that decision.
    AgentFollowsSeal,
    /// Two recovery agents have each chosen an end.
    TwoAgentsDecide,
    /// The first candidate is reclaimed, and the spare candidate becomes the successor.
    SpareFollows,
    /// The third segment of a chain acknowledges a record.
    ChainAcks,
}

/// The bounds of one exploration.
#[derive(Clone, Copy, Debug)]
pub struct ModelConfig {
    pub name: &'static str,
    /// A one-line description for `sim model --list`.
    pub about: &'static str,
    /// Which successors exist, and each segment's replica count and ack quorum.
    pub layout: Layout,
    /// Whether metad is the real state machine. Otherwise it is a compare-and-set register.
    pub real_metad: bool,
    /// The most records that the old primary writes.
    pub records: u64,
    /// Whether the old primary may switch to a candidate.
    pub planned: bool,
    /// The number of recoveries that metad may start. A crashed agent or a lost disk allows more,
    /// up to 3 in all.
    pub epochs: u64,
    /// The most crashes among the old segment's nodes.
    pub crashes: u8,
    /// Whether a crash may also remove the node's earlier messages from the network.
    pub crash_drops_messages: bool,
    /// The most lost disks among the old segment's nodes.
    pub lost_disks: u8,
    /// Whether acks and seal votes arrive at once instead of through the network. This saves states
    /// and is sound, because these messages enable steps and never disable one. Also, metad gets no
    /// reports on a segment that it has sealed, and a successor appends as soon as it begins,
    /// except in the middle of a chain.
    pub eager: bool,
    /// Whether the old segment's replicas receive the decision, from the primary and from metad.
    pub send_decisions: bool,
    /// Whether each replica of the new segment stores in a step of its own, instead of an ack
    /// quorum at once. Requires `layout.chain`.
    pub slow_successor: bool,
    /// Whether the old primary also sends two optional forms of `Replicate`: the start without
    /// records, and the last record together with the seal entry.
    pub all_frames: bool,
    /// The number of producers that write and may retry. 0 means one producer that never retries.
    pub producers: u8,
    /// Whether a promise may become durable before records that were queued earlier.
    pub unordered: bool,
    /// The number of generated states at which a default run stops.
    pub bound: usize,
    /// Whether `bound` is enough to explore every state.
    pub small: bool,
    /// The situations that some explored state must show, or the run fails.
    pub witnesses: &'static [Witness],
}

const TWO_OF_THREE: Replication = Replication {
    replicas: 3,
    ack_quorum: 2,
};
const ALL_OF_THREE: Replication = Replication {
    replicas: 3,
    ack_quorum: 3,
};
const BOTH_OF_TWO: Replication = Replication {
    replicas: 2,
    ack_quorum: 2,
};

const PLAIN: Layout = Layout {
    copies: TWO_OF_THREE,
    copies_after: TWO_OF_THREE,
    chain: false,
    release: false,
    one_candidate: false,
};

const BASE: ModelConfig = ModelConfig {
    name: "",
    about: "",
    layout: PLAIN,
    real_metad: true,
    records: 1,
    planned: true,
    epochs: 1,
    crashes: 0,
    crash_drops_messages: false,
    lost_disks: 0,
    eager: true,
    send_decisions: false,
    slow_successor: false,
    all_frames: false,
    producers: 0,
    unordered: false,
    bound: 700_000,
    small: false,
    witnesses: &[CandidateAcks, AgentFollowsSeal],
};

/// Every configuration.
pub const ALL: &[ModelConfig] = &[
    ModelConfig {
        name: "planned",
        about: "a planned roll without faults; any message may be late, repeated or lost",
        epochs: 0,
        records: 2,
        eager: false,
        send_decisions: true,
        all_frames: true,
        producers: 1,
        witnesses: &[RollsWithoutMetad],
        ..BASE
    },
    ModelConfig {
        name: "recovery",
        about: "one agent recovers the segment while its primary still writes and rolls",
        producers: 1,
        witnesses: &[RollsWithoutMetad, CandidateAcks, AgentFollowsSeal],
        bound: 1_400_000,
        small: true,
        ..BASE
    },
    ModelConfig {
        name: "producers",
        about: "two producers retry at the successor after a recovery",
        records: 2,
        producers: 2,
        ..BASE
    },
    ModelConfig {
        name: "three-records",
        about: "a recovery with three records to copy",
        records: 3,
        ..BASE
    },
    ModelConfig {
        name: "late",
        about: "a recovery in which acks, votes and decisions may be late, repeated or lost",
        eager: false,
        send_decisions: true,
        witnesses: &[RollsWithoutMetad, CandidateAcks, AgentFollowsSeal],
        ..BASE
    },
    ModelConfig {
        name: "two-agents",
        about: "two agents at once, each with its own candidate",
        epochs: 2,
        witnesses: &[CandidateAcks, AgentFollowsSeal, TwoAgentsDecide],
        ..BASE
    },
    ModelConfig {
        name: "two-agents-register",
        about: "two agents, with a compare-and-set register in place of metad",
        real_metad: false,
        epochs: 2,
        witnesses: &[CandidateAcks, AgentFollowsSeal, TwoAgentsDecide],
        ..BASE
    },
    ModelConfig {
        name: "restart",
        about: "one node restarts during a recovery, without a planned roll",
        planned: false,
        crashes: 1,
        witnesses: &[CandidateAcks],
        bound: 3_300_000,
        small: true,
        ..BASE
    },
    ModelConfig {
        name: "crash",
        about: "one node restarts and loses its unsynced writes and its roles",
        crashes: 1,
        ..BASE
    },
    ModelConfig {
        name: "lost-disk",
        about: "one disk is lost, so its replica cannot answer a recovery",
        lost_disks: 1,
        ..BASE
    },
    ModelConfig {
        name: "release",
        about: "there are two candidates, and metad asks the primary to release the first",
        layout: Layout {
            release: true,
            ..PLAIN
        },
        witnesses: &[SpareFollows, CandidateAcks],
        ..BASE
    },
    ModelConfig {
        name: "chain",
        about: "the new segment rolls again while the old segment may still be recovered",
        layout: Layout {
            chain: true,
            ..PLAIN
        },
        witnesses: &[ChainAcks, CandidateAcks],
        bound: 3_300_000,
        small: true,
        ..BASE
    },
    ModelConfig {
        name: "all-ack",
        about: "all 3 replicas must ack and a disk is lost, so one answer decides the end",
        layout: Layout {
            copies: ALL_OF_THREE,
            copies_after: ALL_OF_THREE,
            ..PLAIN
        },
        lost_disks: 1,
        witnesses: &[RollsWithoutMetad, CandidateAcks, AgentFollowsSeal],
        ..BASE
    },
    ModelConfig {
        name: "unordered",
        about: "a recovery in which a promise may become durable before earlier records",
        unordered: true,
        ..BASE
    },
    ModelConfig {
        name: "silenced",
        about: "one node restarts, and its undelivered messages are lost too",
        crashes: 1,
        crash_drops_messages: true,
        ..BASE
    },
    ModelConfig {
        name: "limit",
        about: "the only allowed candidate died; metad prepares another after its release",
        epochs: 0,
        layout: Layout {
            release: true,
            one_candidate: true,
            ..PLAIN
        },
        witnesses: &[SpareFollows],
        small: true,
        ..BASE
    },
    ModelConfig {
        name: "narrowed",
        about: "a chain whose replica count falls from 3 to 2, with an ack quorum of 2",
        layout: Layout {
            copies_after: BOTH_OF_TWO,
            chain: true,
            ..PLAIN
        },
        slow_successor: true,
        witnesses: &[ChainAcks, CandidateAcks],
        ..BASE
    },
    ModelConfig {
        name: "widened",
        about: "a chain whose replica count rises from 2 to 3, and a disk is lost",
        layout: Layout {
            copies: BOTH_OF_TWO,
            chain: true,
            ..PLAIN
        },
        slow_successor: true,
        lost_disks: 1,
        witnesses: &[ChainAcks, CandidateAcks],
        ..BASE
    },
    ModelConfig {
        name: "hard",
        about: "two records, two agents, a restart",
        records: 2,
        epochs: 2,
        crashes: 1,
        ..BASE
    },
];

pub fn named(name: &str) -> Option<ModelConfig> {
    ALL.iter().copied().find(|config| config.name == name)
}
