//! `seam topic defaults`: shows and changes the cluster's defaults for new topics.

use super::topic_args::CreateFlags;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use crate::units::count;
use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use seamlog::unstable::{AlterDefaults, NewTopic, TopicConfig, TopicOptions};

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
            let replicas = change.set.replicas.map_or(0, usize::from);
            let defaults = admin.alter_topic_defaults(change).await?;
            // A failure to count the nodes must not fail the change.
            if let Ok(nodes) = admin.list_nodes().await
                && nodes.len() < replicas
            {
                let nodes = count(nodes.len() as u64, "node");
                eprintln!("seam: with {nodes}, no topic that takes this default can be created");
            }
            defaults
        };
        print(defaults, out)
    }
}

fn print(defaults: TopicOptions, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&defaults);
    }
    let config = NewTopic::from(TopicOptions::default()).resolve(defaults);
    let is_clamped = defaults
        .ack_quorum
        .is_some_and(|it| it != config.ack_quorum);
    let rows = TopicConfig::SETTINGS.iter().map(|setting| {
        let value = match (setting.value)(&config) {
            0 if setting.name == "max_age_ms" && config.uploads() => {
                "no limit, or 1h with a bucket".to_owned()
            }
            0 if setting.zero_is_unlimited() => "no limit".to_owned(),
            _ if setting.name == "bucket" && config.uploads() => "on, if there is one".to_owned(),
            value if setting.name == "ack_quorum" && is_clamped => {
                format!(
                    "{value}, to suit {}",
                    count(config.replicas.into(), "replica")
                )
            }
            value => setting.unit.format(value),
        };
        let is_set = defaults.names().any(|it| it == setting.name);
        let source = if is_set { "cluster" } else { "built in" };
        [setting.flag.to_owned(), value, source.to_owned()]
    });
    out.table(&["SETTING", "NEW TOPICS GET", "SOURCE"], rows)
}
