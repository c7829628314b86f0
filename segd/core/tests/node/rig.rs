//! One node under a fake clock, and short constructors for what it is sent.

pub use bytes::Bytes;
pub use seamlog_wire::meta::{BeginRight, MetaItem, SegmentState, SegmentView};
pub use seamlog_wire::msg::{Decision, FromSegd, Peer};
pub use seamlog_wire::report::Report;
pub use seamlog_wire::{Epoch, Incarnation, Machine, NodeId, Offset, RangeId, SegmentId, TopicId};
pub use segd_core::io::{Effect, Input, StreamId, Write};
pub use segd_core::node::NodeSettings;

use seamlog_wire::batch::{BatchBuilder, BatchHeader, Compression};
use seamlog_wire::identity::Verdict;
use seamlog_wire::meta::{MetaUpdate, Recovery, SegmentSpec};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{ProducerId, Tick};
use segd_core::io::Token;
use segd_core::node::{Node, RestoredReplica};
use segd_core::primary::Primary;
use segd_core::replica::{Replica, RestoredState};
use segd_core::table::ProducerTable;

/// The node under test.
pub const ME: NodeId = NodeId(2);
/// The incarnation of the node under test.
pub const INCARNATION: Incarnation = Incarnation(7);
/// Replicas with the node under test as their primary.
pub const AS_PRIMARY: [u32; 3] = [2, 1, 3];
/// Replicas with the node under test as a follower of node 1.
pub const AS_FOLLOWER: [u32; 3] = [1, 2, 3];
/// The first segment of the range.
pub const OLD: SegmentId = SegmentId(1);
/// The successor of [`OLD`] in a roll.
pub const NEW: SegmentId = SegmentId(2);
/// The candidate of a recovery of [`OLD`].
pub const RECOVERY_CANDIDATE: SegmentId = SegmentId(3);
/// The epoch of that recovery.
pub const EPOCH: Epoch = Epoch(1);
/// The start of [`OLD`], except in [`Rig::writing`], where it is 0.
pub const START: Offset = Offset(10);
/// The end of [`OLD`] in tests where it has records on disk.
pub const END: Offset = Offset(14);
/// The size at which every segment switches to its successor: the hard cap.
pub const SEGMENT_BYTES: usize = 16 << 10;
/// A recovery agent's request to refuse writers below [`EPOCH`].
pub const FENCE: Peer = Peer::Fence {
    epoch: EPOCH,
    loss_accepted: false,
};

/// Returns a view of [`OLD`], with an ack quorum of 2. The first replica is the primary. Unless the
/// state is `Planned`, the view names [`INCARNATION`] as the primary's.
pub fn old(replicas: [u32; 3], state: SegmentState) -> SegmentView {
    let spec = SegmentSpec {
        id: OLD,
        topic: TopicId(1),
        range: RangeId(1),
        prior: None,
        attempt: 1,
        replicas: replicas.map(NodeId).to_vec(),
        ack_quorum: 2,
        begin_right: BeginRight::Root,
        config: TopicConfig {
            segment_bytes: SEGMENT_BYTES as u64,
            ..TopicConfig::default()
        },
    };
    let mut view = SegmentView::new(spec, state);
    view.primary_incarnation = (view.state != SegmentState::Planned).then_some(INCARNATION);
    view
}

/// Returns a view of [`NEW`], which the primary of [`OLD`] may begin.
pub fn new(replicas: [u32; 3], state: SegmentState) -> SegmentView {
    let mut view = old(replicas, state);
    (view.spec.id, view.spec.prior) = (NEW, Some(OLD));
    view.spec.begin_right = BeginRight::Primary;
    view
}

/// Returns a view of a planned segment whose primary is the node under test.
pub fn candidate(id: SegmentId, prior: SegmentId, begin_right: BeginRight) -> SegmentView {
    let mut view = old(AS_PRIMARY, SegmentState::Planned);
    (view.spec.id, view.spec.prior) = (id, Some(prior));
    view.spec.begin_right = begin_right;
    view
}

/// Returns a view of [`OLD`] that appoints the node under test, a follower, as recovery agent.
pub fn recovering(loss_accepted: bool) -> SegmentView {
    let mut view = old(AS_FOLLOWER, open(START));
    view.recovery = Some(Recovery {
        epoch: EPOCH,
        agent: ME,
        agent_incarnation: INCARNATION,
        candidate: RECOVERY_CANDIDATE,
        start: START,
        loss_accepted,
    });
    view
}

pub fn open(start: Offset) -> SegmentState {
    SegmentState::Open { start }
}

pub fn sealed(start: Offset, end: Offset, next: SegmentId) -> SegmentState {
    SegmentState::Sealed { start, end, next }
}

