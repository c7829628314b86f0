//! Turns the table of topic settings into types, and into data for checks, flags and docs.

use super::{TopicConfig, TopicConfigError};
use crate::units;
use std::ops::RangeInclusive;

/// What the value of a setting counts, and so how people write it.
#[derive(Clone, Copy, Debug)]
pub enum SettingUnit {
    Count,
    Bytes,
    Millis,
    /// One of the words that the function lists with their meanings. The value is the word's index.
    Word(fn() -> Vec<(&'static str, &'static str)>),
}

impl SettingUnit {
    /// Formats `value` as a flag accepts it: `3`, `64MiB`, `10m` or `sticky`. Panics if a `Word`
    /// has no such index.
    pub fn format(self, value: u64) -> String {
        match self {
            Self::Count => value.to_string(),
            Self::Bytes => units::bytes(value),
            Self::Millis if value == units::FOREVER_MS => units::FOREVER.to_owned(),
            Self::Millis => units::millis(value),
            Self::Word(words) => words()[value as usize].0.to_owned(),
        }
    }
}

/// The description of one field of [`TopicConfig`].
#[derive(Debug)]
pub struct TopicSetting {
    /// The field's name, which is also its JSON key.
    pub name: &'static str,
    /// The flag of `seam topic create` and `alter`, without the leading dashes.
    pub flag: &'static str,
    /// The field's doc comment.
    pub meaning: &'static str,
    pub unit: SettingUnit,
    /// The valid values; [`ANY`] if the setting has no bounds.
    pub bounds: RangeInclusive<u64>,
    /// The format level that a value other than the default needs; 0 if it needs none.
    pub level: u32,
    /// Reads this setting's value from a config.
    pub value: fn(&TopicConfig) -> u64,
}

/// The bounds of a setting that accepts every value. For a number, 0 then means no limit.
pub const ANY: RangeInclusive<u64> = 0..=u64::MAX;

impl TopicSetting {
    /// Returns the default as a flag accepts it.
    pub fn default_text(&self) -> String {
        self.unit.format((self.value)(&TopicConfig::default()))
    }

    /// Returns the meaning, followed by the bounds if the setting has any.
    pub fn help(&self) -> String {
        if self.bounds == ANY {
            return self.meaning.to_owned();
        }
        format!("{} Allowed: {}.", self.meaning, self.bounds_text())
    }

    /// Returns whether 0 switches the setting off. That holds for every number without bounds.
    pub fn zero_is_unlimited(&self) -> bool {
        self.bounds == ANY && !matches!(self.unit, SettingUnit::Word(_))
    }

    fn bounds_text(&self) -> String {
        let min = *self.bounds.start();
        let max = *self.bounds.end();
        format!("{} to {}", self.unit.format(min), self.unit.format(max))
    }

    /// Fails if this setting's value in `config` is out of bounds.
    pub(super) fn check(&self, config: &TopicConfig) -> Result<(), TopicConfigError> {
        let value = (self.value)(config);
        if self.bounds.contains(&value) {
            return Ok(());
        }
        Err(TopicConfigError::OutOfBounds {
            setting: self.flag,
            bounds: self.bounds_text(),
            value: self.unit.format(value),
        })
    }
}

impl TopicConfig {
    /// Returns a copy with only the settings that have an effect.
    #[doc(hidden)]
    pub fn without_kafka(&self) -> TopicConfig {
        TopicConfig {
            kafka: Default::default(),
            ..*self
        }
    }

    /// Returns a setting whose value needs a higher format level than `level`, if there is one.
    #[doc(hidden)]
    pub fn setting_above(&self, level: u32) -> Option<&'static TopicSetting> {
        let mut later = Self::SETTINGS.iter().filter(|it| it.level > level);
        later.find(|it| (it.value)(self) != (it.value)(&Self::default()))
    }
}

