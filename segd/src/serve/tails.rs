//! Serves reads: streams a segment's committed batches to a router, following the segment as it
//! grows, and answers queries for its high watermark. What the node cannot read from its disk, it
//! reads from the segment's object, if there is one.

use crate::bucket::ObjectReader;
use crate::process::inbox::NodeEvent;
use crate::serve::context::StreamContext;
use crate::serve::credit::Credit;
use crate::serve::delivery::{Delivery, Records, TailShares};
use crate::serve::errors::unknown;
use crate::store::Published;
use seamlog_transport::quic::SendStream;
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{Decision, FromSegd, TailMode, ToSegd};
use seamlog_wire::{Offset, RangeId, SegmentId};
use segd_core::io::Input;
use segd_core::tail_mode::ModeAdvisor;
use std::time::Duration;
use tokio::sync::watch;

/// How long a query for the high watermark waits for a switch to be decided.
const SWITCH_TIMEOUT: Duration = Duration::from_millis(100);

/// What a router asks to read.
#[derive(Clone, Copy)]
pub struct TailRequest {
    pub segment: SegmentId,
    /// The segment's range, to look up the log start if the segment was trimmed.
    pub range: RangeId,
    /// The first offset to send; its batch is sent whole. `None` for the segment's start, which may
    /// not be known yet.
    pub from: Option<Offset>,
    /// Where to stop (exclusive); `None` to follow the segment to its end.
    pub until: Option<Offset>,
    /// The first `Credit`; `None` for no limit.
    pub credit_bytes: Option<u64>,
    /// The form of the request, and so of the first answer.
    pub form: Form,
    /// `None` if the router wants no suggestions of a mode.
    pub mode: Option<TailMode>,
}

impl TailRequest {
    /// Returns `None` unless `frame` opens a tail.
    pub fn of(frame: &Frame<ToSegd>) -> Option<TailRequest> {
        let ToSegd::TailOpen {
            from,
            until,
            credit_bytes,
            mode,
        } = frame.msg
        else {
            return None;
        };
        Some(TailRequest {
            segment: frame.segment,
            range: frame.range,
            form: frame.form,
            from,
            until,
            credit_bytes,
            mode,
        })
    }
}

/// Serves one tail (read stream) until it reaches `until` or the segment's end, fails, or the
/// router leaves. At the segment's end it sends `End` with the successor, and on a failure `Error`.
pub async fn serve(
    tail: TailRequest,
    mut writer: FrameWriter,
    mut reader: FrameReader,
    shares: &TailShares,
    shared: StreamContext,
) {
    let stopped = writer.stopped();
    shared.counters.tails.inc();
    let credit = Credit::new(tail.credit_bytes);
    // A write may be cut short here, but only if the router has left or sent a bad frame.
    let outcome = tokio::select! {
        outcome = follow(tail, &mut writer, &credit, shares, &shared) => outcome,
        _ = stopped => Ok(()),
        _ = take_credits(&mut reader, &credit) => Ok(()),
    };
    if let Err(mut error) = outcome {
        if let ErrorCode::Trimmed { start } = error.code {
            shared.counters.tails_trimmed.inc();
            // Retention may have raised the log start again while a slow reader was waiting.
            let now = shared
                .store
                .log_start(tail.range)
                .unwrap_or(start)
                .max(start);
            error.code = ErrorCode::Trimmed { start: now };
        } else {
            shared.counters.tail_errors.inc();
        }
        // If this send fails too, the router sees the stream end and retries.
        let frame = Frame::new(FromSegd::Error { error }).segment(tail.segment);
        let _ = writer.write(&frame.form(tail.form)).await;
    }
    shared.counters.tails.dec();
    let _ = writer.finish();
}

/// Returns only if the stream breaks, or has a frame that is no credit. A router may finish its
/// side at any time.
async fn take_credits(reader: &mut FrameReader, credit: &Credit) {
    while let Ok(frame) = reader.read::<ToSegd>().await {
        match frame.map(|frame| frame.msg) {
            Some(ToSegd::TailCredit { bytes }) => credit.grant(bytes),
            Some(_) => return,
            None => std::future::pending().await,
        }
    }
}

/// What a tail has sent so far.
struct Progress {
    is_opened: bool,
    /// The offset of the next record; `None` for the segment's start.
    next: Option<Offset>,
}

async fn follow(
    tail: TailRequest,
    writer: &mut FrameWriter,
    credit: &Credit,
    shares: &TailShares,
    shared: &StreamContext,
) -> Result<(), WireError> {
    let mut progress = Progress {
        is_opened: false,
        next: tail.from,
    };
    let Err(error) = follow_log(tail, &mut progress, writer, credit, shares, shared).await else {
        return Ok(());
    };
    let Some(mut reader) = shared.object_reader(tail.segment).await else {
        return Err(error);
    };
    let reader = &mut reader;
    Box::pin(follow_object(
        tail, progress, reader, writer, credit, shares, shared,
    ))
    .await
}

