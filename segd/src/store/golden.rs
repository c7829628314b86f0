//! The golden bytes of a node's files.

use super::contents::{Contents, Index};
use super::footer::{self, SealedSegment};
use super::{Checkpoint, Summary, clean_stop};
use crate::entry;
use seam_golden::{Golden, sample};
use seam_journal::Disk;
use seam_journal::sim::SimDisk;
use seam_wire::batch::{BatchBuilder, Compression};
use seam_wire::meta::SegmentSpec;
use seam_wire::msg::{Decision, SealEntry};
use seam_wire::table::TableSnapshot;
use seam_wire::{Epoch, Offset, SegmentId};
use segd_core::identity::Identity;
use segd_core::io::Write;

#[test]
fn golden_values() {
    Golden::new("values")
        .stored::<Identity>("Identity")
        .stored::<Checkpoint>("Checkpoint")
        .stored::<SegmentSpec>("SegmentSpec")
        .stored::<TableSnapshot>("TableSnapshot")
        .stored::<SealEntry>("SealEntry")
        .stored::<Decision>("Decision")
        .stored::<Index>("Index")
        .stored::<Summary>("Summary")
        .check();
}

#[test]
fn golden_files() -> anyhow::Result<()> {
    let (segment, start, epoch) = (SegmentId(7), Offset(0), Epoch(3));
    let mut batch = BatchBuilder::new(Compression::None, Some((sample(), 1, 2)));
    batch.push(1, None, Some(b"value"), &[])?;
    let payload = batch.build()?;
    let mut contents = Contents::default();
    contents.add(&payload, 44);
    let writes = [
        ("header", Write::Header { spec: sample() }),
        (
            "start",
            Write::Start {
                start,
                table: sample(),
            },
        ),
        (
            "records",
            Write::Records {
                committed: Offset(3),
                base: start,
                next: Offset(1),
                payload,
            },
        ),
        ("promise", Write::Promise(epoch)),
        ("seal", Write::Seal(sample())),
        ("decided", Write::Decided(sample())),
    ];
    let mut golden = Golden::new("files");
    for (label, write) in writes {
        let envelope = entry::encode(segment, &write).remove(0);
        golden = golden.bytes(label, &[envelope.header, envelope.body].concat());
    }
    let disk = SimDisk::new(1);
    let sealed = SealedSegment {
        spec: sample(),
        start,
        decision: sample(),
    };
    footer::write(
        &*disk.create("footer")?,
        *b"file tag",
        sealed,
        (&contents, 9),
        sample(),
    )?;
    clean_stop::write(&disk, &sample())?;
    for name in ["footer", "stopped-clean"] {
        golden = golden.bytes(name, &disk.contents(name).expect("written"));
    }
    golden
        .bytes("tombstone", &entry::tombstone(segment).header)
        .bytes(
            "position in a journal entry",
            &entry::encode_position(0x0102),
        )
        .check();
    Ok(())
}
