//! Reads the appends of a client's produce stream, and turns their answers into frames.

use super::intake::Intake;
use super::throttled;
use router_service::{Answer, AnswerSink, Appender, Session, SinkError, WritableRange};
use seamlog_transport::quic::{SendStream, code};
use seamlog_transport::stream::{FrameReader, FrameSender, TrySendError, spawn_writer};
use seamlog_wire::frame::{Frame, MAX_PAYLOAD_BYTES};
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, WireError};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The router closes a produce stream for which more answers than this wait.
const MAX_QUEUED_ACKS: usize = 65_536;
/// The router reads no more appends while this many bytes of answers wait for the client.
const UNREAD_BYTES: usize = 4 << 10;
/// The router checks `UNREAD_BYTES` once in this many appends.
const UNREAD_CHECK_EVERY: u64 = 32;

/// Writes answers to a produce stream from the task that has them (ADR 39).
struct StreamSink {
    replies: FrameSender<FromRouter>,
    /// The sink cancels this token to end the stream of a client that does not read its answers.
    too_slow: CancellationToken,
    /// Signals that the range has dropped the sink, which it does after the last answer.
    _answered: DropGuard,
}

impl AnswerSink for StreamSink {
    fn try_send(&self, answer: Answer) -> Result<(), SinkError> {
        let seq = answer.seq;
        let msg = match answer.result {
            Ok(base_offset) => FromRouter::AppendAck { seq, base_offset },
            Err(error) => FromRouter::AppendError { seq, error },
        };
        let frame = Frame::new(msg).range(answer.range).trace(answer.trace);
        self.replies.try_send(frame).map_err(|error| match error {
            TrySendError::Full(_) => {
                self.too_slow.cancel();
                SinkError::Full
            }
            TrySendError::Stream(_) => SinkError::Closed,
        })
    }
}

/// Sends `ProduceOpened`, and passes the client's appends to `target` until the client finishes or
/// the router stops. Returns once the client has its last answer, or the stream breaks. An invalid
/// batch fails alone; an invalid frame or a revocation ends the stream.
pub async fn serve(
    session: &Session,
    intake: &Intake,
    form: Form,
    target: WritableRange<'_>,
    transactional_id: Option<&str>,
    send: SendStream,
    mut reader: FrameReader,
) {
    let range = target.id();
    let limits = session.limits();
    let replies = spawn_writer(send, MAX_QUEUED_ACKS);
    replies.count_against(session.shares().connections.clone());
    let opened = Frame::new(FromRouter::ProduceOpened {
        range,
        max_batch_bytes: u32::try_from(limits.max_batch_bytes).unwrap_or(u32::MAX),
    });
    if replies.send(opened.range(range).form(form)).await.is_err() {
        return;
    }
    let (too_slow, answered) = (CancellationToken::new(), CancellationToken::new());
    let appender = target.open(Box::new(StreamSink {
        replies: replies.clone(),
        too_slow: too_slow.clone(),
        _answered: answered.clone().drop_guard(),
    }));
    let reading = read_appends(
        session,
        intake,
        &appender,
        transactional_id,
        &mut reader,
        &replies,
    );
    let (end, revocation) = tokio::select! {
        biased;
        end = too_slow.run_until_cancelled(reading) => (end, None),
        error = appender.until_revoked() => (Some(Ok(())), Some(error)),
        never = throttled::tell_producer(appender.meter(), &replies) => match never {},
    };
    match end {
        Some(Ok(())) => {
            appender.finish();
            if let Some(error) = revocation {
                // The client reads nothing after the error, so the acks go first.
                answered.cancelled().await;
                session.count_error(error.code);
                let _ = replies.send(Frame::new(FromRouter::Error { error })).await;
            }
            // A client that finishes its side but does not wait for the answers has left.
            if replies.finish().await.is_ok() {
                return;
            }
        }
        Some(Err(Some(error))) => {
            let _ = replies.send(Frame::new(FromRouter::Error { error })).await;
            reader.stop(code::BAD_FRAME);
        }
        Some(Err(None)) => {}
        None => reader.stop(code::CANCELLED),
    }
    appender.abandon();
}

/// Reads appends until the client finishes its side or the router stops. Fails with the error to
/// send if the client breaks the protocol, and with `None` if the client has left.
async fn read_appends(
    session: &Session,
    intake: &Intake,
    appender: &Appender,
    transactional_id: Option<&str>,
    reader: &mut FrameReader,
    replies: &FrameSender<FromRouter>,
) -> Result<(), Option<WireError>> {
    let stop = session.stop();
    let range = appender.range();
    for seq in 0u64.. {
        if seq % UNREAD_CHECK_EVERY == UNREAD_CHECK_EVERY - 1 {
            if session.shares().connections.is_overdrawn() {
                return Err(Some(session.overloaded()));
            }
            replies
                .until_queue_below(UNREAD_BYTES)
                .await
                .map_err(|_| None)?;
        }
        let read = stop.run_until_cancelled(intake.read(session, reader, MAX_PAYLOAD_BYTES));
        let Some((mut frame, mut held)) = read.await.transpose()?.flatten() else {
            break;
        };
        // Each range takes one batch even without room. That batch keeps its frame's memory.
        if let Some(held) = held.take_if(|_| session.shares().appends.room() == 0) {
            frame.payload = held.attach_to(frame.payload);
        }
        if frame.msg != (ToRouter::Append { seq }) {
            let detail = format!("expected append {seq} on this stream, got {:?}", frame.msg);
            session.count_violation("order", &detail);
            return Err(Some(WireError::refused(ErrorCode::InvalidArgument, detail)));
        }
        let taken = tokio::select! {
            biased;
            taken = appender.append(seq, frame.payload, transactional_id, frame.trace) => taken,
            _ = replies.closed() => return Err(None),
        };
        if let Err(error) = taken {
            let answer = Frame::new(FromRouter::AppendError { seq, error }).range(range);
            replies.send(answer).await.map_err(|_| None)?;
        }
    }
    Ok(())
}
