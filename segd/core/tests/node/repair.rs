//! Tests how a copy is put together from sources that are partial, wrong or silent.

use bytes::Bytes;
use seamlog_wire::batch::{self, BatchBuilder, BatchHeader, Compression};
use seamlog_wire::copies::{Digest, Repair};
use seamlog_wire::{NodeId, Offset, SegmentId};
use segd_core::repair::{Assembly, RepairStep, source_rankings};
use std::ops::Range;

/// Returns the batches of a picture with one character for every two offsets: a letter is a batch
/// with that content, `W` a batch of four records, `!` a corrupt batch, and `.` nothing.
fn batches(picture: &str) -> Vec<Bytes> {
    let present = (0..)
        .step_by(2)
        .zip(picture.bytes())
        .filter(|(_, mark)| *mark != b'.');
    let build = |(base, mark)| {
        let mut builder = BatchBuilder::new(Compression::None, None);
        for _ in 0..if mark == b'W' { 4 } else { 2 } {
            builder.push(1, None, Some(&[mark]), &[]).expect("it fits");
        }
        let mut bytes = builder.build().expect("a batch").to_vec();
        *bytes.last_mut().expect("a byte") ^= u8::from(mark == b'!');
        batch::stamped(bytes.into(), Offset(base)).expect("valid")
    };
    present.map(build).collect()
}

fn offsets(batch: &Bytes) -> Range<Offset> {
    let header = BatchHeader::parse(batch).expect("valid");
    header.base_offset..header.next_offset()
}

fn digest(batches: &[Bytes]) -> Digest {
    let headers = batches.iter().flat_map(batch::headers).flatten();
    headers.fold(Digest::EMPTY, |digest, header| digest.with(&header))
}

/// A repair on node 0 of a segment whose true content is `abcd`.
struct Repairing {
    order: Repair,
    /// The batches of the partial copy so far.
    part: Vec<Bytes>,
    /// The number of batches that came from other nodes.
    pulled: usize,
}

impl Repairing {
    fn resuming(part: &str) -> Self {
        let digest = Some(digest(&batches("abcd")));
        let order = Repair {
            segment: SegmentId(0),
            sources: Vec::new(),
            digest,
            holes: Vec::new(),
        };
        Repairing {
            order,
            part: batches(part),
            pulled: 0,
        }
    }

    /// Runs all attempts against nodes with these pictures; `?` is a silent node.
    fn run(&mut self, nodes: &[&str]) -> RepairStep {
        self.order.sources = (1..nodes.len() as u32).map(NodeId).collect();
        for ranking in source_rankings(NodeId(0), &self.order, |_| false) {
            let from = self.part.last().map_or(Offset(0), |last| offsets(last).end);
            let mut assembly =
                Assembly::new(&self.order, &ranking, from..Offset(8), digest(&self.part));
            loop {
                match assembly.step() {
                    RepairStep::Read { node, .. } if nodes[node.0 as usize] == "?" => {
                        assembly.on_silence(node)
                    }
                    RepairStep::Read {
                        node,
                        offsets: wanted,
                    } => {
                        let fits = |it: &Bytes| {
                            (wanted.start.plus(1)..=wanted.end).contains(&offsets(it).end)
                        };
                        let found = batches(nodes[node.0 as usize]).into_iter().find(fits);
                        self.pulled += usize::from(node.0 > 0 && found.is_some());
                        let _ = assembly.on_batches(node, found.unwrap_or_default());
                    }
                    RepairStep::Write(batch) => self.part.push(batch),
                    RepairStep::Mismatch => break self.part.clear(),
                    last => return last,
                }
            }
        }
        RepairStep::Mismatch
    }

    /// Asserts that the repair yields the true copy, and returns the number of pulled batches.
    fn succeeds(mut self, nodes: &[&str]) -> usize {
        assert_eq!(
            (self.run(nodes), self.part),
            (RepairStep::Close, batches("abcd")),
            "{nodes:?}"
        );
        self.pulled
    }
}

#[test]
fn a_repair_pulls_only_what_its_own_file_and_its_partial_copy_lack() {
    assert_eq!(Repairing::resuming("").succeeds(&["", "abcd"]), 4);
    assert_eq!(Repairing::resuming("").succeeds(&["a.cd", "abcd"]), 1);
    assert_eq!(Repairing::resuming("abc").succeeds(&["", "abcd"]), 1);
}

#[test]
fn stale_bytes_and_bad_sources_never_reach_a_closed_copy() {
    for bad in ["ax", "xbcd", "W.", "aW.d", "a!cd", "?"] {
        Repairing::resuming("").succeeds(&[bad, "abcd"]);
        Repairing::resuming("").succeeds(&["", bad, "abcd"]);
        assert_ne!(Repairing::resuming("").run(&["", bad]), RepairStep::Close);
    }
    Repairing::resuming("ax").succeeds(&["abcd"]);
}

#[test]
fn without_a_digest_the_own_bytes_are_the_last_resort() {
    let mut repairing = Repairing::resuming("");
    repairing.order.digest = None;
    repairing.succeeds(&["axcd", "ab.d"]);
}

#[test]
fn a_silent_source_interrupts_the_repair_and_makes_no_hole() {
    let mut repairing = Repairing::resuming("");
    assert_eq!(
        repairing.run(&["a...", "?", "ab.d"]),
        RepairStep::Interrupted
    );
    assert_eq!(repairing.succeeds(&["", "abcd"]), 4);
}

/// Tries every way in which three copies can be corrupt.
#[test]
fn the_holes_are_exactly_what_no_node_has_and_their_digest_is_foretold() {
    let picture = |bits: u32| {
        String::from_iter(
            "abcd"
                .char_indices()
                .map(|(at, mark)| if bits >> at & 1 == 1 { mark } else { '.' }),
        )
    };
    for bits in 0..1 << 12 {
        let nodes = [bits, bits >> 4, bits >> 8].map(picture);
        let nodes = nodes.each_ref().map(String::as_str);
        let union = picture(bits | bits >> 4 | bits >> 8);
        let mut repairing = Repairing::resuming("");
        let RepairStep::Unreadable { holes, patched } = repairing.run(&nodes) else {
            repairing.succeeds(&nodes);
            continue;
        };
        let lost = (0..8).filter(|offset| union.as_bytes()[*offset as usize / 2] == b'.');
        assert!(
            holes
                .iter()
                .flat_map(|hole| hole.start.0..hole.end.0)
                .eq(lost),
            "{nodes:?}"
        );
        assert!(
            holes.windows(2).all(|pair| pair[0].end < pair[1].start),
            "{holes:?}"
        );
        (repairing.order.holes, repairing.order.digest) = (holes, Some(patched));
        // A full copy that returns now changes nothing.
        assert_eq!(repairing.run(&["abcd"]), RepairStep::Close);
        assert_eq!(digest(&repairing.part), patched);
        repairing.part.retain(|entry| entry.len() != batch::GAP_LEN);
        assert_eq!(repairing.part, batches(&union));
    }
}
