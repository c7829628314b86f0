//! Encodes a [`TopicConfig`] as release 0.1.0 does, for `#[serde(with)]`.
//!
//! Postcard goes by position, so the views of the watch cannot gain a setting. They leave the added
//! settings out, and [`TopicAdditions`](crate::meta::TopicAdditions) carries those (ADR 61).

use super::{OriginalSettings, TopicConfig};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

impl Default for OriginalSettings {
    fn default() -> Self {
        Self::from(&TopicConfig::default())
    }
}

impl TopicConfig {
    /// Returns a copy in which the settings that release 0.1.0 lacks have their defaults.
    #[doc(hidden)]
    pub fn without_additions(&self) -> TopicConfig {
        OriginalSettings::from(self).into()
    }
}

pub fn serialize<S: Serializer>(config: &TopicConfig, to: S) -> Result<S::Ok, S::Error> {
    OriginalSettings::from(config).serialize(to)
}

pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<TopicConfig, D::Error> {
    OriginalSettings::deserialize(from).map(TopicConfig::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{load, store};
    use crate::topic::Cleanup;

    #[test]
    fn an_added_setting_is_stored_only_if_it_differs_from_its_default() {
        let config = TopicConfig {
            max_record_bytes: 100,
            cleanup: Cleanup::Compact,
            ..TopicConfig::default()
        };
        let original = store(&OriginalSettings::from(&config));
        assert_eq!(store(&config.without_additions()), original);
        assert_eq!(load::<TopicConfig>(&store(&config)), Ok(config));
    }
}
