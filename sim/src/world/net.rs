//! The state of the simulated network: delays, cuts, pipes and links. Times are in microseconds.
//!
//! A *pipe* is a stream between two processes that delivers every frame in order until it breaks. A
//! *link* carries messages from one segd node to another. Depending on the plan, a link keeps their
//! order per segment, or reorders, loses and duplicates them.

use super::event::Proc;
use super::plan::{NetPlan, Sizes};
use super::rng::{Rng, lane_between};
use bytes::Bytes;
use seam_wire::SegmentId;
use seam_wire::meta::MetaUpdate;
use seam_wire::msg::{FromRouter, FromSegd, ToRouter, ToSegd};
use std::collections::BTreeMap;

/// Identifies a pipe. Ids are never reused in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PipeId(pub u64);

/// One message on a pipe. `Bytes` is the payload: record batches, or empty.
#[derive(Clone, Debug)]
pub enum Frame {
    ToRouter(ToRouter, Bytes),
    FromRouter(FromRouter, Bytes),
    ToSegd(SegmentId, ToSegd, Bytes),
    FromSegd(FromSegd, Bytes),
    /// Asks a metad member for all metadata changes after version `after`.
    Watch {
        after: u64,
    },
    Update(MetaUpdate),
    /// The sender closes the pipe.
    Fin,
}

pub struct Pipe {
    /// The process that opened the pipe, then the one that it dialed, each with its incarnation.
    pub ends: [(Proc, u32); 2],
    /// The traffic sent by each of `ends`.
    pub flows: [Flow; 2],
}

/// One direction of a pipe.
#[derive(Default)]
pub struct Flow {
    /// The latest arrival time scheduled so far.
    pub last_arrival: u64,
    /// The number of frames sent.
    pub sent: u64,
    /// The number of frames handed to the receiver.
    pub received: u64,
    /// The frames that wait for a cut to end or for an earlier frame, by number.
    pub stalled: BTreeMap<u64, SentFrame>,
}

impl Flow {
    /// Holds a frame back in `stalled`.
    pub fn stall(&mut self, sent: SentFrame) {
        self.stalled.insert(sent.number, sent);
    }
}

impl Pipe {
    fn side(&self, who: Proc) -> usize {
        usize::from(self.ends[0].0 != who)
    }

    /// Returns the process at the other end from `who`, with its incarnation.
    pub fn peer(&self, who: Proc) -> (Proc, u32) {
        self.ends[1 - self.side(who)]
    }
}

/// A frame in transit.
#[derive(Clone, Debug)]
pub struct SentFrame {
    pub pipe: PipeId,
    pub from: Proc,
    /// The frame's position in its direction of the pipe, from 0.
    pub number: u64,
    pub frame: Frame,
}

/// A link from one segd node to another.
#[derive(Clone, Copy, Default)]
pub struct Link {
    pub up: bool,
    /// The number of times that the link has broken. Messages from an earlier epoch are dropped.
    pub epoch: u32,
}

pub struct Net {
    pub plan: NetPlan,
    sizes: Sizes,
    /// A generator for each (sender, receiver) pair, so that traffic on one does not affect
    /// another.
    dice: Vec<Rng>,
    /// The fixed part of each pair's delay.
    base: Vec<u64>,
    /// The number of active cuts on each pair.
    cuts: Vec<u8>,
    pub pipes: BTreeMap<PipeId, Pipe>,
    next_pipe: u64,
    /// The link of each (sender, receiver) pair of nodes.
    pub links: Vec<Link>,
    /// The latest arrival time for each (sending node, receiving node, segment), to keep order.
    last_peer: BTreeMap<(u8, u8, SegmentId), u64>,
}

/// The outcome of sending a message on a link.
pub enum Sent {
    /// The link is down, so the message is dropped.
    Nowhere,
    /// The message is lost at random, and the link stays up.
    Lost,
    /// The message arrives at time `at`. A duplicate arrives at `again`, if that is set.
    Arrives { at: u64, again: Option<u64> },
    /// The message is lost, and the caller must break the link.
    Broke,
}

