//! Puts one copy together, batch by batch, from sources that may each have only parts of it.
//!
//! Offsets are a hole only if every source has answered that it cannot read them. After the first
//! hole the assembly writes nothing more. It reads on, to find all holes and the digest that the
//! copy would have with a gap entry for each.
//!
//! A gap entry is a batch without records that stands for a hole. The leader's repair order lists
//! the accepted holes, which an operator has given up; the assembly writes their gap entries and
//! goes on. A digest is a hash of all batches, and a batch is sound if its checksum is right.

use crate::traps::{self, Trap};
use bytes::Bytes;
use seamlog_wire::batch::{self, BatchHeader};
use seamlog_wire::copies::{Digest, MAX_HOLES, Repair};
use seamlog_wire::{NodeId, Offset};
use std::ops::Range;

/// What the shell does next for an [`Assembly`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// Read sound batches on `node`, which may be this one. Then call [`Assembly::on_batches`] or
    /// [`Assembly::on_silence`].
    Read {
        node: NodeId,
        offsets: Range<Offset>,
    },
    /// Append these batches to the partial copy.
    Write(Bytes),
    /// The copy is complete, and has the order's digest if the order names one.
    Close,
    /// The batches so far do not fit the digest, the accepted holes or a source. Discard them.
    Mismatch,
    /// Only a source that failed may have the next batch. Keep the partial copy for another try.
    Interrupted,
    /// No source can read `holes`, which include the accepted ones. A copy with gap entries in
    /// their place would have the digest `patched`.
    Unreadable {
        holes: Vec<Range<Offset>>,
        patched: Digest,
    },
    /// There are more than [`MAX_HOLES`] holes.
    TooManyHoles,
}

/// What a source has shown so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceState {
    /// The source has none of the missing batches below this offset.
    UsefulFrom(Offset),
    /// The source did not answer, or sent nonsense.
    Failed,
    /// The source has a batch that overlaps the end of the copy so far. One of the two is wrong.
    Conflicting,
}

/// One attempt to complete a partial copy.
#[derive(Clone, Debug)]
pub struct Assembly {
    /// The order, without the holes that the assembly has passed.
    order: Repair,
    /// The sources, the most preferred first.
    sources: Vec<(NodeId, SourceState)>,
    /// The offsets that are still to be found.
    missing: Range<Offset>,
    /// The digest of all batches and holes before `missing`.
    digest: Digest,
    /// All holes before `missing`.
    holes: Vec<Range<Offset>>,
    /// One of `holes` is not in the order.
    has_new_hole: bool,
    /// The batches for the next `Write`.
    unwritten: Option<Bytes>,
}

/// Returns the order of preference among the sources and `me`, for the first attempt and for the
/// one after each [`RepairStep::Mismatch`]. Each node comes first once, and then the first ranking
/// is repeated.
///
/// The node `me` prefers its own bytes only if a committed digest will prove them: a replica from a
/// restored disk can have sound batches that are not the decided ones. `is_silent` tells which
/// nodes have recently failed to answer; the first attempt asks them last.
pub fn source_rankings(
    me: NodeId,
    order: &Repair,
    is_silent: impl Fn(NodeId) -> bool,
) -> Vec<Vec<NodeId>> {
    let mut nodes = order.sources.clone();
    nodes.retain(|node| *node != me);
    if order.digest.is_some() {
        nodes.insert(0, me);
    } else {
        nodes.push(me);
    }
    nodes.sort_by_key(|node| is_silent(*node));
    // The last ranking repeats the first, which may have failed for the partial copy's sake.
    (0..=nodes.len())
        .map(|turn| [&nodes[turn..], &nodes[..turn]].concat())
        .collect()
}

impl Assembly {
    /// Continues a partial copy that lacks the offsets `missing`, has `digest` so far, and has no
    /// gap entry for any of the order's holes yet. Asks only the nodes in `ranking`, in that order.
    pub fn new(order: &Repair, ranking: &[NodeId], missing: Range<Offset>, digest: Digest) -> Self {
        let untried = SourceState::UsefulFrom(missing.start);
        Assembly {
            order: order.clone(),
            sources: ranking.iter().map(|node| (*node, untried)).collect(),
            missing,
            digest,
            holes: Vec::new(),
            has_new_hole: false,
            unwritten: None,
        }
    }

