//! `seam topic defaults`: shows and changes the cluster's defaults for new topics.

use super::topic_args::CreateFlags;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use seamlog::{AlterDefaults, NewTopic, TopicConfig, TopicOptions};

#[derive(Clone, Debug, Args)]
pub struct Defaults {
    /// Remove the default of this setting, which has the name of its flag. You may repeat it.
    #[arg(long, value_name = "SETTING", hide_possible_values = true, value_parser = flags())]
    reset: Vec<String>,
    #[command(flatten)]
    settings: CreateFlags,
}

fn flags() -> PossibleValuesParser {
    PossibleValuesParser::new(TopicConfig::SETTINGS.iter().map(|it| it.flag))
}

impl Defaults {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let reset = TopicConfig::SETTINGS.iter();
        let reset = reset.filter(|setting| self.reset.iter().any(|it| it == setting.flag));
        let change = AlterDefaults {
            set: self.settings.options()?,
            reset: reset.map(|it| it.name.to_owned()).collect(),
        };
        let is_twice = change.set.names().any(|it| change.reset.contains(it));
        ensure!(!is_twice, "either set a default or reset it");
        change.validate()?;
        let admin = session::admin(global).await?;
        let defaults = if change == AlterDefaults::default() {
            admin.topic_defaults().await?
        } else {
            admin.alter_topic_defaults(change).await?
        };
        print(defaults, out)
    }
}

fn print(defaults: TopicOptions, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&defaults);
    }
    let config = NewTopic::from(TopicOptions::default()).resolve(defaults);
    let rows = TopicConfig::SETTINGS.iter().map(|setting| {
        let value = match (setting.value)(&config) {
            0 if setting.zero_is_unlimited() => "no limit".to_owned(),
            _ if setting.name == "bucket" && config.uploads() => "on, if there is one".to_owned(),
            value => setting.unit.format(value),
        };
        let is_set = defaults.names().any(|it| it == setting.name);
        let source = if is_set { "cluster" } else { "built in" };
        [setting.flag.to_owned(), value, source.to_owned()]
    });
    out.table(&["SETTING", "NEW TOPICS GET", "SOURCE"], rows)
}
