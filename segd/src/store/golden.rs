//! The golden bytes of a node's files.

use super::contents::{Contents, Index};
use super::footer::{self, SealedSegment};
use super::time_index::Stretches;
use super::{Checkpoint, Summary, clean_stop};
use crate::store::entry::{self, Content};
use seamlog_golden::{Golden, sample};
use seamlog_journal::Disk;
use seamlog_journal::sim::SimDisk;
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Epoch, Offset, SegmentId};
use segd_core::identity::Identity;
use segd_core::io::Write;
use std::assert_matches;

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
        .stored::<Stretches>("Stretches")
        .stored::<Summary>("Summary")
        .check();
}

/// Returns a spec as the watch brings it below format level 4, without the added settings.
fn spec() -> SegmentSpec {
    let mut spec = sample::<SegmentSpec>();
    spec.config = spec.config.at_level(seamlog_wire::codec::FIRST_LEVEL);
    spec
}

/// Returns a table without transactions, which must keep the bytes of release 0.2.
fn table() -> TableSnapshot {
    let mut table = sample::<TableSnapshot>();
    table.entries[0].txn = Default::default();
    table.entries[0].checksums_since_abort = None;
    table
}

#[test]
fn golden_files() -> anyhow::Result<()> {
    let segment = SegmentId(7);
    let start = Offset(0);
    let epoch = Epoch(3);
    let mut batch = BatchBuilder::new(Compression::None, Some((sample(), 1, 2)));
    batch.push(1, None, Some(b"value"), &[])?;
    let payload = batch.build()?;
    let mut contents = Contents::default();
    contents.add(&payload, 44);
    let writes = [
        ("header", Write::Header { spec: spec() }),
        (
            "start",
            Write::Start {
                start,
                table: table(),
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
        spec: spec(),
        start,
        decision: sample(),
    };
    footer::write(
        &*disk.create("footer")?,
        *b"file tag",
        sealed,
        (&contents, 9),
        Some(table()),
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

/// Sealed segments are never rewritten, so every release must read these bytes.
#[test]
fn a_segment_of_the_first_release_stays_readable() -> anyhow::Result<()> {
    let stored = seamlog_golden::frozen("files-0.1.0");
    let read = |label: &str| entry::decode(&stored[label].clone().into()).map(|it| it.1);
    let (Content::Header(spec), Content::Batch { batch, .. }) = (read("header")?, read("records")?)
    else {
        panic!("the envelopes have changed their kinds");
    };
    assert_eq!(
        (spec.id, spec.config.retention_ms),
        (SegmentId(0x32fc), 0x42f8)
    );
    let records = seamlog_wire::batch::records(&batch)?;
    assert_eq!(records[0].value.as_deref(), Some(&b"value"[..]));
    let end = Offset(0x6bb6);
    assert_matches!(read("start")?, Content::Start { table, .. } if table != Default::default());
    assert_matches!(read("promise")?, Content::Promise(Epoch(3)));
    assert_matches!(read("seal")?, Content::Seal(it) if it.end == end);
    assert_matches!(read("decided")?, Content::Decided(it) if it.end == end);

    let disk = SimDisk::new(1);
    seamlog_journal::whole::replace(&disk, "footer", &[&stored["footer"]])?;
    let file = disk.open("footer")?;
    let summary: Summary = footer::read_piece(spec.id, &file, 0x8b)?;
    footer::read_piece::<Index>(spec.id, &file, summary.layout.index_at)?;
    footer::read_piece::<Option<TableSnapshot>>(spec.id, &file, summary.layout.table_at)?;
    assert_eq!((summary.spec, summary.decision.end), (spec, end));
    Ok(())
}
