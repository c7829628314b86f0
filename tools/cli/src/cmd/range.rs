//! `seam range accept-loss`: gives up records that no node has, so that writers and readers go on.

use super::sealed_loss;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Context, Result, bail};
use clap::Subcommand;
use seamlog::unstable::{LossConsent, Operator, RangeInfo, TopicInfo};

/// Commands for one range of a topic.
#[derive(Clone, Debug, Subcommand)]
pub enum RangeCommand {
    /// Give up the records of a range that no live node can read. Cannot be undone.
    #[command(after_help = "\
A range is stuck when its open segment has lost so many replicas that Seamlog cannot know which
records were acknowledged. If you can bring the nodes back, do that instead: nothing is lost then.

This command ends the segment at the records that the reachable replicas hold. The range continues
at a much higher offset, and readers are told of the gap. Nodes that return later change nothing.

Sealed records are unreadable when all their copies are lost or corrupt. The command lists their
offsets and gives up exactly those. It keeps every batch that some live node can still read.

Examples:
  seam range accept-loss events --range 0                             show what would be lost
  seam range accept-loss events --range 0 --i-accept-the-loss-of 17   accept it for segment 17")]
    AcceptLoss {
        topic: String,
        /// The range that is stuck or unreadable.
        #[arg(long, value_name = "INDEX")]
        range: u32,
        /// Confirm with the id of the stuck segment, or the code of the listed sealed records. Run
        /// the command without this flag to see them.
        #[arg(long, value_name = "WHAT", value_parser = parse_confirmation)]
        i_accept_the_loss_of: Option<Confirmation>,
        /// Also give up the sealed records that only these absent nodes may have.
        #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
        also_absent: Vec<String>,
    },
}

/// What the user gives up.
#[derive(Clone, Copy, Debug)]
pub enum Confirmation {
    /// The unreachable records of the head with this id. It is stuck: it has lost too many replicas
    /// for a recovery.
    Head(u64),
    /// The unreadable records of sealed segments. The number identifies the list that the user saw.
    Sealed(u64),
}

fn parse_confirmation(text: &str) -> Result<Confirmation, &'static str> {
    let parsed = match text.strip_prefix("sealed-") {
        Some(code) => u64::from_str_radix(code, 16).map(Confirmation::Sealed),
        None => text.parse().map(Confirmation::Head),
    };
    parsed.map_err(|_| "run the command without this flag to see what belongs here")
}

impl RangeCommand {
    /// Accepts the loss if the user confirmed it. Otherwise fails with an explanation.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let RangeCommand::AcceptLoss {
            topic,
            range,
            i_accept_the_loss_of,
            also_absent,
        } = self;
        let admin = session::admin(global).await?;
        let segment = match i_accept_the_loss_of {
            None => return warn(&admin, &topic, range, global, out).await,
            Some(Confirmation::Sealed(code)) => {
                let consent = LossConsent { code, also_absent };
                return sealed_loss::accept(&admin, &topic, range, consent, out).await;
            }
            Some(Confirmation::Head(segment)) => segment,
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
    let name = &topic.name;
    let last = topic.config.ranges - 1;
    let range = topic.ranges.iter().find(|range| range.index == index);
    range.with_context(|| format!("topic {name:?} has no range {index}, only 0 to {last}"))
}

/// Always fails, with a message that says what would be lost and how to confirm.
async fn warn(
    admin: &Operator,
    topic: &str,
    range: u32,
    global: &Global,
    out: &mut Out,
) -> Result<()> {
    let described = admin.describe_topic(topic).await?;
    let info = find_range(&described, range)?;
    let loss = sealed_loss::list(admin, topic, range).await?;
    let config = global.config.display();
    let confirm = format!(
        "To give them up, run: seam --config {config} range accept-loss {topic} --range {range} \
         --i-accept-the-loss-of"
    );
    let sealed_code = (!loss.segments.is_empty()).then(|| format!("sealed-{:x}", loss.code));
    let mut lines = Vec::new();
    if let (Some(why), Some(head)) = (&info.stuck, info.head()) {
        let segment = head.id;
        let start = head.start.unwrap_or_default();
        lines.push(format!(
            "range {range} of {topic:?} is stuck: {why}\n\
             Records from offset {start} on that no reachable replica holds would be lost for \
             ever, even acknowledged ones.\n{confirm} {segment}"
        ));
    }
    if let Some(code) = &sealed_code {
        let holes = sealed_loss::describe(&loss);
        let absent = loss.absent.join(",");
        lines.push(format!(
            "range {range} of {topic:?}: no live node can read {holes}"
        ));
        lines.push(format!("{confirm} {code}"));
        if !absent.is_empty() {
            lines.push(format!(
                "Absent nodes may still have them. Start the nodes, or add --also-absent {absent}"
            ));
        }
    }
    if !lines.is_empty()
        && admin
            .describe_topic(seamlog_wire::txn::LOG_TOPIC)
            .await
            .is_ok()
    {
        lines.push("The loss may leave a transaction committed in only some of its ranges.".into());
    }
    lines.extend(sealed_loss::remainder(&loss));
    if out.is_json() {
        out.json_line(&serde_json::json!({
            "stuck": info.stuck, "segments": loss.segments, "absent": loss.absent,
            "searching": loss.searching, "unlisted": loss.unlisted, "code": sealed_code,
        }))?;
        out.flush()?;
    }
    if lines.is_empty() {
        bail!("range {range} of {topic:?} is not stuck or unreadable: there is nothing to give up");
    }
    bail!(lines.join("\n"))
}