impl Net {
    pub fn new(plan: NetPlan, sizes: Sizes, seed: u64) -> Self {
        let n = sizes.all();
        let pairs = sizes
            .procs()
            .flat_map(|from| sizes.procs().map(move |to| (from, to)));
        let mut dice: Vec<Rng> = pairs
            .map(|(from, to)| Rng::new(seed, lane_between(from, to)))
            .collect();
        let base = dice
            .iter_mut()
            .map(|rng| rng.between(plan.base_min_us, plan.base_max_us))
            .collect();
        Net {
            plan,
            sizes,
            dice,
            base,
            cuts: vec![0; n * n],
            pipes: BTreeMap::new(),
            next_pipe: 0,
            links: vec![Link::default(); usize::from(sizes.segds) * usize::from(sizes.segds)],
            last_peer: BTreeMap::new(),
        }
    }

    fn pair(&self, from: Proc, to: Proc) -> usize {
        self.sizes.index(from) * self.sizes.all() + self.sizes.index(to)
    }

    /// Draws the one-way delay of one message.
    pub fn delay(&mut self, from: Proc, to: Proc) -> u64 {
        let pair = self.pair(from, to);
        let (base, dice) = (self.base[pair], &mut self.dice[pair]);
        let jitter = dice.between(0, self.plan.jitter_us);
        let slow = if dice.chance(self.plan.slow_ppm) {
            dice.between(0, self.plan.slow_us)
        } else {
            0
        };
        (base + jitter + slow).max(1)
    }

    /// Blocks traffic in one direction. Cuts can overlap, and each needs its own `uncut`.
    pub fn cut(&mut self, from: Proc, to: Proc) {
        let pair = self.pair(from, to);
        self.cuts[pair] += 1;
    }

    pub fn uncut(&mut self, from: Proc, to: Proc) {
        let pair = self.pair(from, to);
        self.cuts[pair] = self.cuts[pair].saturating_sub(1);
    }

    pub fn is_cut(&self, from: Proc, to: Proc) -> bool {
        self.cuts[self.pair(from, to)] > 0
    }

    /// Ends all cuts, and stops random losses, duplicates, breaks and delay spikes.
    pub fn heal(&mut self) {
        self.cuts.fill(0);
        self.plan.loss_ppm = 0;
        self.plan.dup_ppm = 0;
        self.plan.break_ppm = 0;
        self.plan.slow_ppm = 0;
    }

    /// Creates a pipe between `ends`, which are as in [`Pipe::ends`].
    pub fn open(&mut self, ends: [(Proc, u32); 2]) -> PipeId {
        let (id, flows) = (PipeId(self.next_pipe), Default::default());
        self.next_pipe += 1;
        self.pipes.insert(id, Pipe { ends, flows });
        id
    }

    /// Returns the direction of `pipe` in which `from` sends, or `None` if the pipe has ended.
    pub fn flow(&mut self, pipe: PipeId, from: Proc) -> Option<&mut Flow> {
        let pipe = self.pipes.get_mut(&pipe)?;
        Some(&mut pipe.flows[pipe.side(from)])
    }

    /// Returns the pipes that have `who` at either end.
    pub fn pipes_of(&self, who: Proc) -> Vec<PipeId> {
        let pipes = self.pipes.iter();
        let own = pipes.filter(|(_, pipe)| pipe.ends.iter().any(|(end, _)| *end == who));
        own.map(|(id, _)| *id).collect()
    }

    /// Returns the link between the nodes with these indexes.
    pub fn link(&mut self, from: u8, to: u8) -> &mut Link {
        &mut self.links[usize::from(from) * usize::from(self.sizes.segds) + usize::from(to)]
    }

    /// Draws what happens to one message between the nodes with these indexes.
    pub fn send_peer(&mut self, now: u64, from: u8, to: u8, segment: SegmentId) -> Sent {
        if !self.link(from, to).up {
            return Sent::Nowhere;
        }
        let (a, b) = (Proc::Segd(from), Proc::Segd(to));
        let pair = self.pair(a, b);
        if self.dice[pair].chance(self.plan.break_ppm) {
            return Sent::Broke;
        }
        let at = now + self.delay(a, b);
        if self.plan.ordered {
            let last = self.last_peer.entry((from, to, segment)).or_default();
            let at = at.max(*last + 1);
            *last = at;
            return Sent::Arrives { at, again: None };
        }
        if self.dice[pair].chance(self.plan.loss_ppm) {
            return Sent::Lost;
        }
        let again = self.dice[pair].chance(self.plan.dup_ppm);
        let again = again.then(|| now + self.delay(a, b) + self.dice[pair].between(0, 50_000));
        Sent::Arrives { at, again }
    }
}
