//! The fixed inputs. Each step of a script takes one append through one part of the data path, and
//! asserts its outcome.

use crate::range::{self, Nodes, PRIMARY, RANGE, STREAM};
use bytes::Bytes;
use seamlog_sdk_core::accumulate::{Accumulator, BatchSettings};
use seamlog_wire::batch::{self, BatchBuilder, BatchHeader, BatchLimits, Compression};
use seamlog_wire::msg::{FromSegd, ToSegd};
use seamlog_wire::{Machine, Offset, ProducerId, Tick, frame::Frame};
use std::assert_matches;

/// Carries out the append with the given number. The numbers count from 0.
pub type Step = Box<dyn FnMut(u64)>;
/// A script's name, and the function that sets it up.
type Script = (&'static str, fn() -> Step);

pub const SCRIPTS: [Script; 5] = [
    ("batches", batches),
    ("frames", frames),
    ("producer", producer),
    ("router", router),
    ("segd", segd),
];

const VALUE: &[u8] = &[7; 1024];

/// Returns a producer's batch number `seq`, with `records` records.
fn batch_of(seq: u64, records: u64) -> Bytes {
    let stamp = (ProducerId(5), 0, (seq * records) as i32);
    let mut builder = BatchBuilder::new(Compression::None, Some(stamp));
    for _ in 0..records {
        builder.push(1, None, Some(VALUE), &[]).expect("it fits");
    }
    builder.build().expect("it has records")
}

/// Returns the time of append number `seq`. Appends are 100 us apart.
fn time_of(seq: u64) -> Tick {
    Tick(1000 + seq * 100)
}

/// Steps `core` at the time of append number `seq`, and returns its effects.
fn step<M: Machine>(core: &mut M, seq: u64, input: M::Input, shared: &M::Shared) -> Vec<M::Effect> {
    let mut effects = Vec::new();
    core.step(time_of(seq), input, shared, &mut effects);
    effects
}

/// Builds, verifies and decodes a batch of 16 records.
fn batches() -> Step {
    Box::new(|seq| {
        let batch = batch_of(seq, 16);
        batch::verify_with(&batch, &BatchLimits::default()).expect("valid");
        assert_eq!(batch::records(&batch).expect("valid").len(), 16);
    })
}

/// Encodes and decodes an append's frame.
fn frames() -> Step {
    let batch = batch_of(0, 1);
    Box::new(move |seq| {
        let frame = Frame::new(ToSegd::Append { seq }).payload(batch.clone());
        let decoded = Frame::from_bytes(frame.encode().expect("it fits").to_bytes());
        assert_eq!(decoded.map(|it| it.msg), Ok(frame.msg));
    })
}

/// Takes a record from the application to its batch, and its ack back.
fn producer() -> Step {
    use seamlog_sdk_core::producer::{Effect, Input, RangeProducer};
    let mut records = Accumulator::new(BatchSettings {
        linger_us: 0,
        deadline_us: 30_000_000,
        max_batch_bytes: 1 << 20,
        compression: Compression::None,
    });
    let mut core = RangeProducer::new(ProducerId(5), Default::default());
    let [Effect::Open { stream, .. }] = step(&mut core, 0, Input::Connect, &())[..] else {
        panic!("the producer opens no stream");
    };
    step(&mut core, 0, Input::Opened { stream }, &());
    let record = seamlog_sdk_core::Record::new(VALUE);
    Box::new(move |seq| {
        records.push(Tick(0), &record, ()).expect("it fits");
        let batch = records.take(Tick(0)).expect("it does not linger");
        step(&mut core, seq, Input::Batch(batch), &());
        let ack = Input::Ack {
            stream,
            seq,
            base_offset: Offset(seq),
        };
        let effects = step(&mut core, seq, ack, &());
        assert_matches!(effects[..], [Effect::Done { result: Ok(_), .. }]);
    })
}

/// Forwards an append to the primary, and its ack to the client.
fn router() -> Step {
    use router_core::forwarder::*;
    let mut chains = router_core::Chains::default();
    for update in range::updates() {
        chains.apply(update);
    }
    let mut core = RangeForwarder::new(RANGE, Default::default(), 0);
    let up = UpstreamId(0);
    let msg = FromSegd::AppendOpened;
    let batch = batch_of(0, 1);
    step(&mut core, 0, Input::ChainChanged, &chains);
    step(&mut core, 0, Input::FromSegd { up, msg }, &chains);
    Box::new(move |seq| {
        let append = ClientAppend {
            client: ClientStream(0),
            seq,
            producer: Some(ProducerSeq {
                id: ProducerId(5),
                epoch: 0,
                base_sequence: seq as i32,
            }),
            sequencing: Sequencing::Strict,
            payload: batch.clone(),
            received: Tick(0),
            deadline: Tick(60_000_000),
            trace: None,
        };
        step(&mut core, seq, Input::Append(append), &chains);
        let base_offset = Offset(seq);
        let msg = FromSegd::AppendAck { seq, base_offset };
        let effects = step(&mut core, seq, Input::FromSegd { up, msg }, &chains);
        assert_matches!(effects[..], [Effect::AckClient { .. }]);
    })
}

/// Takes an append through a primary and its two followers, with disks that sync at once.
fn segd() -> Step {
    let mut nodes = Nodes::start();
    Box::new(move |seq| {
        let batch = batch_of(seq, 1);
        let append = segd_core::io::Input::Append {
            stream: STREAM,
            seq,
            header: BatchHeader::parse(&batch).expect("valid"),
            batch,
            resumes: false,
            trace: None,
        };
        assert_eq!(nodes.deliver(time_of(seq), PRIMARY, append), 1);
    })
}