/// Declares [`TopicConfig`], [`super::TopicOptions`], [`super::AlterTopic`] and their `SETTINGS`
/// from one table. A row is a doc comment followed by `name: type = default, flag, unit, bounds;`.
/// The row of an added setting ends with its format level.
macro_rules! topic_settings {
    (fixed { $($fixed:tt)* } alterable { $($alterable:tt)* }) => {
        topic_settings!(@config $($fixed)* $($alterable)*);
        topic_settings!(@options $($fixed)* $($alterable)*);
        topic_settings!(@alter $($alterable)*);
    };
    (@level) => { 0 };
    (@level $level:expr) => { $level };
    (@config $(
        $(#[doc = $doc:literal])+
        $name:ident: $type:ty = $default:expr, $flag:literal, $unit:expr, $bounds:expr
        $(, $level:expr)?;
    )*) => {
        /// All settings of a topic. `Default` has the built-in values, and not the cluster's.
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct TopicConfig {
            $($(#[doc = $doc])+ pub $name: $type,)*
            /// What Kafka's clients have set, in their words. It has no effect of its own.
            pub kafka: kafka::KafkaSettings,
        }

        /// Leaves out an added setting that has its default, because earlier releases refuse it.
        impl Serialize for TopicConfig {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                use serde::ser::SerializeStruct;
                let is_written = |level: u32, is_default: bool| level == 0 || !is_default;
                $(let $name =
                    is_written(topic_settings!(@level $($level)?), self.$name == $default);)*
                let has_kafka = !self.kafka.is_empty();
                let count = [$($name,)* has_kafka].into_iter().filter(|it| *it).count();
                let mut fields = to.serialize_struct("TopicConfig", count)?;
                $(if $name {
                    fields.serialize_field(stringify!($name), &self.$name)?;
                })*
                if has_kafka {
                    fields.serialize_field("kafka", &self.kafka)?;
                }
                fields.end()
            }
        }

        impl Default for TopicConfig {
            fn default() -> Self {
                Self { $($name: $default,)* kafka: Default::default() }
            }
        }

        impl TopicConfig {
            /// The description of each field, in declaration order.
            #[doc(hidden)]
            pub const SETTINGS: &[TopicSetting] = &[$(TopicSetting {
                name: stringify!($name),
                flag: $flag,
                meaning: concat!($($doc),+).trim_ascii(),
                unit: $unit,
                bounds: $bounds,
                level: topic_settings!(@level $($level)?),
                value: |config| config.$name as u64,
            }),*];

            /// Returns a copy in which the settings above this format level have their defaults.
            #[doc(hidden)]
            pub fn at_level(&self, level: u32) -> TopicConfig {
                let mut config = self.clone();
                let default = Self::default();
                $($(if level < $level {
                    config.$name = default.$name;
                })?)*
                if level < $crate::codec::LEVEL_OF_0_3 {
                    config.kafka = default.kafka;
                }
                config
            }
        }
    };
    (@options $($(#[$doc:meta])+ $name:ident: $type:ty = $($rest:expr),+;)*) => {
        /// Some settings for a new topic. `None` leaves a setting to the cluster's default, and
        /// without one to the built-in value.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(default)]
        pub struct TopicOptions {
            $(
                $(#[$doc])+
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $name: Option<$type>,
            )*
        }

        impl TopicOptions {
            /// Returns the names of the fields that are `Some`.
            #[doc(hidden)]
            pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
                [$(self.$name.and(Some(stringify!($name)))),*].into_iter().flatten()
            }

            /// Returns `config` with these settings, without validating it.
            #[doc(hidden)]
            pub fn applied_to(&self, config: &TopicConfig) -> TopicConfig {
                TopicConfig { $($name: self.$name.unwrap_or(config.$name),)* ..config.clone() }
            }

            /// Fills each `None` from `other`, except for the fields that `is_skipped` by name.
            pub(super) fn or(self, other: Self, is_skipped: impl Fn(&str) -> bool) -> Self {
                $(let $name = other.$name.filter(|_| !is_skipped(stringify!($name)));)*
                Self { $($name: self.$name.or($name)),* }
            }

            /// Returns options that name each setting of `config`.
            pub(super) fn all_of(config: &TopicConfig) -> Self {
                Self { $($name: Some(config.$name)),* }
            }
        }
    };
    (@alter $($(#[$doc:meta])+ $name:ident: $type:ty = $($rest:expr),+;)*) => {
        /// Changes to a topic's settings; `None` keeps the value. Retention, compaction, the
        /// record size and the replica count apply at once, the others from the next prepared
        /// segment.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub struct AlterTopic {
            $($(#[$doc])+ pub $name: Option<$type>,)*
        }

        impl From<AlterTopic> for TopicOptions {
            fn from(changes: AlterTopic) -> Self {
                Self { $($name: changes.$name,)* ..Self::default() }
            }
        }

        impl AlterTopic {
            /// The names of the settings that can change after a topic is created.
            #[doc(hidden)]
            pub const SETTINGS: &[&str] = &[$(stringify!($name)),*];

            /// Returns `config` with these changes, without validating it.
            #[doc(hidden)]
            pub fn applied_to(&self, config: &TopicConfig) -> TopicConfig {
                TopicConfig { $($name: self.$name.unwrap_or(config.$name),)* ..config.clone() }
            }
        }
    };
}
pub(super) use topic_settings;
