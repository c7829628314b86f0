//! Tests whole, corrupt and truncated frames on real QUIC streams.

use crate::world::{PATIENCE, Pair, eventually, expect_append, pair, read, soon};
use bytes::Bytes;
use seamlog_transport::pool::Pool;
use seamlog_transport::quic::{QuicConfig, code};
use seamlog_transport::stream::{FrameReader, FrameWriter, StreamError, open_bi, open_uni};
use seamlog_wire::frame::{EncodedFrame, Frame, FrameError, HEADER_LEN, MAX_PAYLOAD_BYTES};
use seamlog_wire::msg::{FromSegd, ToSegd};
use seamlog_wire::{Epoch, Offset, RangeId, SegmentId, TraceContext};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

fn append(seq: u64, payload: impl Into<Bytes>) -> Frame<ToSegd> {
    Frame::new(ToSegd::Append { seq })
        .range(RangeId(3))
        .segment(SegmentId(7))
        .epoch(Epoch(1))
        .payload(payload.into())
}

fn pattern(len: usize, seed: u64) -> Vec<u8> {
    (0..len as u64)
        .map(|at| (at.wrapping_mul(31).wrapping_add(seed) % 251) as u8)
        .collect()
}

/// Opens a stream that starts with the bytes `first`, and returns both ends.
async fn uni(pair: &Pair, first: &[u8]) -> (quinn::SendStream, FrameReader) {
    let mut send = open_uni(&pair.client, PATIENCE).await.unwrap();
    send.write_all(first).await.unwrap();
    (send, pair.accept().await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frames_round_trip_in_order_both_ways() {
    let pair = pair(&QuicConfig::default()).await;
    let trace = TraceContext {
        trace_id: 5,
        span_id: 6,
        flags: 1,
    };
    let sizes = [0, 1, HEADER_LEN, 5_000, 70_000, 3 << 20, 10];
    let frames: Vec<_> = sizes
        .iter()
        .enumerate()
        .map(|(seq, len)| append(seq as u64, pattern(*len, seq as u64)).trace(trace))
        .collect();

    let server = pair.server.clone();
    let echo = tokio::spawn(async move {
        let (send, receive) = server.accept_bi().await.unwrap();
        let mut writer = FrameWriter::new(send);
        let mut reader = FrameReader::new(receive);
        let mut got = Vec::new();
        while let Some(frame) = reader.read::<ToSegd>().await.unwrap() {
            let ToSegd::Append { seq } = frame.msg else {
                panic!("{frame:?}")
            };
            let ack = Frame::new(FromSegd::AppendAck {
                seq,
                base_offset: Offset(seq * 10),
            });
            writer
                .write(&ack.segment(frame.segment).payload(frame.payload.clone()))
                .await
                .unwrap();
            got.push(frame);
        }
        writer.finish().unwrap();
        got
    });

    let (send, receive) = open_bi(&pair.client, PATIENCE).await.unwrap();
    let mut writer = FrameWriter::new(send);
    let mut reader = FrameReader::new(receive);
    for frame in &frames {
        writer.write(frame).await.unwrap();
    }
    writer.finish().unwrap();
    for (seq, frame) in frames.iter().enumerate() {
        let ack = soon("an ack", reader.read::<FromSegd>())
            .await
            .unwrap()
            .unwrap();
        assert_eq!(
            ack.msg,
            FromSegd::AppendAck {
                seq: seq as u64,
                base_offset: Offset(seq as u64 * 10)
            }
        );
        assert_eq!(ack.payload, frame.payload);
    }
    assert_eq!(reader.read::<FromSegd>().await.unwrap(), None);
    assert_eq!(reader.read::<FromSegd>().await.unwrap(), None);
    assert_eq!(echo.await.unwrap(), frames);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_frame_ends_its_stream_and_no_other() {
    let pair = pair(&QuicConfig::default()).await;
    let good = append(1, pattern(100, 1)).encode().unwrap().to_bytes();
    let (mut healthy, mut healthy_end) = uni(&pair, &good).await;
    expect_append(&mut healthy_end, 1).await;

    let mut flipped = good.to_vec();
    *flipped.last_mut().unwrap() ^= 1;
    let mut no_magic = good.to_vec();
    no_magic[0] ^= 0xff;
    // The reader must refuse this header without waiting for a body.
    let mut huge = good[..HEADER_LEN].to_vec();
    huge[8..12].copy_from_slice(&(MAX_PAYLOAD_BYTES as u32 + 1).to_le_bytes());
    let other_family = Frame::new(FromSegd::AppendOpened)
        .encode()
        .unwrap()
        .to_bytes()
        .to_vec();

    type Expected = fn(&FrameError) -> bool;
    let cases: [(Vec<u8>, Expected); 4] = [
        (flipped, |error| matches!(error, FrameError::Crc { .. })),
        (no_magic, |error| matches!(error, FrameError::Magic(_))),
        (huge, |error| matches!(error, FrameError::TooLarge { .. })),
        (other_family, |error| {
            matches!(error, FrameError::WrongFamily { .. })
        }),
    ];
    for (number, (bytes, expected)) in cases.into_iter().enumerate() {
        // The reader still returns the good frame before the bad one.
        let (mut send, mut reader) = uni(&pair, &good).await;
        send.write_all(&bytes).await.unwrap();
        expect_append(&mut reader, 1).await;
        let error = read(&mut reader).await.unwrap_err();
        assert!(
            matches!(&error, StreamError::Frame(frame) if expected(frame)),
            "case {number}: {error}"
        );
        assert_eq!(read(&mut reader).await, Err(error), "the error is final");
        assert_eq!(
            soon("the sender is told", send.stopped()).await.unwrap(),
            Some(code::BAD_FRAME)
        );

        healthy.write_all(&good).await.unwrap();
        assert_eq!(expect_append(&mut healthy_end, 1).await, pattern(100, 1));
    }
    assert!(pair.server.close_reason().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_end_inside_a_frame_is_no_clean_end() {
    let pair = pair(&QuicConfig::default()).await;
    let bytes = append(1, pattern(1000, 1)).encode().unwrap().to_bytes();
    for cut in [1, HEADER_LEN - 1, HEADER_LEN, bytes.len() - 1] {
        let (mut send, mut reader) = uni(&pair, &bytes[..cut]).await;
        send.finish().unwrap();
        let error = read(&mut reader).await.unwrap_err();
        assert!(
            matches!(error, StreamError::Truncated { .. }),
            "cut at {cut}: {error}"
        );
    }
    let (mut send, mut reader) = uni(&pair, &bytes[..100]).await;
    send.reset(code::CANCELLED).unwrap();
    let reset = StreamError::Read(quinn::ReadError::Reset(code::CANCELLED));
    assert_eq!(read(&mut reader).await, Err(reset));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_read_loses_nothing() {
    let pair = pair(&QuicConfig::default()).await;
    let frames: Vec<_> = (0..50)
        .map(|seq| append(seq, pattern(3_000, seq)))
        .collect();
    let wire: Vec<u8> = frames
        .iter()
        .flat_map(|frame| frame.encode().unwrap().to_bytes())
        .collect();
    let (mut send, mut reader) = uni(&pair, &wire[..10]).await;
    let pieces = wire[10..].chunks(701).count();
    // The sender waits for a cancelled read before each piece, so reads are cancelled mid-frame.
    let drops = Arc::new(Semaphore::new(0));
    let allowed = Arc::clone(&drops);
    let sent = tokio::spawn(async move {
        for piece in wire[10..].chunks(701) {
            allowed.acquire().await.unwrap().forget();
            send.write_all(piece).await.unwrap();
        }
        send.finish().unwrap();
        send.stopped().await
    });
    let mut got = Vec::new();
    let mut dropped = 0;
    loop {
        let read = tokio::select! {
            biased;
            read = reader.read::<ToSegd>() => read.unwrap(),
            () = std::future::ready(()) => {
                dropped += 1;
                drops.add_permits(1);
                tokio::task::yield_now().await;
                continue;
            }
        };
        match read {
            Some(frame) => got.push(frame),
            None => break,
        }
    }
    assert_eq!(got, frames);
    assert!(
        dropped >= pieces,
        "{dropped} reads dropped over {pieces} pieces"
    );
    sent.await.unwrap().unwrap();
}

/// Older QUIC stacks closed the connection when a large window filled with unread data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_reader_blocks_only_its_own_stream() {
    let config = QuicConfig {
        stream_window_bytes: 16 << 20,
        ..QuicConfig::default()
    };
    let pair = pair(&config).await;
    const FRAMES: u64 = 40;
    const BYTES: usize = 1 << 20;
    let first = append(0, Bytes::new()).encode().unwrap().to_bytes();
    let (slow, mut slow_reader) = uni(&pair, &first).await;
    let sending = tokio::spawn(async move {
        let mut writer = FrameWriter::new(slow);
        for seq in 1..=FRAMES {
            writer
                .write(&append(seq, pattern(BYTES, seq)))
                .await
                .unwrap();
        }
        writer.finish().unwrap();
        writer.stopped().await
    });
    // The unread stream fills its window.
    eventually("the window fills", || {
        pair.server.stats().udp_rx.bytes > 16 << 20
    })
    .await;
    assert!(!sending.is_finished());

    let (send, mut reader) = uni(&pair, &first).await;
    let mut writer = FrameWriter::new(send);
    expect_append(&mut reader, 0).await;
    for seq in 1..=200 {
        writer
            .write(&append(seq, pattern(2_000, seq)))
            .await
            .unwrap();
        expect_append(&mut reader, seq).await;
    }
    assert!(!sending.is_finished(), "the slow stream was never blocked");

    assert!(expect_append(&mut slow_reader, 0).await.is_empty());
    for seq in 1..=FRAMES {
        assert!(expect_append(&mut slow_reader, seq).await == pattern(BYTES, seq));
    }
    assert_eq!(slow_reader.read::<ToSegd>().await.unwrap(), None);
    sending.await.unwrap().unwrap();
}

/// Regression: each of the 64 pieces could pause for 200 ms, until the reader gave up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paced_frame_leaves_in_pieces_whose_pauses_share_one_limit() {
    const PIECE: usize = 128 << 10;
    let pair = pair(&QuicConfig::default()).await;
    let mut writer = FrameWriter::new(open_uni(&pair.client, PATIENCE).await.unwrap());
    let frame = append(0, pattern(63 * PIECE + 5, 0));
    let (mut sizes, mut asked_at) = (Vec::new(), Vec::new());
    let an_hour = |size| {
        sizes.push(size);
        asked_at.push(Instant::now());
        Duration::from_secs(3600)
    };
    let written = soon("the write ends", writer.write_paced(&frame, an_hour));
    written.await.unwrap();
    assert_eq!(sizes, [vec![PIECE; 63], vec![5]].concat());
    let pauses = asked_at.windows(2).map(|two| two[1] - two[0]);
    let long = pauses.filter(|pause| *pause >= FrameWriter::MAX_PAUSE);
    assert!((1..32).contains(&long.count()), "{asked_at:?}");
    assert!(read(&mut pair.accept().await).await.unwrap() == Some(frame));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_write_releases_its_payload_and_goes_on_where_it_stopped() {
    let pair = pair(&QuicConfig::default().with_independent_streams(64 << 10)).await;
    let mut writer = FrameWriter::new(open_uni(&pair.client, PATIENCE).await.unwrap());
    let pool = Pool::new(1);
    let bytes = Bytes::from(pattern(1 << 20, 0));
    let held = pool.share(&"writer".into()).force(1);
    let mut unsent = append(0, held.attach_to(bytes.clone())).encode().unwrap();
    let frame = append(0, bytes.clone());
    let writing = tokio::spawn(async move {
        loop {
            let written = writer.write_or_release(unsent, |_| Duration::ZERO, || async {});
            let payload = bytes.slice(bytes.len() - written.await.unwrap()..);
            if payload.is_empty() {
                return;
            }
            let head = Bytes::new();
            unsent = EncodedFrame { head, payload };
        }
    });
    eventually("the payload is freed", || pool.used() == 0).await;
    assert!(!writing.is_finished());
    assert!(read(&mut pair.accept().await).await.unwrap() == Some(frame));
    writing.await.unwrap();
}