/// Returns a follower's replica of [`OLD`] with the records `START..end`. If `next` is set, the
/// segment is decided to end there, with that successor.
pub fn on_disk(end: Offset, next: Option<SegmentId>) -> RestoredReplica {
    RestoredReplica {
        spec: old(AS_FOLLOWER, SegmentState::Planned).spec,
        state: RestoredState {
            start: Some(START),
            durable_end: end,
            decision: next.map(|next| Decision { end, next }),
            ..RestoredState::EMPTY
        },
        start_table: Default::default(),
        table: ProducerTable::default(),
        committed: START,
        bytes: 0,
    }
}

/// Returns a follower's confirmation to the primary of the records below `end`, without the seal
/// entry.
pub fn stored(end: u64) -> Peer {
    Peer::Stored {
        epoch: Epoch::PRIMARY,
        durable_end: Offset(end),
        sealed: false,
    }
}

/// Returns a `Begin` that starts the successor of `prior` at `end`, with an empty producer table.
pub fn begin(prior: SegmentId, begin_right: BeginRight, end: Offset) -> Peer {
    Peer::Begin {
        prior,
        begin_right,
        end,
        delta: Default::default(),
        removed: Vec::new(),
        table_hash: ProducerTable::default().stable_hash(),
        pace: Default::default(),
    }
}

/// The node and its surroundings. Each method that gives the node input returns the effects.
pub struct Rig {
    pub node: Node,
    /// The fake clock. It starts at 0, and each input advances it by a microsecond.
    now: Tick,
    /// The version of the latest metadata update; 0 before the first.
    version: u64,
    /// The token of the latest journal write, or 0. Writes stay unfinished until [`Rig::sync`].
    last_write: Token,
}

impl Rig {
    /// Starts a node with default settings, on a disk that is older than all segments.
    pub fn new(restored: Vec<RestoredReplica>) -> Rig {
        Rig::start(NodeSettings::default(), Some(SegmentId(0)), restored)
    }

    /// Starts a node. `mark` is the first segment id planned after its disk came into use; the node
    /// creates no replica below it. With `None`, metad has not judged the disk yet.
    pub fn start(
        settings: NodeSettings,
        mark: Option<SegmentId>,
        restored: Vec<RestoredReplica>,
    ) -> Rig {
        let mut rig = Rig {
            node: Node::new(ME, INCARNATION, settings, restored),
            now: Tick(0),
            version: 0,
            last_write: Token(0),
        };
        if let Some(mark) = mark {
            rig.admit(mark, SegmentId(0));
        }
        rig
    }

    /// Delivers metad's verdict on the disk.
    pub fn admit(&mut self, create_from: SegmentId, lost_below: SegmentId) -> Effects {
        self.input(Input::Admitted(Verdict {
            create_from,
            lost_below,
        }))
    }

    /// Starts the primary of [`OLD`], begun at offset 0, with append stream 1 open. `tune` changes
    /// the default settings.
    pub fn writing(tune: impl FnOnce(&mut NodeSettings)) -> Rig {
        let mut settings = NodeSettings::default();
        tune(&mut settings);
        let mut rig = Rig::start(settings, Some(SegmentId(0)), Vec::new());
        rig.start_head(old(AS_PRIMARY, SegmentState::Planned));
        rig
    }

    /// Begins the `planned` first segment of a range, with an append stream of the segment's
    /// number.
    pub fn start_head(&mut self, planned: SegmentView) {
        let segment = planned.spec.id;
        let mut head = planned.clone();
        self.see([planned]);
        self.receive(1, segment, Peer::Opened);
        self.receive(3, segment, Peer::Opened);
        (head.state, head.primary_incarnation) = (open(Offset(0)), Some(INCARNATION));
        self.see([head]);
        let stream = StreamId(segment.0);
        self.input(Input::StreamOpen { stream, segment });
    }

    /// Advances the clock by a microsecond and steps the node. Panics if an invariant breaks.
    pub fn input(&mut self, input: Input) -> Effects {
        self.now = self.now.after_us(1);
        let mut out = Vec::new();
        self.node.step(self.now, input, &(), &mut out);
        self.node.assert_invariants();
        for effect in &out {
            if let Effect::Persist { token, .. } = effect {
                self.last_write = *token;
            }
        }
        Effects(out)
    }

    /// Completes all journal writes so far.
    pub fn sync(&mut self) -> Effects {
        let token = self.last_write;
        self.input(Input::Persisted { token })
    }

    /// Delivers a metadata update, which is a full snapshot if `reset`. Does not sync.
    pub fn update(&mut self, reset: bool, items: Vec<MetaItem>) -> Effects {
        self.version += 1;
        self.input(Input::Meta(MetaUpdate {
            version: self.version,
            reset,
            items,
        }))
    }

    /// Delivers changed views and then syncs.
    pub fn see<const COUNT: usize>(&mut self, views: [SegmentView; COUNT]) -> Effects {
        let mut effects = self.update(false, views.map(MetaItem::from).into());
        effects.0.extend(self.sync().0);
        effects
    }

