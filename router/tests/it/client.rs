//! A bare client of the router. Each `expect_` method panics on any other message.

use crate::world::TIMEOUT;
use bytes::Bytes;
use quinn::Connection;
use seamlog_transport::stream::{FrameReader, FrameWriter, open_bi};
use seamlog_wire::batch::{BatchBuilder, Compression, headers};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};
use seamlog_wire::{Certainty, ProducerId, WireError};

/// One stream to the router.
pub struct TestStream {
    pub writer: FrameWriter,
    pub reader: FrameReader,
}

impl TestStream {
    /// Opens a stream with `request` as its first frame.
    pub async fn open(connection: &Connection, request: ToRouter) -> Self {
        let (send, recv) = open_bi(connection, TIMEOUT).await.unwrap();
        let mut writer = FrameWriter::new(send);
        let reader = FrameReader::new(recv);
        writer.write(&Frame::new(request)).await.unwrap();
        TestStream { writer, reader }
    }

    /// Asks for a read stream on the topic `t`, without reading the answer. With `follow` it goes
    /// on past the present end.
    pub async fn tail(connection: &Connection, from: TailFrom, follow: bool) -> Self {
        let request = ToRouter::TailOpen {
            topic: "t".to_owned(),
            topic_id: None,
            range_index: 0,
            from,
            follow,
            isolation: Default::default(),
        };
        Self::open(connection, request).await
    }

    /// Sends `batch` as append number `seq`.
    pub async fn append(&mut self, seq: u64, batch: Bytes) {
        let frame = Frame::new(ToRouter::Append { seq }).payload(batch);
        self.writer.write(&frame).await.unwrap();
    }

    /// Appends `batch`, waits for its ack and returns its offset.
    pub async fn commit(&mut self, seq: u64, batch: Bytes) -> u64 {
        self.append(seq, batch).await;
        let (acked, offset) = self.expect_ack().await;
        assert_eq!(acked, seq);
        offset
    }

    /// Returns the next frame. Panics at the end of the stream or after `TIMEOUT`.
    pub async fn next(&mut self) -> Frame<FromRouter> {
        let read = tokio::time::timeout(TIMEOUT, self.reader.read()).await;
        read.unwrap().unwrap().expect("the stream has ended")
    }

    /// Reads an ack, and returns its `seq` and its offset.
    pub async fn expect_ack(&mut self) -> (u64, u64) {
        match self.next().await.msg {
            FromRouter::AppendAck { seq, base_offset } => (seq, base_offset.0),
            other => panic!("{other:?}"),
        }
    }

    /// Reads the failure of append number `failed`.
    pub async fn expect_append_error(&mut self, failed: u64) -> WireError {
        match self.next().await.msg {
            FromRouter::AppendError { seq, error } if seq == failed => error,
            other => panic!("{other:?}"),
        }
    }

    /// Reads a definite error that ends the stream.
    pub async fn expect_error(&mut self) -> WireError {
        match self.next().await.msg {
            FromRouter::Error { error } if error.certainty == Certainty::Definite => error,
            other => panic!("{other:?}"),
        }
    }

    /// Reads the confirmation of a tail that starts at offset `at`.
    pub async fn expect_start(mut self, at: u64) -> Self {
        match self.next().await.msg {
            FromRouter::TailOpened { start, .. } if start.0 == at => self,
            other => panic!("{other:?}"),
        }
    }

    /// Reads batches that cover exactly `offsets`.
    pub async fn expect_records(&mut self, offsets: std::ops::Range<u64>) {
        let mut next = seamlog_wire::Offset(offsets.start);
        while next.0 != offsets.end {
            let frame = self.next().await;
            for header in headers(&frame.payload).map(Result::unwrap) {
                assert_eq!(header.base_offset, next);
                next = header.next_offset();
            }
            assert_eq!(frame.msg, FromRouter::Records { next });
        }
    }
}

/// Builds a batch of `records` records with a value of `bytes` bytes each. With a `sequence` for
/// its first record it belongs to producer 5, and otherwise to none.
pub fn batch(records: usize, bytes: usize, sequence: Option<u64>) -> Bytes {
    let producer = sequence.map(|sequence| (ProducerId(5), 0, sequence as i32));
    let mut builder = BatchBuilder::new(Compression::None, producer);
    for _ in 0..records {
        builder.push(1, None, Some(&vec![7; bytes]), &[]).unwrap();
    }
    builder.build().unwrap()
}
