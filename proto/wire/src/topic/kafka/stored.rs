//! The types in which Kafka's keys are stored and sent. Their decoders limit the number of keys.

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The most keys that a decoder accepts. Kafka has fewer for a topic.
const MAX_KEYS: usize = 128;

/// Kafka's keys with the values that its clients have given them. Cheap to clone, and as small as
/// a pointer, because each segment's spec has an empty one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KafkaSettings(Option<Arc<BTreeMap<String, String>>>);

impl KafkaSettings {
    pub(super) fn new(values: BTreeMap<String, String>) -> Self {
        KafkaSettings((!values.is_empty()).then(|| Arc::new(values)))
    }

    pub(super) fn to_map(&self) -> BTreeMap<String, String> {
        self.0.as_deref().cloned().unwrap_or_default()
    }

    /// Returns whether no key is set.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the value of `key`, such as `retention.ms`, if a client has set it.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.as_ref()?.get(key).map(String::as_str)
    }

    /// Iterates over the keys and their values, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.0.as_deref().into_iter().flatten();
        pairs.map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

impl Serialize for KafkaSettings {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.to_map().serialize(to)
    }
}

impl<'de> Deserialize<'de> for KafkaSettings {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let pairs = KafkaEdits::deserialize(from)?.0.into_iter();
        let set = pairs.filter_map(|(key, value)| Some((key, value?)));
        Ok(KafkaSettings::new(set.collect()))
    }
}

/// New values for some of Kafka's keys. `None` restores a key's default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct KafkaEdits(pub BTreeMap<String, Option<String>>);

impl<'de> Deserialize<'de> for KafkaEdits {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(KafkaEdits::default())
    }
}

impl<'de> Visitor<'de> for KafkaEdits {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at most {MAX_KEYS} of Kafka's keys with their values")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry()? {
            self.0.insert(key, value);
            if self.0.len() > MAX_KEYS {
                return Err(A::Error::invalid_length(self.0.len(), &self));
            }
        }
        Ok(self)
    }
}
