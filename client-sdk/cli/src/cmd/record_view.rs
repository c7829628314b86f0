//! Prints a record: its raw value, or all its fields as one line of JSON.

use crate::output::Out;
use anyhow::Result;
use bytes::Bytes;
use seamlog::{ConsumeError, ConsumedRecord};
use serde::Serialize;

/// Prints one item of a consumer's stream and returns the number of records printed, 1 or 0. An
/// error after which the stream continues becomes a warning, but `NoCopy` only with `follow`. Any
/// other error is returned.
pub fn print(
    item: Result<ConsumedRecord, ConsumeError>,
    follow: bool,
    out: &mut Out,
) -> Result<u64> {
    match item {
        Ok(record) if out.is_json() => out.json_line(&to_json(&record))?,
        Ok(record) => out.bytes_line(record.value.as_deref().unwrap_or_default())?,
        Err(error) => {
            out.flush()?;
            // Only a reader that follows waits for missing copies to return.
            let must_wait = matches!(error, ConsumeError::NoCopy { .. });
            anyhow::ensure!(error.is_passing() && (follow || !must_wait), error);
            eprintln!("seam: {error}");
            return Ok(0);
        }
    }
    Ok(1)
}

#[derive(Serialize)]
struct RecordJson<'a> {
    /// The index of the range in its topic.
    range: u32,
    offset: u64,
    timestamp_ms: i64,
    key: Option<JsonBytes<'a>>,
    value: Option<JsonBytes<'a>>,
    headers: Vec<HeaderJson<'a>>,
}

#[derive(Serialize)]
struct HeaderJson<'a> {
    name: &'a str,
    value: JsonBytes<'a>,
}

/// Bytes in JSON: a string if they are valid UTF-8, otherwise `{"hex": "..."}`.
#[derive(Serialize)]
#[serde(untagged)]
enum JsonBytes<'a> {
    Text(&'a str),
    Bytes { hex: String },
}

fn content(bytes: &Bytes) -> JsonBytes<'_> {
    let hex = || bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    std::str::from_utf8(bytes).map_or_else(|_| JsonBytes::Bytes { hex: hex() }, JsonBytes::Text)
}

fn to_json(record: &ConsumedRecord) -> RecordJson<'_> {
    let headers = record.headers.iter().map(|(name, value)| HeaderJson {
        name,
        value: content(value),
    });
    RecordJson {
        range: record.range,
        offset: record.offset.0,
        timestamp_ms: record.timestamp_ms,
        key: record.key.as_ref().map(content),
        value: record.value.as_ref().map(content),
        headers: headers.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog::Offset;

    #[test]
    fn a_record_in_json_is_text_where_it_can_be() {
        let record = ConsumedRecord {
            topic: "events".into(),
            range: 1,
            offset: Offset(7),
            timestamp_ms: 3,
            key: None,
            value: Some(Bytes::from_static(b"hello")),
            headers: vec![("raw".into(), Bytes::from_static(&[0xff, 0x00]))],
        };
        let json = serde_json::to_value(to_json(&record)).expect("JSON");
        let expected = serde_json::json!({
            "range": 1, "offset": 7, "timestamp_ms": 3, "key": null, "value": "hello",
            "headers": [{ "name": "raw", "value": { "hex": "ff00" } }],
        });
        assert_eq!(json, expected);
    }
}
