//! Streams a topic's records to the page, as lines of JSON. It joins no group.
//!
//! A line holds a `record`, a `note` about missed records, whether readers are `held` by a
//! transaction, or how the stream ends: `error`, `done`, or `resume` when it has used up its
//! allowance of records or bytes. Bytes travel as hex, and the page decodes them.

use crate::console::Shared;
use crate::failure::Failure;
use axum::body::Body;
use axum::extract::Query;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::future::join_all;
use memchr::memmem::Finder;
use seamlog::{Client, ConsumedRecord, Consumer, Offset, ReadFrom};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::{StreamExt, wrappers::ReceiverStream};

const MIB: u64 = 1 << 20;
/// What a record counts against the allowance, apart from its bytes.
const RECORD_COST_BYTES: u64 = 64;
/// A live stream looks for open transactions at this interval.
const HELD_PAUSE: Duration = Duration::from_secs(5);

/// A kind of position in a range. All but `Earliest` and `Latest` go with a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Position {
    Earliest,
    Latest,
    Offset,
    Last,
    Time,
    RecordTime,
}

impl Position {
    /// `number` is the offset, the number of last records, or the time in Unix milliseconds.
    pub fn at(self, number: Option<u64>) -> Result<ReadFrom, Failure> {
        let number = number.ok_or_else(|| Failure::invalid("give the offset or the time"));
        Ok(match self {
            Self::Earliest => ReadFrom::Earliest,
            Self::Latest => ReadFrom::Latest,
            Self::Offset => ReadFrom::Offset(Offset(number?)),
            Self::Last => ReadFrom::Last(number?),
            Self::Time => ReadFrom::ArrivalTime(i64::try_from(number?).unwrap_or(i64::MAX)),
            Self::RecordTime => ReadFrom::RecordTime(i64::try_from(number?).unwrap_or(i64::MAX)),
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    /// Sends the beginnings of some records, and stops at the high watermark.
    Page,
    /// Like `Page`, and waits for new records.
    Live,
    /// Sends one record at full length.
    Whole,
}

#[derive(Deserialize)]
pub struct Search {
    topic: String,
    /// `None` reads all ranges.
    range: Option<u32>,
    from: Position,
    at: Option<u64>,
    mode: Mode,
    /// Text that the key, the value or a header must contain.
    #[serde(default)]
    filter: String,
    /// The `resume` of an earlier stream, as JSON. In its ranges it replaces `from`.
    resume: Option<String>,
}

/// The next offset to read, by range index.
type Resume = BTreeMap<u32, Offset>;

impl Search {
    /// Returns how many records the stream may send, and how many bytes it may read, within its
    /// first `seconds`. This keeps a fast topic from loading the cluster and the browser.
    fn allowance(&self, seconds: u64) -> (u64, u64) {
        let old_bytes = if self.from == Position::Latest {
            0
        } else {
            64 * MIB
        };
        match self.mode {
            Mode::Page => (100, old_bytes),
            Mode::Live => (300 + 200 * seconds, old_bytes + (2 + seconds) * MIB),
            Mode::Whole => (1, old_bytes),
        }
    }
}

pub async fn read(console: Shared, Query(search): Query<Search>) -> Result<Response, Failure> {
    let Ok(permit) = console.readers.clone().try_acquire_owned() else {
        return Err(Failure::unavailable(
            "too many pages read records; close one",
        ));
    };
    let resume = search.resume.as_deref().unwrap_or("{}");
    let resume: Resume = serde_json::from_str(resume).map_err(Failure::invalid)?;
    let mut builder = console
        .client
        .consumer(&search.topic)
        .from(search.from.at(search.at)?)
        .follow(search.mode == Mode::Live)
        .max_buffer_bytes(MIB);
    if let Some(range) = search.range {
        builder = builder.range(range);
    }
    let mut consumer = builder.build().await?;
    for (range, offset) in &resume {
        consumer
            .seek(*range, ReadFrom::Offset(*offset))
            .await
            .map_err(Failure::invalid)?;
    }
    let note = skip_short_ranges(&console.queries, &search, &mut consumer).await?;
    let ranges = search.range.map_or(0..consumer.ranges(), |it| it..it + 1);
    let (lines, queue) = mpsc::channel::<Value>(16);
    tokio::spawn(async move {
        let held = || held_back(&console.queries, &search.topic, ranges.clone());
        let page = async {
            let last = send_records(consumer, &search, resume, &lines).await?;
            if search.mode == Mode::Page && last["done"] == true {
                lines.send(held().await).await.ok()?;
            }
            lines.send(last).await.ok()
        };
        let watch = async {
            while lines.send(held().await).await.is_ok() {
                tokio::time::sleep(HELD_PAUSE).await;
            }
        };
        tokio::select! {
            () = lines.closed() => {}
            _ = page => {}
            () = watch, if search.mode == Mode::Live => {}
        }
        drop(permit);
    });
    let all = tokio_stream::iter(note).chain(ReceiverStream::new(queue));
    let body = all.map(|line| Ok::<_, Infallible>(format!("{line}\n")));
    Ok((
        [(CONTENT_TYPE, "application/x-ndjson")],
        Body::from_stream(body),
    )
        .into_response())
}

/// In a search of several ranges from one offset, leaves out those that end before it, and returns
/// a note about them. Otherwise one such range would end the search of all ranges.
async fn skip_short_ranges(
    client: &Client,
    search: &Search,
    consumer: &mut Consumer,
) -> Result<Option<Value>, Failure> {
    let (ReadFrom::Offset(start), None, ranges @ 2..) =
        (search.from.at(search.at)?, search.range, consumer.ranges())
    else {
        return Ok(None);
    };
    let queries = Vec::from_iter((0..ranges).map(|range| client.offsets(&search.topic, range)));
    let mut short = 0;
    for (range, ends) in (0..).zip(join_all(queries).await) {
        if ends?.latest < start {
            consumer.seek(range, ReadFrom::Latest).await?;
            short += 1;
        }
    }
    let note =
        format!("This page leaves out {short} of {ranges} ranges, for lack of offset {start}.");
    Ok((short > 0).then(|| json!({ "note": note })))
}

/// Returns the line that says whether an open transaction holds the readers of `ranges` back.
async fn held_back(client: &Client, topic: &str, ranges: Range<u32>) -> Value {
    let text = |(range, offset)| {
        format!(
            "Range {range} goes on behind an open transaction at offset {offset}. Readers get \
             those records when it ends; `seam txn list` names it."
        )
    };
    json!({ "held": seam_ops::ends::held_back(client, topic, ranges).await.map(text) })
}

/// Sends the matching records to `lines`, and returns the stream's last line. Returns `None` if the
/// page has closed the stream.
async fn send_records(
    mut consumer: Consumer,
    search: &Search,
    mut resume: Resume,
    lines: &mpsc::Sender<Value>,
) -> Option<Value> {
    let filter = Finder::new(search.filter.as_bytes());
    let began = Instant::now();
    let (mut sent, mut bytes) = (0, 0);
    let last = loop {
        let record = match Consumer::next(&mut consumer).await {
            None => break json!({ "done": true }),
            Some(Ok(record)) => record,
            Some(Err(missed)) if missed.is_passing() => {
                let line = json!({ "note": missed.to_string() });
                lines.send(line).await.ok()?;
                continue;
            }
            Some(Err(error)) => break json!({ "error": error.to_string() }),
        };
        resume.insert(record.range, record.offset.plus(1));
        bytes += RECORD_COST_BYTES + fields(&record).map(|it| it.len() as u64).sum::<u64>();
        let is_match = fields(&record).any(|field| filter.find(field).is_some());
        if is_match {
            sent += 1;
            lines.send(line_of(&record, search.mode)).await.ok()?;
        }
        let (max_sent, max_bytes) = search.allowance(began.elapsed().as_secs());
        if sent >= max_sent || bytes >= max_bytes {
            break json!({ "resume": resume });
        }
    };
    Some(last)
}

/// Iterates over the key, the value, and the names and contents of the headers. A missing key or
/// value counts as empty, so the empty filter matches every record.
fn fields(record: &ConsumedRecord) -> impl Iterator<Item = &[u8]> {
    let own = [record.key.as_deref(), record.value.as_deref()].map(Option::unwrap_or_default);
    let headers = record.headers.iter();
    own.into_iter()
        .chain(headers.flat_map(|(name, content)| [name.as_bytes(), &content[..]]))
}

fn line_of(record: &ConsumedRecord, mode: Mode) -> Value {
    let (max_bytes, max_headers) = match mode {
        Mode::Page | Mode::Live => (256, 0),
        Mode::Whole => (usize::MAX, 200),
    };
    let field = |bytes: &[u8]| json!({ "size": bytes.len(), "hex": hex(bytes, max_bytes) });
    let headers = record.headers.iter().take(max_headers);
    let headers = Vec::from_iter(headers.map(|(name, content)| (name, field(&content[..]))));
    json!({ "record": {
        "range": record.range,
        "offset": record.offset,
        "timestamp_ms": record.timestamp_ms,
        "key": record.key.as_deref().map(field),
        "value": record.value.as_deref().map(field),
        "header_count": record.headers.len(),
        "headers": headers,
    }})
}

fn hex(bytes: &[u8], max_bytes: usize) -> String {
    let halves = bytes
        .iter()
        .take(max_bytes)
        .flat_map(|byte| [byte >> 4, byte & 15]);
    halves
        .filter_map(|half| char::from_digit(u32::from(half), 16))
        .collect()
}