    /// Delivers a message from the node with the id `from`.
    pub fn receive(&mut self, from: u32, segment: SegmentId, msg: Peer) -> Effects {
        self.receive_with(from, segment, msg, Bytes::new())
    }

    /// Like [`Rig::receive`], with the batches in `payload`.
    pub fn receive_with(&mut self, from: u32, id: SegmentId, msg: Peer, payload: Bytes) -> Effects {
        self.input(Input::Peer {
            from: NodeId(from),
            segment: id,
            msg,
            payload,
            trace: None,
        })
    }

    /// Lets fake time pass, with a tick every 100 ms. Does not sync.
    pub fn wait_seconds(&mut self, seconds: u64) -> Effects {
        Effects((0..seconds * 10).flat_map(|_| self.tick().0).collect())
    }

    /// Lets 100 ms pass.
    pub fn tick(&mut self) -> Effects {
        self.now = self.now.after_us(100_000);
        self.input(Input::Tick)
    }

    /// Opens the append stream `id` to [`OLD`], and discards the effects.
    pub fn open_stream(&mut self, id: u64) {
        let stream = StreamId(id);
        let segment = OLD;
        self.input(Input::StreamOpen { stream, segment });
    }

    /// Appends one record of `bytes` on stream 1. `seq` is its stream and producer sequence.
    pub fn append(&mut self, seq: u64, bytes: usize) -> Effects {
        self.append_on(StreamId(1), seq, bytes)
    }

    /// Like [`Rig::append`], on `stream`. All streams use one producer, so a repeated `seq` is a
    /// retry.
    pub fn append_on(&mut self, stream: StreamId, seq: u64, bytes: usize) -> Effects {
        let producer = (ProducerId(5), 0, i32::try_from(seq).unwrap());
        let mut builder = BatchBuilder::new(Compression::None, Some(producer));
        builder.push(1, None, Some(&vec![7; bytes]), &[]).unwrap();
        let batch = builder.build().unwrap();
        self.input(Input::Append {
            stream,
            seq,
            header: BatchHeader::parse(&batch).unwrap(),
            batch,
            resumes: false,
            trace: None,
        })
    }

    /// Panics unless the node is the segment's primary.
    pub fn primary(&self, segment: SegmentId) -> &Primary {
        self.node.primary(segment).unwrap()
    }

    /// Panics unless the node has a replica of the segment.
    pub fn replica(&self, segment: SegmentId) -> &Replica {
        self.node.replica(segment).unwrap()
    }
}

/// Effects in the order in which the node emitted them.
#[derive(Debug)]
pub struct Effects(pub Vec<Effect>);

impl Effects {
    /// Returns the values for which `select` returns `Some`.
    pub fn pick<'a, T>(&'a self, select: impl Fn(&'a Effect) -> Option<T>) -> Vec<T> {
        self.0.iter().filter_map(select).collect()
    }

    /// Returns the index of the first effect that passes `test`.
    pub fn position(&self, test: impl Fn(&Effect) -> bool) -> Option<usize> {
        self.0.iter().position(test)
    }

    pub fn sent_to(&self, node: u32) -> Vec<Peer> {
        self.pick(|effect| match effect {
            Effect::Send { to, msg, .. } if to.0 == node => Some(msg.clone()),
            _ => None,
        })
    }

    /// Returns the offsets of each `Replicate` to `node`, and whether it carries the seal entry.
    pub fn replicated_to(&self, node: u32) -> Vec<(std::ops::Range<u64>, bool)> {
        let summary = |msg| match msg {
            Peer::Replicate {
                base, next, seal, ..
            } => Some((base.0..next.0, seal.is_some())),
            _ => None,
        };
        self.sent_to(node).into_iter().filter_map(summary).collect()
    }

    /// Returns the entries of each journal write for `id`.
    pub fn writes(&self, id: SegmentId) -> Vec<&[Write]> {
        self.pick(|effect| match effect {
            Effect::Persist {
                segment, writes, ..
            } if *segment == id => Some(&writes[..]),
            _ => None,
        })
    }

    pub fn reports(&self) -> Vec<Report> {
        self.pick(|effect| match effect {
            Effect::Report { report, .. } => Some(report.clone()),
            _ => None,
        })
    }

    /// Returns the answers on all append streams.
    pub fn replies(&self) -> Vec<&FromSegd> {
        self.pick(|effect| match effect {
            Effect::Reply { reply, .. } => Some(reply),
            _ => None,
        })
    }

    /// Returns the stream id of each `AppendAck`.
    pub fn acked_streams(&self) -> Vec<u64> {
        self.pick(|effect| match effect {
            Effect::Reply {
                stream,
                reply: FromSegd::AppendAck { .. },
                ..
            } => Some(stream.0),
            _ => None,
        })
    }
}