/// Sends the rest of a sealed segment from its object.
async fn follow_object(
    tail: TailRequest,
    progress: Progress,
    reader: &mut ObjectReader,
    writer: &mut FrameWriter,
    credit: &Credit,
    shares: &TailShares,
    shared: &StreamContext,
) -> Result<(), WireError> {
    let segment = tail.segment;
    let start = reader.start();
    let decision = reader.decision();
    let opened = Frame::new(FromSegd::TailOpened { start: Some(start) }).segment(segment);
    if !progress.is_opened && writer.write(&opened.form(tail.form)).await.is_err() {
        return Ok(());
    }
    let mut next = first_offset(segment, progress.next, start)?;
    let end = tail.until.unwrap_or(decision.end).min(decision.end);
    let mut delivery = Delivery {
        segment,
        records: Records::Object(reader),
        advisor: ModeAdvisor::new(tail.mode, shared.limits.tail_chunk_bytes),
        credit,
        shares,
        shared,
    };
    while next < end {
        credit.until_enough().await;
        match delivery.send(writer, next..end, None).await? {
            Some(through) => next = through,
            None => return Ok(()),
        }
        delivery.suggest_mode(writer, false).await;
    }
    if tail.until.is_none_or(|until| next < until) {
        send_end(writer, segment, decision).await;
    }
    Ok(())
}

/// Returns where a tail begins. An offset past the end is no error: `End` then names the successor,
/// even before metad knows it.
fn first_offset(
    segment: SegmentId,
    from: Option<Offset>,
    start: Offset,
) -> Result<Offset, WireError> {
    let next = from.unwrap_or(start);
    if next < start {
        let detail = format!("{segment} starts at {start}, after the requested offset {next}");
        return Err(WireError::refused(ErrorCode::OffsetOutOfRange, detail));
    }
    Ok(next)
}

async fn send_end(writer: &mut FrameWriter, segment: SegmentId, Decision { end, next }: Decision) {
    let frame = Frame::new(FromSegd::End { end, next }).segment(segment);
    let _ = writer.write(&frame).await; // This fails only if the router has left.
}

async fn follow_log(
    tail: TailRequest,
    progress: &mut Progress,
    writer: &mut FrameWriter,
    credit: &Credit,
    shares: &TailShares,
    shared: &StreamContext,
) -> Result<(), WireError> {
    let (segment, from, until) = (tail.segment, tail.from, tail.until);
    let log = shared.store.log(segment);
    let log = log.ok_or_else(|| not_here(tail, shared))?;
    let mut published = log.subscribe();
    check_serves(segment, from, &published.borrow_and_update())?;
    let start = published.borrow().start;
    let opened = Frame::new(FromSegd::TailOpened { start }).segment(segment);
    if writer.write(&opened.form(tail.form)).await.is_err() {
        return Ok(());
    }
    progress.is_opened = true;
    let is_begun = |p: &Published| p.start.is_some() || p.deleted.is_some() || !p.serves;
    let begun = wait(&mut published, is_begun).await?;
    check_serves(segment, from, &begun)?;
    let mut next = first_offset(segment, from, begun.start.unwrap_or_default())?;
    // A tail without an offset was opened ahead of a roll, so its first records join that trace.
    let mut fresh = begun.roll_trace.filter(|_| from.is_none());
    let mut delivery = Delivery {
        segment,
        records: Records::Log(&log),
        advisor: ModeAdvisor::new(tail.mode, shared.limits.tail_chunk_bytes),
        credit,
        shares,
        shared,
    };
    loop {
        let bounds = *published.borrow_and_update();
        // Stop reading a deleted segment, so that its file is closed and its space freed.
        check_not_deleted(segment, Some(next), &bounds)?;
        let end = until.unwrap_or(bounds.committed).min(bounds.committed);
        if next < end {
            if credit.for_a_read().is_none() && !log.is_cached(next) {
                credit.until_enough().await;
                continue;
            }
            match delivery.send(writer, next..end, fresh.take()).await? {
                Some(through) => (next, progress.next) = (through, Some(through)),
                None => return Ok(()),
            }
            if log.first_delivery() {
                shared.inbox.push(Input::Delivered { segment });
            }
            let is_at_end = next >= bounds.committed && bounds.decision.is_none();
            delivery.suggest_mode(writer, is_at_end).await;
            continue;
        }
        if until.is_some_and(|until| next >= until) {
            return Ok(());
        }
        if let Some(decision) = bounds.decision
            && next >= decision.end
        {
            send_end(writer, segment, decision).await;
            return Ok(());
        }
        delivery
            .suggest_mode(writer, bounds.decision.is_none())
            .await;
        let now = wait(&mut published, |p| *p != bounds).await?;
        check_serves(segment, Some(next), &now)?;
    }
}

