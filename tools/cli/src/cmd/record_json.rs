//! A record as one line of JSON. `consume --json` writes it and `produce --json` reads it, so that
//! the pair copies records exactly.

use bytes::Bytes;
use seamlog::{ConsumedRecord, Record};
use serde::de::{self, Deserializer, MapAccess};
use serde::{Deserialize, Serialize, Serializer};

/// Input needs only `value`. An unknown field is an error, because it would be lost unnoticed.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a record")]
pub struct RecordJson {
    /// The index of the range in its topic.
    pub range: Option<u32>,
    offset: Option<u64>,
    timestamp_ms: Option<i64>,
    key: Option<JsonBytes>,
    // With this attribute, serde tells a missing field from `null`.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<JsonBytes>,
    #[serde(default, deserialize_with = "headers")]
    headers: Vec<HeaderJson>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderJson {
    name: String,
    value: JsonBytes,
}

/// The most headers in a line of input. An empty one takes far more memory than text.
const HEADERS_MAX: usize = 100_000;

fn headers<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<HeaderJson>, D::Error> {
    struct Bounded;
    impl<'de> de::Visitor<'de> for Bounded {
        type Value = Vec<HeaderJson>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "a list of at most {HEADERS_MAX} headers")
        }

        fn visit_seq<A: de::SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut headers = Vec::new();
            while let Some(header) = list.next_element()? {
                headers.push(header);
                if headers.len() > HEADERS_MAX {
                    return Err(de::Error::invalid_length(headers.len(), &self));
                }
            }
            Ok(headers)
        }
    }
    from.deserialize_seq(Bounded)
}

impl From<ConsumedRecord> for RecordJson {
    fn from(record: ConsumedRecord) -> Self {
        let header = |(name, value)| HeaderJson {
            name,
            value: JsonBytes(value),
        };
        RecordJson {
            range: Some(record.range),
            offset: Some(record.offset.0),
            timestamp_ms: Some(record.timestamp_ms),
            key: record.key.map(JsonBytes),
            value: record.value.map(JsonBytes),
            headers: record.headers.into_iter().map(header).collect(),
        }
    }
}

impl From<RecordJson> for Record {
    fn from(json: RecordJson) -> Self {
        let header = |header: HeaderJson| (header.name, header.value.0);
        Record {
            key: json.key.map(|key| key.0),
            value: json.value.map(|value| value.0),
            headers: json.headers.into_iter().map(header).collect(),
            timestamp_ms: json.timestamp_ms,
        }
    }
}

/// Bytes in JSON: a string if they are valid UTF-8, otherwise `{"hex": "..."}`.
struct JsonBytes(Bytes);

impl Serialize for JsonBytes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if let Ok(text) = std::str::from_utf8(&self.0) {
            return to.serialize_str(text);
        }
        let digits = self.0.iter().flat_map(|byte| [byte >> 4, byte & 15]);
        let hex = String::from_iter(digits.flat_map(|digit| char::from_digit(digit.into(), 16)));
        to.collect_map([("hex", hex)])
    }
}

// An untagged enum would first copy any input into a tree of many times its size.
impl<'de> Deserialize<'de> for JsonBytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(BytesVisitor).map(JsonBytes)
    }
}

struct BytesVisitor;

impl<'de> de::Visitor<'de> for BytesVisitor {
    type Value = Bytes;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(r#"a string, or bytes like {"hex": "00ff"}"#)
    }

    fn visit_str<E>(self, text: &str) -> Result<Bytes, E> {
        Ok(Bytes::copy_from_slice(text.as_bytes()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Bytes, A::Error> {
        let digit = |digit: &u8| char::from(*digit).to_digit(16);
        let byte = |pair: &[u8]| Some((digit(&pair[0])? * 16 + digit(pair.get(1)?)?) as u8);
        let entry = map
            .next_entry::<String, String>()?
            .filter(|(key, _)| key == "hex");
        let bytes = entry.and_then(|(_, hex)| hex.as_bytes().chunks(2).map(byte).collect());
        bytes.ok_or_else(|| de::Error::invalid_value(de::Unexpected::Map, &self))
    }
}

#[test]
fn json_that_is_not_exactly_a_record_is_refused() {
    let parse = |line| {
        serde_json::from_str::<RecordJson>(line)
            .map(Record::from)
            .ok()
    };
    assert_eq!(
        parse(r#"{"value":{"hex":"0aFf"}}"#),
        Some(Record::new(vec![10, 255]))
    );
    let crowded = serde_json::json!({"value": "", "headers": vec![["", ""]; HEADERS_MAX + 1]});
    assert!(RecordJson::deserialize(crowded).is_err_and(|why| why.to_string().contains("at most")));
    for line in [
        "7",
        "{}",
        r#"{"value":7}"#,
        r#"{"value":"a","user":1}"#,
        r#"{"value":{"hex":"0"}}"#,
        r#"{"value":{"hex":"+1"}}"#,
        r#"{"value":{"id":"01"}}"#,
        r#"{"value":{"hex":"01","id":"01"}}"#,
    ] {
        assert_eq!(parse(line), None, "{line}");
    }
}
