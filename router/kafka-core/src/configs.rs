//! Shows the settings of topics and brokers to Kafka's clients, and reads their edits.
//!
//! [`seamlog_wire::topic::kafka`] says what each key means.

use seamlog_wire::topic::kafka::{
    KafkaEdits, ValueType, broker_rows, defaults_of, has_default, keys, rows, words,
};
use seamlog_wire::topic::{TopicConfig, TopicOptions};
use std::collections::BTreeSet;

/// The release of Kafka whose requests come closest to those that a router offers. Consoles choose
/// their requests by it.
const KAFKA_RELEASE: &str = "3.9-IV0";

/// Where a value comes from, by Kafka's number for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A Kafka client has set the value, or it differs from the default.
    Topic = 1,
    /// The value is the cluster's default for new topics.
    Cluster = 3,
    /// The router has had the value since it started, like a static broker setting.
    Broker = 4,
    Default = 5,
}

/// One setting as a Kafka client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: &'static str,
    pub value: String,
    pub value_type: ValueType,
    pub source: Source,
}

/// What a client does to one key. `Append` and `Subtract` take lists with commas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit<'a> {
    Set(&'a str),
    /// Restores the default.
    Reset,
    Append(&'a str),
    Subtract(&'a str),
}

/// Returns the settings of a topic, sorted by key. `cluster` has the defaults for new topics.
pub fn of_topic(config: &TopicConfig, cluster: TopicOptions) -> Vec<Entry> {
    let shown = rows(config);
    let defaults = rows(&defaults_of(config, cluster));
    Vec::from_iter(keys().into_iter().filter_map(|(key, value_type)| {
        let (value, source) = match (config.kafka.get(key), shown.iter().find(|row| row.0 == key)) {
            (Some(stored), _) => (stored.to_owned(), Source::Topic),
            (None, Some(row)) if defaults.contains(row) => match has_default(cluster, row.1) {
                true => (row.3.clone(), Source::Cluster),
                false => (row.3.clone(), Source::Default),
            },
            (None, row) => (row?.3.clone(), Source::Topic),
        };
        Some(Entry {
            key,
            value,
            value_type,
            source,
        })
    }))
}

/// Returns the broker settings that are defaults for topics. `new_topic` has the settings of a
/// topic whose creator chooses none.
pub fn of_cluster(new_topic: &TopicConfig, cluster: TopicOptions) -> Vec<Entry> {
    let entry = |(key, value_type, value)| Entry {
        key,
        value,
        value_type,
        source: match has_default(cluster, key) {
            true => Source::Cluster,
            false => Source::Broker,
        },
    };
    broker_rows(new_topic).into_iter().map(entry).collect()
}

/// Returns the own settings of the broker `id`. `listener` has the form `PLAINTEXT://host:port`.
pub fn of_broker(id: u32, listener: String, auto_create: bool) -> Vec<Entry> {
    use ValueType::{Boolean, Int, List, Text};
    let own = [
        ("advertised.listeners", List, listener),
        (
            "auto.create.topics.enable",
            Boolean,
            auto_create.to_string(),
        ),
        ("broker.id", Int, id.to_string()),
        ("delete.topic.enable", Boolean, true.to_string()),
        ("inter.broker.protocol.version", Text, KAFKA_RELEASE.into()),
        ("node.id", Int, id.to_string()),
    ];
    let entry = |(key, value_type, value)| Entry {
        key,
        value,
        value_type,
        source: Source::Broker,
    };
    own.map(entry).into()
}

/// Returns the values that `edits` give to the keys of a topic, or of the cluster, with the entries
/// `now`. If the client `replaces` the settings, all other keys get their defaults.
///
/// # Errors
/// Names a key that is no list. [`KafkaEdits`] checks the rest.
pub fn resolve(
    now: &[Entry],
    edits: &[(&str, Edit<'_>)],
    replaces: bool,
) -> Result<KafkaEdits, String> {
    let mut known = keys();
    let mut new = KafkaEdits::default();
    known.extend(now.iter().map(|it| (it.key, it.value_type)));
    if replaces {
        new.0
            .extend(known.keys().map(|key| (key.to_string(), None)));
    }
    for &(key, edit) in edits {
        let list = now
            .iter()
            .find(|it| it.key == key)
            .map_or("", |it| &it.value);
        let is_list = known.get(key) == Some(&ValueType::List);
        let value = match edit {
            Edit::Set(value) => Some(value.trim().to_owned()),
            // Each release of Kafka adds keys, and MirrorMaker resets them all.
            Edit::Reset if !known.contains_key(key) => continue,
            Edit::Reset => None,
            Edit::Append(more) if is_list => Some(without(&format!("{list},{more}"), "")),
            Edit::Subtract(less) if is_list => Some(without(list, less)),
            Edit::Append(_) | Edit::Subtract(_) => {
                return Err(format!("cannot change {key:.100}: it is no list; set it"));
            }
        };
        new.0.insert(key.to_owned(), value);
    }
    Ok(new)
}

/// Returns `list` without repetitions, and without the words in `less`.
fn without(list: &str, less: &str) -> String {
    let mut seen = BTreeSet::from_iter(words(less));
    Vec::from_iter(words(list).filter(|word| seen.insert(word))).join(",")
}

#[cfg(test)]
mod tests {
    use super::Edit::{Append, Reset, Set, Subtract};
    use super::*;

    fn edited(config: &TopicConfig, key: &str, edit: Edit<'_>) -> Result<TopicConfig, String> {
        edit_all(config, &[(key, edit)], false, TopicOptions::default())
    }

    fn edit_all(
        config: &TopicConfig,
        edits: &[(&str, Edit<'_>)],
        replaces: bool,
        cluster: TopicOptions,
    ) -> Result<TopicConfig, String> {
        resolve(&of_topic(config, cluster), edits, replaces)?.applied_to(config, cluster)
    }

    fn replaced(config: &TopicConfig, edits: &[(&str, Edit<'_>)]) -> TopicConfig {
        edit_all(config, edits, true, TopicOptions::default()).unwrap()
    }

    #[test]
    fn a_topic_shows_the_clusters_default_only_if_it_has_that_value() {
        let mut cluster = TopicOptions::of_new_cluster();
        let key = "retention.ms";
        cluster.retention_ms = Some(7);
        let shown = |config: &TopicConfig| {
            let all = of_topic(config, cluster).into_iter();
            let set = all.filter(|it| it.source != Source::Default);
            Vec::from_iter(set.map(|it| (it.key, it.value, it.source)))
        };
        let older = TopicConfig::default();
        assert_eq!(shown(&older), [(key, "-1".into(), Source::Topic)]);
        let reset = edit_all(&older, &[(key, Reset)], false, cluster).unwrap();
        assert_eq!(shown(&reset), [(key, "7".into(), Source::Cluster)]);
    }

    fn own(config: &TopicConfig) -> Vec<String> {
        let own = of_topic(config, TopicOptions::default())
            .into_iter()
            .filter(|it| it.source == Source::Topic);
        own.map(|it| format!("{}={}", it.key, it.value)).collect()
    }

    #[test]
    fn a_value_comes_back_as_it_was_set_until_it_is_reset() {
        let default = TopicConfig::default();
        let defaults = of_topic(&default, TopicOptions::default());
        let others = [
            ("cleanup.policy", "delete,compact"),
            ("compression.type", "lz4"),
            ("local.retention.ms", "-2"),
            ("local.retention.ms", "5"),
            ("max.message.bytes", "8388608"),
            ("message.timestamp.after.max.ms", "3600000"),
            ("message.timestamp.type", "LogAppendTime"),
            ("min.insync.replicas", "1"),
            ("min.insync.replicas", "4"),
            ("retention.bytes", "5"),
            ("retention.ms", "0"),
            ("segment.bytes", "52428800"),
            ("segment.ms", "7"),
        ];
        for (key, value) in defaults.iter().map(|it| (it.key, &*it.value)).chain(others) {
            let config = edited(&default, key, Set(value)).unwrap();
            assert_eq!(own(&config), [format!("{key}={value}")]);
            assert_eq!(edited(&config, key, Reset).unwrap(), default);
        }
        assert_eq!(edited(&default, "of.a.later.release", Reset), Ok(default));
    }

    #[test]
    fn a_replacement_resets_only_what_kafka_has_keys_for() {
        let mut old = edited(&TopicConfig::default(), "flush.ms", Set("1")).unwrap();
        (old.retention_ms, old.segment_records) = (5, 6);
        assert_eq!(own(&old), ["flush.ms=1", "retention.ms=5"]);
        let new = replaced(&old, &[("segment.ms", Set("7"))]);
        assert_eq!(own(&new), ["segment.ms=7"]);
        assert_eq!(
            (new.retention_ms, new.segment_records, new.max_age_ms),
            (0, 6, 7)
        );
    }

    #[test]
    fn only_a_new_value_ends_the_history_that_an_operator_keeps() {
        let key = "min.compaction.lag.ms";
        let mut kept = edited(&TopicConfig::default(), "cleanup.policy", Set("compact")).unwrap();
        kept.min_compaction_lag_ms = seamlog_wire::units::FOREVER_MS;
        assert_eq!(own(&kept), ["cleanup.policy=compact"]);
        assert_eq!(replaced(&kept, &[("cleanup.policy", Set("compact"))]), kept);
        assert_eq!(edited(&kept, key, Reset).as_ref(), Ok(&kept));
        assert!(edited(&kept, key, Set("0")).unwrap().is_compacted());
        let stored = edited(&kept, key, Set("9223372036854775807")).unwrap();
        assert!(edited(&stored, key, Reset).unwrap().is_compacted());
    }

    #[test]
    fn a_replacement_leaves_the_bucket_of_an_operator_alone() {
        let old = TopicConfig {
            bucket: seamlog_wire::topic::BucketMode::On,
            local_age_ms: 5,
            ..TopicConfig::default()
        };
        assert_eq!(own(&old), [""; 0]);
        assert_eq!(replaced(&old, &[]), old);
    }

    #[test]
    fn only_a_list_gains_and_loses_words() {
        let default = TopicConfig::default();
        let key = "cleanup.policy";
        let both = edited(&default, key, Append("compact, delete")).unwrap();
        assert_eq!(own(&both), ["cleanup.policy=delete,compact"]);
        let one = edited(&both, key, Subtract("delete")).unwrap();
        assert_eq!(own(&one), ["cleanup.policy=compact"]);
        let why = |key, edit| edited(&default, key, edit).unwrap_err();
        assert!(why(key, Subtract("delete")).contains("or both"));
        assert!(why("retention.ms", Append("1")).contains("no list"));
    }
}
