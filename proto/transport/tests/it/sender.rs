//! Tests the queue of a `FrameSender`: its order, its bounds, and how it ends.

use crate::world::{PATIENCE, Pair, expect_append, pair, read, soon};
use bytes::Bytes;
use seamlog_transport::pool::Pool;
use seamlog_transport::quic::{QuicConfig, code};
use seamlog_transport::stream::{
    FrameReader, FrameSender, StreamError, TrySendError, WriterLimits, open_uni, spawn_writer,
    spawn_writer_with,
};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::ToSegd;
use std::assert_matches;

const WINDOW: u64 = 64 << 10;

fn append(seq: u64, bytes: usize) -> Frame<ToSegd> {
    Frame::new(ToSegd::Append { seq }).payload(Bytes::from(vec![seq as u8; bytes]))
}

/// Returns a connection on which an unread stream takes at most 64 KiB.
async fn narrow() -> Pair {
    pair(&QuicConfig::default().with_independent_streams(WINDOW)).await
}

/// Returns a sender with the given limits whose owner task is stuck in writing frame 0, and the
/// unread other end.
async fn stuck(pair: &Pair, frames: usize, bytes: u32) -> (FrameSender<ToSegd>, FrameReader) {
    let stream = open_uni(&pair.client, PATIENCE).await.unwrap();
    let sender = spawn_writer_with(stream, WriterLimits { frames, bytes });
    sender.send(append(0, 4 * WINDOW as usize)).await.unwrap();
    (sender, pair.accept().await)
}

/// The test has one thread and does not yield, so the owner task cannot empty the queue.
#[tokio::test]
async fn frames_bypass_the_queue_except_in_a_long_burst() {
    let pair = narrow().await;
    let sender = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 1);
    let burst = || (0..1000).take_while(|seq| sender.try_send(append(*seq, 20)).is_ok());
    let taken = burst().count();
    assert!((10..100).contains(&taken), "{taken}");
    let mut reader = pair.accept().await;
    for seq in 0..taken {
        expect_append(&mut reader, seq as u64).await;
    }
    assert_eq!(burst().count(), taken, "the next burst bypasses it again");
}

/// The narrow window makes the senders and the owner task take turns in the middle of frames.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn frames_of_many_tasks_stay_whole_and_in_order() {
    const TASKS: u64 = 4;
    const FRAMES: u64 = 2000;
    let size = |seq: u64| (seq * 7919 % 20_000) as usize;
    let pair = narrow().await;
    let sender = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 2);
    for (task, sender) in (0..TASKS).zip(std::iter::repeat_n(sender, TASKS as usize)) {
        tokio::spawn(async move {
            for seq in (task..FRAMES).step_by(TASKS as usize) {
                sender.send(append(seq, size(seq))).await.unwrap();
            }
        });
    }
    let mut reader = pair.accept().await;
    let mut next = Vec::from_iter(0..TASKS);
    while let Some(frame) = read(&mut reader).await.unwrap() {
        let ToSegd::Append { seq } = frame.msg else {
            panic!("{:?} is no append", frame.msg);
        };
        let expected = &mut next[(seq % TASKS) as usize];
        assert!(frame == append(*expected, size(*expected)), "{seq}");
        *expected += TASKS;
    }
    assert_eq!(next, Vec::from_iter(FRAMES..FRAMES + TASKS));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frames_that_queue_behind_a_write_arrive_in_order() {
    let pair = narrow().await;
    let (sender, mut reader) = stuck(&pair, 1000, 8 << 20).await;
    for seq in 1..=500 {
        sender.try_send(append(seq, 20)).unwrap();
    }
    for seq in 0..=500 {
        expect_append(&mut reader, seq).await;
    }
    let finishing = tokio::spawn(sender.finish());
    assert_eq!(read(&mut reader).await, Ok(None));
    soon("delivery is known", finishing).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_the_last_sender_finishes_after_what_is_queued() {
    let pair = narrow().await;
    let sender = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 64);
    let clone = sender.clone();
    for seq in 0..10 {
        sender.send(append(seq, 20_000)).await.unwrap();
    }
    drop(sender);
    clone.send(append(10, 0)).await.unwrap();
    drop(clone);
    let mut reader = pair.accept().await;
    for seq in 0..=10 {
        expect_append(&mut reader, seq).await;
    }
    assert_eq!(read(&mut reader).await, Ok(None));
}

