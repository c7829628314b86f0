//! `seam range accept-loss`: lets a range continue after it has lost too many replicas of its head.

use crate::args::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Context, Result, bail};
use clap::Subcommand;
use seamlog::{Admin, RangeInfo, TopicInfo};

/// Commands for one range of a topic.
#[derive(Clone, Debug, Subcommand)]
pub enum RangeCommand {
    /// Give up the unreachable records of a stuck range so that it continues. Cannot be undone.
    #[command(after_help = "\
A range is stuck when its open segment has lost so many replicas that Seamlog cannot know which
records were acknowledged. If you can bring the nodes back, do that instead: nothing is lost then.

This command ends the segment at the records that the reachable replicas hold. The range continues
at a much higher offset, and readers are told of the gap. Nodes that return later change nothing.

Examples:
  seam range accept-loss events --range 0                             show what would be lost
  seam range accept-loss events --range 0 --i-accept-the-loss-of 17   accept it for segment 17")]
    AcceptLoss {
        topic: String,
        /// The stuck range.
        #[arg(long, value_name = "INDEX")]
        range: u32,
        /// Confirm with the id of the stuck segment. Run the command without this flag to see it.
        #[arg(long, value_name = "SEGMENT")]
        i_accept_the_loss_of: Option<u64>,
    },
}

impl RangeCommand {
    /// Accepts the loss if the user confirmed it. Otherwise fails with an explanation.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let RangeCommand::AcceptLoss {
            topic,
            range,
            i_accept_the_loss_of,
        } = self;
        let admin = session::open(global)?.admin();
        let Some(segment) = i_accept_the_loss_of else {
            return warn(&admin, &topic, range, global).await;
        };
        let accepted = admin.accept_loss(&topic, range, segment).await?;
        let json = serde_json::json!({
            "topic": topic, "range": range, "segment": segment, "accepted": accepted,
        });
        let text = format!(
            "{topic}, range {range}: the unreachable records of segment {segment} are given up\n\
             segment {} follows after a gap; `seam topic describe {topic}` shows when it is open",
            accepted.candidate
        );
        out.json_or_line(&json, text)
    }
}

/// Returns the range with this index, or an error that names the valid indexes.
pub(super) fn find_range(topic: &TopicInfo, index: u32) -> Result<&RangeInfo> {
    let (name, last) = (&topic.name, topic.config.ranges - 1);
    let range = topic.ranges.iter().find(|range| range.index == index);
    range.with_context(|| format!("topic {name:?} has no range {index}, only 0 to {last}"))
}

/// Always fails, with a message that says what would be lost and how to confirm.
async fn warn(admin: &Admin, topic: &str, range: u32, global: &Global) -> Result<()> {
    let described = admin.describe_topic(topic).await?;
    let info = find_range(&described, range)?;
    let (Some(why), Some(head)) = (&info.stuck, info.head()) else {
        bail!("range {range} of {topic:?} is not stuck: there is nothing to give up");
    };
    let (segment, start) = (head.id, head.start.unwrap_or_default());
    let config = global.config.display();
    bail!(
        "range {range} of {topic:?} is stuck: {why}\n\
         Records from offset {start} on that no reachable replica holds would be lost for ever, \
         even acknowledged ones.\nTo give them up, run: seam --config {config} range accept-loss \
         {topic} --range {range} --i-accept-the-loss-of {segment}"
    )
}