async fn wait(
    published: &mut watch::Receiver<Published>,
    ready: impl FnMut(&Published) -> bool,
) -> Result<Published, WireError> {
    let seen = published.wait_for(ready).await;
    seen.map(|published| *published)
        .map_err(|_| WireError::retry(ErrorCode::Unavailable, "this node is stopping"))
}

/// Checks that this node may serve a reader whose next offset is `next`.
pub fn check_serves(
    segment: SegmentId,
    next: Option<Offset>,
    published: &Published,
) -> Result<(), WireError> {
    check_not_deleted(segment, next, published)?;
    if !published.serves {
        let detail = format!(
            "this node may not serve {segment}; ask its primary, or a replica once it is sealed"
        );
        return Err(WireError::retry(ErrorCode::NotPrimary, detail));
    }
    Ok(())
}

/// Fails if the segment is deleted, unless the reader is at its end and only needs the successor.
fn check_not_deleted(
    segment: SegmentId,
    next: Option<Offset>,
    published: &Published,
) -> Result<(), WireError> {
    let at_end = next
        .zip(published.decision)
        .is_some_and(|(next, decision)| next >= decision.end);
    match published.deleted {
        None => Ok(()),
        Some(_) if at_end => Ok(()),
        Some(Some(log_start)) => Err(WireError::trimmed(next.unwrap_or_default(), log_start)),
        Some(None) => Err(unknown(segment)),
    }
}

/// Returns the error for a segment without a replica here: `Trimmed` if the reader is below the log
/// start.
fn not_here(tail: TailRequest, shared: &StreamContext) -> WireError {
    match tail.from.zip(shared.store.log_start(tail.range)) {
        Some((from, log_start)) if from < log_start => WireError::trimmed(from, log_start),
        Some(_) | None => unknown(tail.segment),
    }
}

/// Returns the segment's bounds. During a switch it waits for the decision, because the successor
/// may already have acknowledged later records.
async fn settled(segment: SegmentId, shared: &StreamContext) -> Result<Published, WireError> {
    let log = shared.store.log(segment).ok_or_else(|| unknown(segment))?;
    let mut published = log.subscribe();
    let known =
        |p: &Published| !p.switching || p.decision.is_some() || !p.serves || p.deleted.is_some();
    let waited = tokio::time::timeout(SWITCH_TIMEOUT, wait(&mut published, known)).await;
    let settled = waited.map_err(|_| {
        let detail = format!("{segment} is switching to its successor; try again shortly");
        WireError::retry(ErrorCode::Unavailable, detail)
    })??;
    if !settled.serves && settled.deleted.is_none() && !is_unfenced(segment, shared).await {
        let detail = format!("{segment} may have ended, and this node does not have all of it");
        return Err(WireError::retry(ErrorCode::Unavailable, detail));
    }
    check_serves(segment, None, &settled)?;
    Ok(settled)
}

async fn is_unfenced(segment: SegmentId, shared: &StreamContext) -> bool {
    let (reply, answer) = tokio::sync::oneshot::channel();
    // A full queue drops the question, because appends need its places more.
    let question = NodeEvent::IsUnfenced(segment, reply);
    let _ = shared.inbox.network.try_send(question);
    answer.await.unwrap_or(false)
}

/// Answers a router's query with the segment's start, high watermark and decided end. During a
/// switch it waits up to `SWITCH_TIMEOUT` for the decision. Answers with an error if that passes,
/// or if this node may not serve the segment. That error is `NotPrimary` only if no recovery has
/// fenced the replica, so routers take it as a follower's word that the segment is still the head.
pub async fn committed(segment: SegmentId, form: Form, send: SendStream, shared: StreamContext) {
    let answer = match settled(segment, &shared).await {
        Ok(published) => FromSegd::Committed {
            start: published.start,
            committed: published.committed.max(published.start.unwrap_or_default()),
            end: published.decision.map(|decision| decision.end),
            open_from: published.open_from,
        },
        Err(error) => FromSegd::Error { error },
    };
    let mut writer = FrameWriter::new(send);
    let frame = Frame::new(answer).form(form).segment(segment);
    if writer.write(&frame).await.is_ok() {
        let _ = writer.finish(); // This fails only if the router has left.
    }
}