/// The test has one thread, so the owner task has taken frame 0 when `stuck` returns. On a thread
/// of its own it could start late, take further frames along, and so make room in the queue.
#[tokio::test]
async fn both_bounds_of_the_queue_hold() {
    let pair = narrow().await;
    let (by_frames, _unread) = stuck(&pair, 3, 8 << 20).await;
    for seq in 1..=3 {
        by_frames.send(append(seq, 10)).await.unwrap();
    }
    let error = by_frames.try_send(append(4, 10)).unwrap_err();
    assert!(
        matches!(&error, TrySendError::Full(frame) if frame.msg == ToSegd::Append { seq: 4 }),
        "{error}"
    );

    let (by_bytes, mut reader) = stuck(&pair, 100, 250 << 10).await;
    let error = by_bytes.try_send(append(1, 100 << 10)).unwrap_err();
    assert!(matches!(error, TrySendError::Full(_)), "{error}");
    let waiting = tokio::spawn(async move { by_bytes.send(append(1, 100 << 10)).await });
    expect_append(&mut reader, 0).await;
    expect_append(&mut reader, 1).await;
    waiting.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn senders_learn_that_the_peer_stopped() {
    let pair = narrow().await;
    // One owner task is idle. The other is stuck in a write, with a sender waiting for room.
    let idle = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 8);
    idle.send(append(0, 10)).await.unwrap();
    let mut idle_end = pair.accept().await;
    expect_append(&mut idle_end, 0).await;
    let (busy, mut busy_end) = stuck(&pair, 8, 300 << 10).await;
    let waiting = {
        let busy = busy.clone();
        tokio::spawn(async move { busy.send(append(1, 200 << 10)).await })
    };
    idle_end.stop(code::CANCELLED);
    busy_end.stop(code::CANCELLED);
    let stopped = StreamError::Write(quinn::WriteError::Stopped(code::CANCELLED));
    assert_eq!(soon("the idle one learns", idle.closed()).await, stopped);
    let waited = soon("the waiting sender fails", waiting).await;
    assert_eq!(waited.unwrap().unwrap_err(), stopped);
    assert_eq!(idle.send(append(1, 1)).await.unwrap_err(), stopped);
    let tried = idle.try_send(append(1, 1));
    assert_matches!(tried, Err(TrySendError::Stream(error)) if error == stopped);
    assert_eq!(soon("finish fails", busy.finish()).await, Err(stopped));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn senders_learn_that_the_connection_is_lost() {
    let pair = narrow().await;
    let sender = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 8);
    pair.server.close(code::SHUTDOWN, b"going down");
    let error = soon("it learns", sender.closed()).await;
    assert!(matches!(&error, StreamError::Connection(_)), "{error}");
    assert!(error.to_string().contains("going down"), "{error}");
}

#[test]
fn a_sender_that_outlives_its_runtime_frees_the_udp_port() {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build().unwrap();
    let (_sender, address) = runtime.block_on(async {
        let pair = narrow().await;
        let sender = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 8);
        (sender, pair.server.remote_address())
    });
    assert!(std::net::UdpSocket::bind(address).is_err(), "it is in use");
    drop(runtime);
    std::net::UdpSocket::bind(address).expect("the port is free");
}

/// The test has one thread, so nothing is acknowledged before it yields.
#[tokio::test]
async fn frames_count_against_a_share_until_the_peer_acknowledges_them() {
    let pair = narrow().await;
    let share = Pool::new(1).share(&"app".into());
    let sender = spawn_writer::<ToSegd>(open_uni(&pair.client, PATIENCE).await.unwrap(), 1);
    sender.count_against(share.clone());
    assert!((0..20).all(|seq| sender.try_send(append(seq, 1_000)).is_ok()));
    assert!(share.held() > 16_000);
    sender.finish().await.unwrap();
    assert_eq!(share.held(), 0);
}
