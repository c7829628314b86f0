//! `seam roll`: rolls a topic's ranges on request, or explains earlier rolls.

mod explain;
mod now;
mod waterfall;
mod worst;

use crate::global::Global;
use crate::output::Out;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};

/// Move a topic's write head to a new segment now, or explain how it moved before.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
#[command(after_help = "\
Examples:
  seam roll events
  seam roll events --range 0 --no-wait
  seam roll explain events
  seam roll worst                      list the rolls that clients have felt most
  seam roll -- explain                 roll a topic that is named `explain`")]
pub struct RollCommandArgs {
    /// `None` rolls `topic` now.
    #[command(subcommand)]
    command: Option<RollCommand>,
    /// The topic to roll.
    #[arg(required = true)]
    topic: Option<String>,
    /// Roll only this range.
    #[arg(long, value_name = "INDEX")]
    range: Option<u32>,
    /// Request the roll, but do not wait until it is complete.
    #[arg(long)]
    no_wait: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum RollCommand {
    Explain(explain::Explain),
    Worst(worst::Worst),
}

impl RollCommandArgs {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        match self.command {
            Some(RollCommand::Explain(explain)) => explain.run(global, out).await,
            Some(RollCommand::Worst(worst)) => worst.run(global, out).await,
            None => {
                let topic = self.topic.context("name a topic")?;
                now::run(&topic, self.range, self.no_wait, global, out).await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::args::{Cli, CliCommand};
    use clap::Parser;

    fn parse(line: &str) -> super::RollCommandArgs {
        match Cli::try_parse_from(line.split(' ')).expect(line).command {
            CliCommand::Roll(roll) => roll,
            other => panic!("{line} became {other:?}"),
        }
    }

    #[test]
    fn a_topic_name_is_told_apart_from_the_subcommand() {
        let now = parse("seam roll events --range 2");
        assert_eq!((now.topic.as_deref(), now.range), (Some("events"), Some(2)));
        let explain = parse("seam roll explain events --range 2 --last 3");
        assert!(now.command.is_none() && explain.command.is_some());
        assert_eq!(parse("seam roll -- explain").topic, Some("explain".into()));
        Cli::try_parse_from(["seam", "roll"]).expect_err("a topic is required");
    }
}
