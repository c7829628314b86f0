//! Reads a workload file in the format of the OpenMessaging Benchmark.
//!
//! A *subscription* becomes a consumer group, and a *partition* a range. An unknown key is an
//! error, because a run that ignored it would measure another workload.

use super::payload::{self, Payload};
use super::{FIRST_SEARCH_RATE, KeyOrder, Pace, Workload, WorkloadError};
use crate::record::RECORD_BYTES_MIN;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use yaml_rust2::{Yaml, YamlLoader};

/// The benchmark's key distributors draw from this many keys.
const KEYS: u32 = 10_000;
/// `producerRate: 0` asks for the highest sustainable rate. Queues that grow soon exceed this p99.
const SUSTAINABLE_P99_US: u64 = 1_000_000;
const MINUTE_US: f64 = 60e6;

/// Reads the workload in the file `path`.
pub fn read(path: &Path) -> Result<Workload, WorkloadError> {
    let content = payload::read(path)?;
    let text = str::from_utf8(&content).map_err(|_| "it is not text; pass a YAML file".to_owned());
    let workload = text.and_then(|text| parse(text, path));
    workload.map_err(|problem| WorkloadError::File(path.to_owned(), problem))
}

fn parse(text: &str, path: &Path) -> Result<Workload, String> {
    let mut keys = Keys::parse(text)?;
    let (key_count, key_order) = match keys.text("keyDistributor")?.as_deref() {
        None | Some("NO_KEY") => (0, KeyOrder::Random),
        Some("RANDOM_NANO") => (KEYS, KeyOrder::Random),
        Some("KEY_ROUND_ROBIN") => (KEYS, KeyOrder::RoundRobin),
        Some(other) => {
            let known = "NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO";
            return Err(format!("keyDistributor must be {known}, not {other}"));
        }
    };
    let groups = keys.required("subscriptionsPerTopic", 0)?;
    let members = keys.required("consumerPerSubscription", groups.min(1))?;
    let backlog_gib = keys.number("consumerBacklogSizeGB", 1e6)?.unwrap_or(0.0);
    let warm_up_minutes = keys.number("warmupDurationMinutes", 1e6)?.unwrap_or(1.0);
    let minutes = keys.number("testDurationMinutes", 1e6)?;
    let minutes = minutes.ok_or_else(|| missing("testDurationMinutes"))?;
    let workload = Workload {
        name: keys.text("name")?.unwrap_or(path.display().to_string()),
        topics: keys.required("topics", 1)?,
        topic_names: Vec::new(),
        ranges: keys.required("partitionsPerTopic", 1)?,
        producers: keys.required("producersPerTopic", 1)?,
        consumers: 0,
        groups,
        members: members.max(1),
        keys: key_count,
        key_order,
        payload: payload_of(&mut keys, path)?,
        window: 0,
        pace: match keys.required("producerRate", 0)? {
            0 => Pace::Search {
                p99_us: SUSTAINABLE_P99_US,
                first_rate: FIRST_SEARCH_RATE,
            },
            rate => Pace::Fixed(rate.into()),
        },
        backlog_bytes: (backlog_gib * f64::from(1 << 30)) as u64,
        drain_ratio: keys.number("backlogDrainRatio", 1.0)?.unwrap_or(1.0),
        warm_up_us: (warm_up_minutes * MINUTE_US) as u64,
        duration_us: (minutes * MINUTE_US) as u64,
    };
    match keys.0.keys().next() {
        Some(key) => Err(format!("loadgen cannot honour the key {key}; remove it")),
        None => Ok(workload),
    }
}

fn payload_of(keys: &mut Keys, workload: &Path) -> Result<Payload, String> {
    let bytes = keys
        .required("messageSize", RECORD_BYTES_MIN as u32)?
        .into();
    let is_generated = keys.take("useRandomizedPayloads", "true or false", Yaml::as_bool)?;
    let random_share = keys.number("randomBytesRatio", 1.0)?.unwrap_or(0.0);
    let pool = keys.count("randomizedPayloadPoolSize", 1)?;
    match (is_generated, keys.text("payloadFile")?) {
        (Some(true), _) => Ok(Payload::Generated {
            bytes,
            random_share,
            pool,
        }),
        (_, Some(name)) => Ok(Payload::WholeFile {
            path: locate(&name, workload),
            bytes,
        }),
        (_, None) => Err("it names no payload; add payloadFile or useRandomizedPayloads".into()),
    }
}

