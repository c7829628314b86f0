//! The settings of a topic as text, in the words of `seam topic create`. They follow the table of
//! settings in `seamlog-wire`, so a new setting needs no change here.

use crate::error::{Error, require};
use seamlog_wire::topic::{self, AlterTopic, SettingUnit, TopicConfig, TopicSetting};
use seamlog_wire::units::{self, FOREVER, FOREVER_MS};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::Duration;
use toml::Value;

type ParseError = Box<dyn std::error::Error>;

/// Some settings of a topic. A new topic gets the cluster's defaults for the others, and an altered
/// topic keeps them. The call that takes the options checks them.
///
/// ```
/// use seamlog::TopicOptions;
/// let day = std::time::Duration::from_secs(24 * 3600);
/// let options = TopicOptions::new().ranges(4).retention(day).set("cleanup", "compact-delete");
/// assert_eq!(options.clone().set("retention-age", "1d"), options);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[must_use]
pub struct TopicOptions {
    settings: BTreeMap<String, String>,
}

impl TopicOptions {
    /// Creates options that name no setting.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets any setting. The names and values are those of the flags in `seam topic create --help`,
    /// such as `set("segment-bytes", "64MiB")`. A later value replaces an earlier one.
    pub fn set(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.settings.insert(name.into(), value.into());
        self
    }

    /// Sets the number of ranges, which Kafka calls partitions: 1 to 1,024.
    pub fn ranges(self, count: u32) -> Self {
        self.set("ranges", count.to_string())
    }

    /// Sets the number of copies of each record: 1 to 7.
    pub fn replicas(self, count: u8) -> Self {
        self.set("replicas", count.to_string())
    }

    /// Sets how long a record is kept. Zero means no limit.
    pub fn retention(self, age: Duration) -> Self {
        let ms = age.as_nanos().div_ceil(1_000_000).min(FOREVER_MS.into());
        self.set("retention-age", SettingUnit::Millis.format(ms as u64))
    }

    /// Sets how many bytes each range keeps at least, before it deletes its oldest segments. Zero
    /// means no limit.
    pub fn retention_bytes(self, bytes: u64) -> Self {
        self.set("retention-bytes", units::bytes(bytes))
    }

    pub(super) fn for_creation(&self) -> Result<topic::TopicOptions, Error> {
        self.parse(|_| true)
    }

    pub(super) fn for_change(&self) -> Result<AlterTopic, Error> {
        self.parse(|setting| AlterTopic::SETTINGS.contains(&setting.name))
    }

    /// Fills the fields of `T`, which has one for each setting that `is_allowed`.
    fn parse<T: DeserializeOwned>(
        &self,
        is_allowed: fn(&TopicSetting) -> bool,
    ) -> Result<T, Error> {
        let mut fields = toml::Table::new();
        for (name, text) in &self.settings {
            let setting = find(name)?;
            let fixed = format!("{name} cannot be altered; give it when you create the topic");
            require(is_allowed(setting), fixed)?;
            let invalid = |why| Error::Setting(format!("{name} cannot be {text:?}: {why}"));
            let value = value_of(setting.unit, text).map_err(invalid)?;
            fields.insert(setting.name.to_owned(), value);
        }
        let invalid = |why: toml::de::Error| why.to_string().trim().replace('\n', " ");
        fields.try_into().map_err(invalid).map_err(Error::Setting)
    }
}

fn find(name: &str) -> Result<&'static TopicSetting, Error> {
    let found = TopicConfig::SETTINGS.iter().find(|it| it.flag == name);
    found.ok_or_else(|| {
        let known = Vec::from_iter(TopicConfig::SETTINGS.iter().map(|it| it.flag)).join(", ");
        Error::Setting(format!("a topic has no setting {name:?}; it has {known}"))
    })
}

fn value_of(unit: SettingUnit, text: &str) -> Result<Value, ParseError> {
    let number = match unit {
        SettingUnit::Word(_) => return Ok(text.into()),
        SettingUnit::Count => text.parse()?,
        SettingUnit::Bytes => units::parse_bytes(text)?,
        SettingUnit::Millis if text == FOREVER => FOREVER_MS,
        SettingUnit::Millis => units::parse_millis(text)?,
    };
    Ok(Value::Integer(number.try_into()?))
}

/// A topic with its settings. [`Client::offsets`](crate::Client::offsets) finds the ends of its
/// ranges.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicInfo {
    /// The topic's name.
    pub name: String,
    /// Tells the topic from an earlier or a later one of the same name.
    pub id: u64,
    /// The number of ranges. Their indices begin at 0.
    pub ranges: u32,
    /// All settings, with the names and values that [`TopicOptions::set`] takes.
    pub settings: BTreeMap<String, String>,
}

impl TopicInfo {
    pub(super) fn of(topic: seamlog_wire::admin::TopicInfo) -> Self {
        let text = |it: &TopicSetting| it.unit.format((it.value)(&topic.config));
        let settings = TopicConfig::SETTINGS.iter();
        TopicInfo {
            settings: settings.map(|it| (it.flag.into(), text(it))).collect(),
            ranges: topic.config.ranges,
            name: topic.name,
            id: topic.id,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_one_topic_give_an_equal_one() {
        let config = TopicConfig {
            cleanup: topic::Cleanup::CompactDelete,
            segment_bytes: (1 << 20) + 1,
            retention_ms: 1_001,
            local_age_ms: FOREVER_MS,
            ..TopicConfig::default()
        };
        let TopicInfo { settings, .. } = TopicInfo::of(seamlog_wire::admin::TopicInfo {
            config: config.clone(),
            ..Default::default()
        });
        let options = TopicOptions { settings }.for_creation().unwrap();
        assert_eq!(options.names().count(), TopicConfig::SETTINGS.len());
        assert_eq!(options.applied_to(&TopicConfig::default()), config);
    }

    #[test]
    fn a_change_has_only_what_the_setters_name() {
        let options = TopicOptions::new().replicas(5).retention_bytes(3 << 30);
        for (age, ms) in [(Duration::from_nanos(1), 1), (Duration::MAX, FOREVER_MS)] {
            let expected = AlterTopic {
                replicas: Some(5),
                retention_bytes: Some(3 << 30),
                retention_ms: Some(ms),
                ..AlterTopic::default()
            };
            let change = options.clone().retention(age).for_change();
            assert_eq!(change.unwrap(), expected);
        }
    }

    #[test]
    fn an_error_names_the_setting() {
        for (name, value, reason) in [
            (
                "retention.ms",
                "1",
                "\"retention.ms\"; it has ranges, ack, ",
            ),
            ("ranges", "2", "ranges cannot be altered"),
            ("retention-age", "7", "retention-age cannot be \"7\""),
            ("replicas", "300", "`replicas`"),
            ("cleanup", "never", "`cleanup`"),
        ] {
            let options = TopicOptions::new().set(name, value);
            let error = options.for_change().unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