    /// Returns the next step. Every step but `Read` and `Write` ends the attempt.
    pub fn step(&mut self) -> RepairStep {
        loop {
            if let Some(batches) = self.unwritten.take().filter(|_| !self.has_new_hole) {
                return RepairStep::Write(batches);
            }
            let offsets = self.wanted();
            let hole = match self.order.holes.first() {
                Some(hole) if hole.start < offsets.start || hole.end > self.missing.end => {
                    return RepairStep::Mismatch;
                }
                Some(hole) if hole.start == offsets.start => self.order.holes.remove(0),
                _ if offsets.is_empty() => return self.result(),
                _ => match self.find_hole(offsets) {
                    Ok(hole) => {
                        self.has_new_hole = true;
                        hole
                    }
                    Err(step) => return step,
                },
            };
            if self.holes.len() == MAX_HOLES {
                return RepairStep::TooManyHoles;
            }
            let Ok(entry) = batch::gap(hole.start, hole.start.until(hole.end)) else {
                return RepairStep::Mismatch;
            };
            let header = BatchHeader::parse(&entry).expect("a new gap entry is valid");
            self.advance(&[header], entry);
            self.holes.push(hole);
        }
    }

    /// Takes the answer to `Read`. Batches that start later than asked, or none, only show which
    /// offsets `node` lacks. Fails, and asks `node` no more, if the batches are malformed.
    pub fn on_batches(&mut self, node: NodeId, batches: Bytes) -> Result<(), String> {
        let wanted = self.wanted();
        let headers = verify(&batches, wanted.end);
        let headers = headers.inspect_err(|_| self.set(node, SourceState::Failed))?;
        let base = headers
            .first()
            .map_or(wanted.end, |first| first.base_offset);
        match base.cmp(&wanted.start) {
            std::cmp::Ordering::Less => self.set(node, SourceState::Conflicting),
            std::cmp::Ordering::Equal => self.advance(&headers, batches),
            std::cmp::Ordering::Greater => self.set(node, SourceState::UsefulFrom(base)),
        }
        Ok(())
    }

    /// Notes that `node` did not answer `Read`. This attempt asks it no more.
    pub fn on_silence(&mut self, node: NodeId) {
        if traps::active(Trap::SilenceIsHole) {
            return self.set(node, SourceState::UsefulFrom(self.missing.end));
        }
        self.set(node, SourceState::Failed);
    }

    /// Continues after [`RepairStep::Interrupted`], and asks the sources that have failed again.
    pub fn retry(&mut self) {
        let sources = self.sources.iter_mut();
        for (_, state) in sources.filter(|it| it.1 == SourceState::Failed) {
            *state = SourceState::UsefulFrom(self.missing.start);
        }
    }

    /// Returns the missing offsets up to the next accepted hole.
    fn wanted(&self) -> Range<Offset> {
        let hole = self.order.holes.first();
        self.missing.start..hole.map_or(self.missing.end, |hole| hole.start)
    }

    /// Returns the hole at the start of `offsets`, or the step to take if there may be none.
    fn find_hole(&self, offsets: Range<Offset>) -> Result<Range<Offset>, RepairStep> {
        let mut end = offsets.end;
        let mut doubt = None;
        for &(node, state) in &self.sources {
            match state {
                SourceState::UsefulFrom(at) if at <= offsets.start => {
                    return Err(RepairStep::Read { node, offsets });
                }
                SourceState::UsefulFrom(at) => end = end.min(at),
                SourceState::Failed => doubt = Some(RepairStep::Interrupted),
                SourceState::Conflicting => doubt = doubt.or(Some(RepairStep::Mismatch)),
            }
        }
        doubt.map_or(Ok(offsets.start..end), Err)
    }

    fn result(&mut self) -> RepairStep {
        if self.has_new_hole {
            let holes = std::mem::take(&mut self.holes);
            let patched = self.digest;
            RepairStep::Unreadable { holes, patched }
        } else if self
            .order
            .digest
            .is_some_and(|digest| digest != self.digest)
        {
            RepairStep::Mismatch
        } else {
            RepairStep::Close
        }
    }

    fn advance(&mut self, headers: &[BatchHeader], batches: Bytes) {
        for header in headers {
            self.digest = self.digest.with(header);
            self.missing.start = header.next_offset();
        }
        self.unwritten = Some(batches);
    }

    fn set(&mut self, node: NodeId, state: SourceState) {
        for source in self.sources.iter_mut().filter(|(id, _)| *id == node) {
            source.1 = state;
        }
    }
}

/// Returns the headers of `batches`, which must be intact, consecutive, and end by `until`.
fn verify(batches: &Bytes, until: Offset) -> Result<Vec<BatchHeader>, String> {
    let mut headers: Vec<BatchHeader> = Vec::new();
    for batch in batch::split(batches.clone()) {
        let header =
            batch.and_then(|batch| batch::verify_crc(&batch).and(BatchHeader::parse(&batch)));
        let header = header.map_err(|why| why.to_string())?;
        let base = header.base_offset;
        let next = header.next_offset();
        if next > until
            || headers
                .last()
                .is_some_and(|last| last.next_offset() != base)
        {
            return Err(format!("the batch {base}..{next} is out of place"));
        }
        headers.push(header);
    }
    Ok(headers)
}
