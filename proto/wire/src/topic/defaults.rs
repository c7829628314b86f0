//! Applies the cluster's defaults to a new topic (ADR 111).
//!
//! A topic stores all its settings, so a later change of a default changes no topic.

use super::{BucketMode, TopicConfig, TopicConfigError, TopicOptions, kafka};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The settings for a topic to create. [`TopicOptions`] leave some to the cluster's defaults, and a
/// [`TopicConfig`] leaves none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// The settings in a cluster without defaults.
    #[doc(hidden)]
    pub config: TopicConfig,
    /// What the creator has chosen. `None` if it has chosen all of `config`.
    #[doc(hidden)]
    pub options: Option<TopicOptions>,
}

impl From<TopicConfig> for NewTopic {
    fn from(config: TopicConfig) -> Self {
        let options = None;
        NewTopic { config, options }
    }
}

impl From<TopicOptions> for NewTopic {
    fn from(options: TopicOptions) -> Self {
        NewTopic {
            config: options.resolve(TopicOptions::default(), &TopicConfig::default()),
            options: Some(options),
        }
    }
}

impl NewTopic {
    /// Takes all of `config`, but leaves the bucket to the cluster unless one of Kafka's keys
    /// decides it. Only metad knows whether the cluster has a bucket.
    #[doc(hidden)]
    pub fn of_kafka(config: TopicConfig) -> Self {
        let mut options = TopicOptions::all_of(&config);
        options.bucket.take_if(|_| !kafka::decides_bucket(&config));
        let options = Some(options);
        NewTopic { config, options }
    }

    /// Returns the topic's settings in a cluster with these `defaults`.
    #[doc(hidden)]
    pub fn resolve(&self, defaults: TopicOptions) -> TopicConfig {
        let resolve = |options: TopicOptions| options.resolve(defaults, &self.config);
        self.options.map_or_else(|| self.config.clone(), resolve)
    }

    /// Returns whether a topic with the settings `found` has all that the creator has chosen.
    #[doc(hidden)]
    pub fn is_met_by(&self, found: &TopicConfig) -> bool {
        let is_met = |it: TopicOptions| it.applied_to(found) == *found;
        found.kafka == self.config.kafka && self.options.map_or(*found == self.config, is_met)
    }

    /// Refuses settings that no defaults could make valid.
    pub fn validate(&self) -> Result<(), TopicConfigError> {
        // The cluster's default may have more replicas than the built-in one.
        let replicas = self.config.replicas.max(self.config.ack_quorum.min(7));
        let defaults = TopicOptions {
            replicas: Some(replicas),
            ..TopicOptions::default()
        };
        self.resolve(defaults).validate()
    }
}

impl TopicOptions {
    /// Returns the defaults of a new cluster: its topics use the bucket if it has one.
    #[doc(hidden)]
    pub fn of_new_cluster() -> Self {
        TopicOptions {
            bucket: Some(BucketMode::On),
            ..TopicOptions::default()
        }
    }

    /// Returns `base` with the `defaults`, and then with these options. A default yields where it
    /// would contradict an option.
    #[doc(hidden)]
    pub fn resolve(self, defaults: TopicOptions, base: &TopicConfig) -> TopicConfig {
        let expires = self.expire_ms.is_some_and(|ms| ms > 0);
        let yields = |name: &str| expires && matches!(name, "ranges" | "retention_ms");
        let mut config = self.or(defaults, yields).applied_to(base);
        if self.ack_quorum.is_none() {
            let replicas = config.replicas;
            let least = defaults.ack_quorum;
            config.ack_quorum = least.map_or(replicas / 2 + 1, |it| it.max(2).min(replicas));
        }
        config
    }
}

/// A change of the cluster's defaults for new topics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AlterDefaults {
    /// The settings that get a default.
    pub set: TopicOptions,
    /// The settings that return to their built-in values, by the names of their fields.
    pub reset: BTreeSet<String>,
}

impl AlterDefaults {
    /// Refuses an unknown name, a value that is out of bounds, and a default for `expire_ms`.
    pub fn validate(&self) -> Result<(), TopicConfigError> {
        let is_known = |name: &&String| TopicConfig::SETTINGS.iter().any(|it| it.name == *name);
        if let Some(name) = self.reset.iter().find(|name| !is_known(name)) {
            return Err(TopicConfigError::NoDefault(name.clone()));
        }
        if self.set.expire_ms.is_some() {
            return Err(TopicConfigError::NoDefault("expire-after".to_owned()));
        }
        let built_in = TopicConfig::default();
        let given = self.set.applied_to(&built_in);
        (TopicConfig::SETTINGS.iter()).try_for_each(|it| it.check(&given))?;
        let resolved = TopicOptions::default().resolve(self.set, &built_in);
        resolved.validate_change(&built_in)
    }

    /// Returns `defaults` with this change.
    #[doc(hidden)]
    pub fn applied_to(&self, defaults: TopicOptions) -> TopicOptions {
        self.set.or(defaults, |name| self.reset.contains(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(change: impl FnOnce(&mut TopicOptions)) -> TopicOptions {
        let mut options = TopicOptions::default();
        change(&mut options);
        options
    }

    #[test]
    fn a_default_fills_only_what_the_creator_has_left_open() {
        let defaults = options(|it| (it.retention_ms, it.ranges) = (Some(7), Some(4)));
        let created = |new: NewTopic| {
            let config = new.resolve(defaults);
            assert!(new.is_met_by(&config) && config.validate().is_ok());
            (config.retention_ms, config.ranges)
        };
        assert_eq!(created(TopicOptions::default().into()), (7, 4));
        let for_ever = options(|it| it.retention_ms = Some(0));
        assert_eq!(created(for_ever.into()), (0, 4));
        assert_eq!(created(options(|it| it.expire_ms = Some(9)).into()), (0, 1));
        assert_eq!(created(TopicConfig::default().into()), (0, 1));
        let other = NewTopic::from(TopicOptions::default()).resolve(defaults);
        assert!(!NewTopic::from(for_ever).is_met_by(&other));
    }

    #[test]
    fn the_ack_quorum_fits_the_replicas_of_each_topic() {
        let quorums = |default| {
            let defaults = options(|it| it.ack_quorum = default);
            let new = |count| NewTopic::from(options(|it| it.replicas = Some(count)));
            [1, 2, 3, 5].map(|count| new(count).resolve(defaults).ack_quorum)
        };
        assert_eq!(quorums(None), [1, 2, 2, 3]);
        assert_eq!(quorums(Some(1)), [1, 2, 2, 2]);
        assert_eq!(quorums(Some(4)), [1, 2, 3, 4]);
    }

    #[test]
    fn a_change_keeps_the_other_defaults_and_refuses_what_no_topic_could_have() {
        let change = |set, reset: &[&str]| AlterDefaults {
            set,
            reset: reset.iter().map(|it| it.to_string()).collect(),
        };
        let old = options(|it| (it.ranges, it.replicas) = (Some(4), Some(5)));
        let new = change(TopicOptions::of_new_cluster(), &["ranges"]).applied_to(old);
        assert_eq!(Vec::from_iter(new.names()), ["replicas", "bucket"]);
        for wrong in [
            change(old, &["colour"]),
            change(options(|it| it.ack_quorum = Some(8)), &[]),
            change(options(|it| it.expire_ms = Some(1)), &[]),
            change(options(|it| it.max_record_bytes = Some(20 << 20)), &[]),
        ] {
            assert!(wrong.validate().is_err(), "{wrong:?}");
        }
    }
}
