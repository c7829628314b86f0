//! `seam topic`: create, list, describe, alter, delete.

use super::topic_args::{AlterFlags, CreateFlags};
use super::topic_view;
use crate::args::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use clap::Subcommand;
use serde_json::json;
use std::io::{self, IsTerminal};

#[derive(Clone, Debug, Subcommand)]
pub enum TopicCommand {
    /// Create a topic.
    #[command(after_help = "\
Examples:
  seam topic create events
  seam topic create events --segment-bytes 64MiB --max-age 10m --ranges 4
  seam topic create logs --retention-bytes 10GiB --retention-age 7d
  seam topic create slow --anticipation off       prepare no segment ahead, for comparison")]
    Create {
        /// The name: 1 to 128 of the characters a-z A-Z 0-9 . _ -, not beginning with `seam.`
        topic: String,
        #[command(flatten)]
        settings: CreateFlags,
    },
    /// Show all topics.
    #[command(after_help = "Examples:\n  seam topic list\n  seam topic list --all")]
    List {
        /// Include Seamlog's internal topics, such as `seam.group.NAME`, a consumer group's log.
        #[arg(long)]
        all: bool,
    },
    /// Show a topic's settings, and the segments of each range with their nodes.
    #[command(after_help = "\
Examples:
  seam topic describe events
  seam topic describe events --json | jq '.ranges[].segments[].copies'")]
    Describe { topic: String },
    /// Change settings. Retention and replicas apply at once, the rest from the next segment on.
    #[command(after_help = "\
Examples:
  seam topic alter events --segment-bytes 256MiB --max-age 0
  seam topic alter events --retention-bytes 1GiB
  seam topic alter events --replicas 5     old segments too; `seam status` shows the progress")]
    Alter {
        topic: String,
        #[command(flatten)]
        settings: AlterFlags,
    },
    /// Delete a topic and all its records.
    #[command(after_help = "Example:\n  seam topic delete events --yes")]
    Delete {
        topic: String,
        /// Do not ask for confirmation. The command asks only on a terminal.
        #[arg(long, short)]
        yes: bool,
    },
}

impl TopicCommand {
    /// Asks the user to confirm `delete`, and fails unless the answer is yes. Does nothing for the
    /// other commands, with `--yes`, or if standard input is not a terminal.
    pub fn confirm_deletion(&self) -> Result<()> {
        if let TopicCommand::Delete { topic, yes: false } = self
            && io::stdin().is_terminal()
        {
            eprint!("Delete {topic} with all its records? Type yes: ");
            let mut answer = String::new();
            io::stdin().read_line(&mut answer)?;
            let confirmed = matches!(answer.trim(), "yes" | "y");
            ensure!(confirmed, "{topic} was not deleted");
        }
        Ok(())
    }

    /// Runs the command without asking; call [`Self::confirm_deletion`] first.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = || session::open(global).map(|client| client.admin());
        match self {
            TopicCommand::Create { topic, settings } => {
                let config = settings.config()?;
                seam_wire::topic::validate_user_name(&topic)?;
                topic_view::settings(&admin()?.create_topic(&topic, config).await?, out)
            }
            TopicCommand::List { all } => {
                let mut topics = admin()?.list_topics().await?;
                topics.retain(|topic| all || !seamlog::is_internal(&topic.name));
                topic_view::list(&topics, out)
            }
            TopicCommand::Describe { topic } => {
                topic_view::describe(&admin()?.describe_topic(&topic).await?, out)
            }
            TopicCommand::Alter { topic, settings } => {
                let changes = settings.changes()?;
                topic_view::settings(&admin()?.alter_topic(&topic, changes).await?, out)?;
                if changes.replicas.is_some() && !out.is_json() {
                    out.line("old segments follow in the background: see `seam status`")?;
                }
                Ok(())
            }
            TopicCommand::Delete { topic, yes: _ } => {
                admin()?.delete_topic(&topic).await?;
                out.json_or_line(&json!({ "deleted": topic }), format!("{topic} is deleted"))
            }
        }
    }
}
