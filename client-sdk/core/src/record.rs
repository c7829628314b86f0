//! A record as an application writes it.

use bytes::Bytes;

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[must_use = "a record does nothing until it is sent"]
pub struct Record {
    /// Records with the same key go to the same range and keep their order. Records without a key
    /// fill one batch for each range in turn. A producer with a fixed range overrides both rules.
    pub key: Option<Bytes>,
    /// The payload. Readers can tell `None`, which makes a tombstone, from an empty value.
    pub value: Option<Bytes>,
    /// Pairs of name and content, kept in order.
    pub headers: Vec<(String, Bytes)>,
    /// Milliseconds since the Unix epoch. With `None` the producer sets the time at which it queues
    /// the record.
    pub timestamp_ms: Option<i64>,
}

impl Record {
    /// Creates a record that has only a value.
    pub fn new(value: impl Into<Bytes>) -> Self {
        Record {
            value: Some(value.into()),
            ..Record::default()
        }
    }

    /// Creates a record that has a key and no value. In a compacted topic it deletes the key.
    pub fn tombstone(key: impl Into<Bytes>) -> Self {
        Record::default().key(key)
    }

    /// Sets the key, which chooses the range.
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Appends a header, even if one of this name exists.
    pub fn header(mut self, name: impl Into<String>, content: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), content.into()));
        self
    }

    /// Sets the time of the record, in milliseconds since the Unix epoch.
    pub fn timestamp_ms(mut self, timestamp_ms: i64) -> Self {
        self.timestamp_ms = Some(timestamp_ms);
        self
    }
}
