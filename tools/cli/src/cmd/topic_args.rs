//! Generates the flags of the `seam topic` commands from [`TopicConfig::SETTINGS`].

use crate::units;
use anyhow::{Result, ensure};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use seamlog::unstable::{AlterTopic, NewTopic, TopicConfig, TopicOptions};
use seamlog_wire::topic::{SettingUnit, TopicSetting};
use seamlog_wire::units::{FOREVER, FOREVER_MS};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The settings that the user gave, by field name. If `NEW` is `true` there is a flag for every
/// setting, otherwise only for those that can be altered.
#[derive(Clone, Debug)]
pub struct SettingFlags<const NEW: bool>(Map<String, Value>);

/// The flags of `seam topic create` and `defaults`.
pub type CreateFlags = SettingFlags<true>;
/// The flags of `seam topic alter`.
pub type AlterFlags = SettingFlags<false>;

impl CreateFlags {
    pub fn options(&self) -> Result<TopicOptions> {
        Ok(TopicOptions::deserialize(&self.0)?)
    }

    /// Returns the validated settings of a new topic.
    pub fn new_topic(&self) -> Result<NewTopic> {
        let new = NewTopic::from(self.options()?);
        new.validate()?;
        Ok(new)
    }
}

impl AlterFlags {
    /// Returns the requested changes. Fails if no flag was given.
    pub fn changes(&self) -> Result<AlterTopic> {
        let hint = "give at least one setting, see `seam topic alter --help`";
        ensure!(!self.0.is_empty(), "nothing to change: {hint}");
        Ok(AlterTopic::deserialize(&self.0)?)
    }
}

/// Builds the flag of `setting`. The flag parses its text into the setting's JSON value.
fn flag(setting: &'static TopicSetting) -> Arg {
    let help = format!("{} [built in: {}]", setting.help(), setting.default_text());
    let arg = Arg::new(setting.name).long(setting.flag).help(help);
    let arg = arg.visible_aliases((setting.name == "ranges").then_some("partitions"));
    let (placeholder, parse): (_, fn(&str) -> Result<u64>) = match setting.unit {
        SettingUnit::Count => ("N", |text| Ok(text.parse()?)),
        SettingUnit::Bytes => ("SIZE", |text| Ok(units::parse_bytes(text)?)),
        SettingUnit::Millis => ("TIME", |text| match text {
            FOREVER => Ok(FOREVER_MS),
            _ => Ok(units::parse_millis(text)?),
        }),
        SettingUnit::Word(words) => {
            let choice = |(word, meaning)| PossibleValue::new(word).help(meaning);
            let parser = PossibleValuesParser::new(words().into_iter().map(choice));
            return arg.value_name("MODE").value_parser(parser.map(Value::from));
        }
    };
    let arg = arg.allow_negative_numbers(true);
    arg.value_name(placeholder).value_parser(move |text: &str| {
        ensure!(
            !(text.starts_with('-') && setting.zero_is_unlimited()),
            "write 0 for no limit"
        );
        let value = Value::from(parse(text)?);
        // A number that overflows the field's type is a usage error.
        TopicConfig::deserialize(json!({ setting.name: value }))?;
        anyhow::Ok(value)
    })
}

/// Iterates over all settings for a `new` topic, and otherwise over the alterable ones.
fn settings(new: bool) -> impl Iterator<Item = &'static TopicSetting> {
    let all = TopicConfig::SETTINGS.iter();
    all.filter(move |setting| new || AlterTopic::SETTINGS.contains(&setting.name))
}

impl<const NEW: bool> Args for SettingFlags<NEW> {
    fn augment_args(command: Command) -> Command {
        command.args(settings(NEW).map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const NEW: bool> FromArgMatches for SettingFlags<NEW> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |name: &str| Some((name.into(), matches.get_one::<Value>(name)?.clone()));
        let given = settings(NEW).filter_map(|setting| given(setting.name));
        Ok(Self(given.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|given| self.0.extend(given.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse<F: Args>(flags: &str) -> Result<F> {
        let command = F::augment_args(Command::new("topic").no_binary_name(true));
        let matches = command.try_get_matches_from(flags.split_whitespace())?;
        Ok(F::from_arg_matches(&matches)?)
    }

    fn create(flags: &str) -> TopicConfig {
        parse(flags)
            .and_then(|flags: CreateFlags| flags.new_topic())
            .expect(flags)
            .config
    }

    #[test]
    fn missing_flags_give_the_defaults_and_a_majority_quorum() {
        assert_eq!(create(""), TopicConfig::default());
        let quorums = [1, 2, 3, 5].map(|count| create(&format!("--replicas {count}")).ack_quorum);
        assert_eq!(quorums, [1, 2, 2, 3]);
    }

    #[test]
    fn partitions_are_ranges() {
        assert_eq!(create("--partitions 3").ranges, 3);
    }

    #[test]
    fn invalid_settings_are_rejected_with_the_reason() {
        for (flags, reason) in [
            ("--ack-quorum 1", "ack quorum 1 of 3 replicas"),
            (
                "--replicas 3 --ack-quorum 4",
                "larger than the number of replicas",
            ),
            ("--ranges 0", "ranges must be 1 to 1024, not 0"),
            ("--segment-bytes 1KiB", "must be 16KiB to 64GiB, not 1KiB"),
            ("--retention-age -1", "write 0 for no limit"),
            ("--replicas 300", "'300' for '--replicas"),
            ("--placement random", "balanced, round-robin, sticky"),
        ] {
            let config = parse(flags).and_then(|flags: CreateFlags| flags.new_topic());
            let error = config.expect_err(flags).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn alter_changes_only_the_given_and_alterable_settings() {
        let alter = |flags| parse::<AlterFlags>(flags)?.changes();
        let mut changes = alter("--max-age 0").expect("valid");
        assert_eq!(changes.max_age_ms.take(), Some(0));
        assert_eq!(changes, AlterTopic::default());
        assert!(alter("").is_err() && alter("--ranges 2").is_err());
    }

    #[test]
    fn every_flag_reaches_its_json_key() {
        let config = json!(create(
            "--ranges 4 --replicas 5 --ack-quorum 4 --ack replicated --placement round-robin \
             --anticipation at-open --segment-bytes 1MiB --segment-records 7 --max-age 10m \
             --retention-bytes 1GiB --retention-age 7d --max-record-bytes 2MiB \
             --cleanup compact-delete --timestamps append-time"
        ));
        let expected = json!({
            "ranges": 4, "replicas": 5, "ack_quorum": 4, "ack": "replicated",
            "placement": "round-robin", "anticipation": "at-open", "segment_bytes": 1 << 20,
            "segment_records": 7, "max_age_ms": 600_000, "retention_bytes": 1 << 30,
            "retention_ms": 604_800_000, "max_record_bytes": 2 << 20, "cleanup": "compact-delete",
            "timestamps": "append-time",
        });
        for (key, value) in expected.as_object().expect("an object") {
            assert_eq!(&config[key], value, "{key}");
        }
    }
}