/// Looks for a payload beside the workload, and then one folder up, as the benchmark's repository
/// has it. Otherwise the name counts from the current directory.
fn locate(name: &str, workload: &Path) -> PathBuf {
    let places = [".", ".."].map(|folder| workload.with_file_name(folder).join(name));
    let found = places.into_iter().find(|path| path.is_file());
    found.unwrap_or_else(|| name.into())
}

fn missing(key: &str) -> String {
    format!("it lacks the key {key}; add it")
}

/// The keys of a file that nobody has taken yet.
struct Keys(BTreeMap<String, Yaml>);

impl Keys {
    fn parse(text: &str) -> Result<Self, String> {
        let documents = YamlLoader::load_from_str(text);
        let documents = documents.map_err(|error| format!("it is not valid YAML: {error}"))?;
        let Ok([Yaml::Hash(pairs)]) = <[Yaml; 1]>::try_from(documents) else {
            return Err("it is no workload; write one `key: value` in each line".into());
        };
        let named = |(key, value): (Yaml, Yaml)| match key {
            Yaml::String(name) => (name, value),
            other => (format!("{other:?}"), value),
        };
        Ok(Keys(pairs.into_iter().map(named).collect()))
    }

    /// Removes `key`. Fails if `read` refuses its value, which should be `expected`.
    fn take<T>(
        &mut self,
        key: &str,
        expected: &str,
        read: impl Fn(&Yaml) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let read = |value| read(&value).ok_or_else(|| format!("{key} must be {expected}"));
        self.0.remove(key).map(read).transpose()
    }

    fn text(&mut self, key: &str) -> Result<Option<String>, String> {
        self.take(key, "a text", |value| value.as_str().map(String::from))
    }

    fn number(&mut self, key: &str, most: f64) -> Result<Option<f64>, String> {
        self.take(key, &format!("a number from 0 to {most}"), |value| {
            let number = value.as_f64().or(value.as_i64().map(|whole| whole as f64));
            number.filter(|number| (0.0..=most).contains(number))
        })
    }

    fn count(&mut self, key: &str, least: u32) -> Result<Option<u32>, String> {
        let most = i32::MAX as u32;
        let expected = format!("a whole number from {least} to {most}");
        self.take(key, &expected, |value| {
            let count = u32::try_from(value.as_i64()?).ok();
            count.filter(|count| (least..=most).contains(count))
        })
    }

    fn required(&mut self, key: &str, least: u32) -> Result<u32, String> {
        self.count(key, least)?.ok_or_else(|| missing(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDERS: &str = include_str!("../../workloads/orders.yaml");

    #[test]
    fn each_key_sets_its_part_of_the_workload() {
        let text = format!("{ORDERS}consumerBacklogSizeGB: 2\nbacklogDrainRatio: 0.9\n");
        let expected = Workload {
            name: "Orders with keys, read by two teams".into(),
            topics: 4,
            topic_names: Vec::new(),
            ranges: 6,
            producers: 2,
            consumers: 0,
            groups: 2,
            members: 3,
            keys: KEYS,
            key_order: KeyOrder::Random,
            payload: Payload::Generated {
                bytes: 600,
                random_share: 0.4,
                pool: Some(5000),
            },
            window: 0,
            pace: Pace::Fixed(4000),
            backlog_bytes: 2 << 30,
            drain_ratio: 0.9,
            warm_up_us: 60_000_000,
            duration_us: 180_000_000,
        };
        assert_eq!(parse(&text, Path::new("orders.yaml")), Ok(expected));
    }

    #[test]
    fn an_error_names_the_key() {
        for (old, new, message) in [
            (
                "topics: 4",
                "topics: 4\nttl: 5",
                "cannot honour the key ttl",
            ),
            ("topics: 4", "topics: 4\ntopics: 5", "not valid YAML"),
            ("topics: 4", "topics: 0", "topics must be a whole number"),
            ("topics: 4", "topics: [4]", "topics must be a whole number"),
            ("topics: 4", "", "lacks the key topics"),
            ("Size: 600", "Size: 8", "messageSize must be"),
            ("Ratio: 0.4", "Ratio: 1.5", "randomBytesRatio must be"),
            ("RANDOM_NANO", "ZIPF", "not ZIPF"),
            ("Payloads: true", "Payloads: false", "names no payload"),
            (ORDERS, "- a list", "no workload"),
        ] {
            let error = parse(&ORDERS.replace(old, new), Path::new("")).expect_err(new);
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn every_example_is_valid() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/workloads");
        for entry in std::fs::read_dir(folder).expect("the examples") {
            let workload = read(&entry.expect("listed").path()).expect("parsed");
            workload.validate().expect("valid");
            workload.payload.load().expect("payloads");
        }
    }
}
