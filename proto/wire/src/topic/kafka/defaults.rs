//! Translates between the cluster's defaults for new topics and the keys of Kafka's brokers.

use super::unused::COMPRESSION;
use super::value::positive;
use super::{KafkaEdits, MIN_IN_SYNC, ValueType, rows, set};
use crate::topic::{AlterDefaults, AlterTopic, TopicConfig, TopicOptions};

const PARTITIONS: &str = "num.partitions";
const REPLICAS: &str = "default.replication.factor";

/// Returns the settings of a new topic with this many replicas, by the `cluster`'s defaults. It has
/// no bucket, because a broker has no key for that.
pub fn new_topic(cluster: TopicOptions, replicas: u8) -> TopicConfig {
    let options = TopicOptions {
        replicas: Some(replicas),
        bucket: Some(Default::default()),
        ..TopicOptions::default()
    };
    options.resolve(cluster, &TopicConfig::default())
}

/// Returns a broker's keys for the settings of a new topic with `config`, with types and values.
pub fn broker_rows(config: &TopicConfig) -> Vec<(&'static str, ValueType, String)> {
    let own = [
        (PARTITIONS, ValueType::Int, config.ranges.to_string()),
        (REPLICAS, ValueType::Int, config.replicas.to_string()),
    ];
    let others = rows(config).map(|(_, key, value_type, value)| (key, value_type, value));
    let all = own.into_iter().chain(others);
    all.filter(|row| !row.0.is_empty()).collect()
}

/// Returns whether the `cluster` has a default for a broker's `key`.
pub fn has_default(cluster: TopicOptions, key: &str) -> bool {
    field_of(key).is_some_and(|field| cluster.names().any(|it| it == field))
}

/// Returns the name of the setting for which a broker's `key` stands.
fn field_of(key: &str) -> Option<&'static str> {
    let mut rows = broker_rows(&TopicConfig::default()).into_iter();
    let value = rows.find(|row| row.0 == key)?.2;
    parse(key, &value).ok()?.names().next()
}

fn parse(key: &str, value: &str) -> Result<TopicOptions, String> {
    let mut options = TopicOptions::default();
    match key {
        PARTITIONS => options.ranges = Some(positive(value)?),
        REPLICAS => options.replicas = Some(positive(value)?),
        MIN_IN_SYNC => options.ack_quorum = Some(positive(value)?),
        "log.retention.hours" | "log.retention.minutes" => Err("set log.retention.ms")?,
        "log.roll.hours" => Err("set log.roll.ms")?,
        _ => {
            let rows = rows(&TopicConfig::default());
            let mut patch = AlterTopic::default();
            let is_row =
                |row: &&(&str, &str, _, _)| row.1 == key && !["", COMPRESSION].contains(&key);
            let why = "only defaults for new topics can change; see `seam topic defaults --help`";
            set(&mut patch, 1, rows.iter().find(is_row).ok_or(why)?.0, value)?;
            options = patch.into();
        }
    }
    Ok(options)
}

impl KafkaEdits {
    /// Reads these edits as those of the default of all brokers.
    ///
    /// # Errors
    /// Says which key or value is wrong. An unknown key may be reset, as in Kafka.
    pub fn as_defaults(&self) -> Result<AlterDefaults, String> {
        let mut change = AlterDefaults::default();
        for (key, value) in &self.0 {
            let Some(value) = value else {
                change.reset.extend(field_of(key).map(str::to_owned));
                continue;
            };
            let one =
                parse(key, value).map_err(|why| format!("cannot change {key:.100}: {why}"))?;
            change.set = one.or(change.set, |_| false);
        }
        change.validate().map_err(|why| why.to_string())?;
        Ok(change)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(key: &str, value: Option<&str>) -> Result<AlterDefaults, String> {
        KafkaEdits([(key.into(), value.map(Into::into))].into()).as_defaults()
    }

    #[test]
    fn each_key_of_a_broker_sets_and_resets_its_own_default() {
        let rows = broker_rows(&TopicConfig::default());
        for (key, _, value) in rows.iter().filter(|row| row.0 != COMPRESSION) {
            let defaults = change(key, Some(value)).expect(key).set;
            let set = rows.iter().filter(|row| has_default(defaults, row.0));
            assert_eq!(Vec::from_iter(set.map(|row| row.0)), [*key]);
            let reset = change(key, None).expect(key).applied_to(defaults);
            assert_eq!(reset, TopicOptions::default());
        }
    }

    #[test]
    fn a_key_that_would_have_no_effect_is_refused_with_the_remedy() {
        for (key, value, remedy) in [
            ("log.retention.hours", "168", "log.retention.ms"),
            (COMPRESSION, "lz4", "seam topic defaults"),
            ("", "true", "seam topic defaults"),
            ("message.max.bytes", "20971520", "8 MiB"),
        ] {
            assert!(change(key, Some(value)).expect_err(key).contains(remedy));
        }
        assert_eq!(change("num.io.threads", None), Ok(Default::default()));
    }
}
