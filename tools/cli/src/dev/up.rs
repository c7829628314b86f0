//! `seam dev up`: starts a local cluster and suggests commands to try.

use super::names::{command_line, console_line, kafka_line, process_names};
use crate::{global::DEFAULT_CONFIG, interrupt, output::Out};
use anyhow::{Result, ensure};
use seam_lab::{Lab, Progress};
use seamlog_wire::units::{self, parse_bytes, parse_duration};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  seam dev up                               3 metad, 5 segd and 3 routers in ./.seam
  seam dev up --metad-rtt 20ms              each metad member is 20 ms away from all its peers
  seam dev up --metad 1 --segd 3 --router 1 --dir small
  seam dev up --netns --disks               links and disks can be broken too; needs root
  seam dev up --etcd http://127.0.0.1:2379  metad keeps its log in a running etcd cluster
  seam dev up --bucket                      topics can keep their records in a folder, .seam/bucket
  seam dev up --bucket .seam/bucket --restore --dir drill     a second cluster from that bucket

If the directory holds a stopped cluster, that cluster starts again with its data.")]
pub struct UpArgs {
    #[command(flatten)]
    cluster: seam_lab::ClusterOptions,
    #[command(flatten)]
    source: seam_lab::RestoreOptions,
    /// Round-trip time added to every connection to metad, such as 20ms. `seam dev rtt` changes it
    /// later.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, allow_hyphen_values = true)]
    #[arg(default_value = "0", conflicts_with = "netns")]
    metad_rtt: Duration,
    /// The segment size in the suggested commands. Small segments make rolls easy to see.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "4MiB")]
    segment_bytes_hint: u64,
    /// How long the cluster may take to be ready.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, allow_hyphen_values = true)]
    #[arg(default_value = "60s")]
    timeout: Duration,
}

impl UpArgs {
    /// Starts the cluster, waits until it is ready, and prints commands to try. A failure or Ctrl-C
    /// stops the processes that were started.
    pub async fn run(self, lab: &Lab, out: &mut Out) -> Result<()> {
        seam_lab::relay::check_rtt(self.metad_rtt)?;
        if let Some(time) = &self.source.before {
            ensure!(
                time.parse::<jiff::Timestamp>().is_ok(),
                "--before: {time:?} is no time; write one such as 2026-11-29T12:00:00Z"
            );
        }
        if self.source.restore {
            lab.ensure_restorable(&self.cluster)?;
        } else if lab.has_only_a_bucket(&self.cluster) {
            eprintln!(
                "seam: this cluster has no data, so it starts empty and under a new id; to bring \
                 an earlier one back from the bucket, see docs/operating/restore.md"
            );
        }
        let earlier_bucket = lab.topology().ok().and_then(|it| it.bucket);
        lab.prepare(&self.cluster)?;
        if let Some(url) = earlier_bucket
            && lab.topology()?.bucket.as_ref() != Some(&url)
        {
            eprintln!(
                "seam: the cluster no longer reads its earlier bucket; copy that one's files to \
                 the new one, or start again with --bucket {url}"
            );
        }
        lab.enter_network()?;
        lab.set_rtt(self.metad_rtt)?;
        let began = Instant::now();
        let progress = Progress::on_stderr();
        let restore = || lab.restore(&self.source, &progress);
        let restored = self.source.restore.then(restore).transpose()?;
        let mut signals = interrupt::Signals::watch()?;
        tokio::select! {
            started = lab.start(self.timeout, &progress) => started?,
            interrupted = signals.next() => return lab.stop().and(Err(interrupted.into())),
        }
        if lab.topology()?.netns.is_none()
            && let Err(error) = lab.restart_console()
        {
            eprintln!("seam: the cluster runs without its console: {error:#}");
        }

        let client = lab.client_file();
        let ready_s = began.elapsed().as_secs_f64();
        let bucket = lab.topology()?.bucket;
        if out.is_json() {
            return out.json(&serde_json::json!({
                "dir": lab.root(),
                "config": client,
                "kafka": lab.topology()?.kafka_addrs().first(),
                "console": lab.console_url()?,
                "bucket": bucket,
                "restored": restored,
                "ready_s": ready_s,
                "processes": process_names(lab)?,
            }));
        }
        let path = client.display();
        let kafka = kafka_line(lab)?;
        let console = console_line(lab)?;
        restored.iter().try_for_each(|report| out.line(report))?;
        out.line(format!(
            "ready after {ready_s:.1} s; settings for clients: {path}\n{kafka}\n{console}"
        ))?;
        bucket
            .iter()
            .try_for_each(|url| out.line(bucket_lines(url)))?;
        out.line("next:")?;
        let mut steps = Vec::from_iter(export_line(
            &client,
            std::env::var_os("SEAM_CONFIG").map(PathBuf::from),
        ));
        let topic = existing_topic(lab).await;
        let topic = topic.as_deref();
        let size = self.segment_bytes_hint;
        match bucket {
            Some(_) => steps.extend(bucket_suggestions(topic, size)),
            None => steps.extend(suggestions(topic, size)),
        }
        let wipe = match lab.outside_bucket()? {
            Some(_) => "stop; --wipe deletes all but the bucket",
            None => "stop; --wipe deletes everything",
        };
        steps.push(step(&command_line(lab, "down"), wipe));
        out.line(format!("  {}", steps.join("\n  ")))
    }
}

/// Returns the line that points `SEAM_CONFIG` at `client`, unless commands would use it anyway.
/// `current` is the variable's value now.
fn export_line(client: &Path, current: Option<PathBuf>) -> Option<String> {
    let used = std::path::absolute(current.as_deref().unwrap_or(DEFAULT_CONFIG.as_ref()));
    let note = current.map(|other| format!("   # it is {} now", other.display()));
    let line = format!("export SEAM_CONFIG={}", client.display()) + &note.unwrap_or_default();
    (!used.is_ok_and(|used| used == client)).then_some(line)
}

/// Returns a user's topic, if the cluster has one and metad answers.
async fn existing_topic(lab: &Lab) -> Option<String> {
    let client = seamlog::Client::new(lab.client_config().ok()?).ok()?;
    let topics = client.operator().list_topics().await.ok()?;
    let mut names = topics.into_iter().map(|topic| topic.name);
    names.find(|name| !seamlog::unstable::is_internal(name))
}

fn step(command: &str, comment: &str) -> String {
    format!("{command:<52} # {comment}")
}

fn bucket_lines(url: &str) -> String {
    format!(
        "the bucket is {url}\nits waits are short here, unless you change them with --set:\n  \
         metad.bucket.backup_ms={} metad.repair.spare_ms={}",
        units::millis(seam_lab::BACKUP_MS),
        units::millis(seam_lab::SPARE_MS)
    )
}

fn bucket_suggestions(existing_topic: Option<&str>, segment_bytes: u64) -> Vec<String> {
    let topic = existing_topic.unwrap_or("events");
    let size = units::bytes(segment_bytes);
    let flags = format!("--segment-bytes {size} --bucket on --local-age 5s --max-age 10s");
    let mut steps = match existing_topic {
        Some(_) => vec![step("seam topic list", "the topics are there")],
        None => vec![
            format!("seam topic create {topic} {flags}"),
            step(
                &format!("seq 1000000 | seam produce {topic}"),
                "one record per line",
            ),
            step("seam bucket flush", "wait until the bucket has them all"),
        ],
    };
    steps.extend([
        step(
            &format!("seam topic describe {topic}"),
            "which segments have left the disks?",
        ),
        format!("seam consume {topic} --from earliest --count 5"),
        step("seam bucket status", "what would a restore lose?"),
    ]);
    steps
}

fn suggestions(existing_topic: Option<&str>, segment_bytes: u64) -> [String; 5] {
    let topic = existing_topic.unwrap_or("events");
    let size = units::bytes(segment_bytes);
    let create = format!("seam topic create {topic} --segment-bytes {size}");
    [
        match existing_topic {
            Some(_) => step("seam topic list", "the data is still there"),
            None => step(&create, "small segments roll often"),
        },
        step(
            &format!("seq 1000000 | seam produce {topic}"),
            "one record per line",
        ),
        step(&format!("seam topic describe {topic}"), "list the segments"),
        format!("seam consume {topic} --from earliest --count 5"),
        step(
            "loadgen roll --json roll.json --html roll.html",
            "do clients notice a roll?",
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_is_suggested_if_commands_would_reach_another_cluster() {
        let client = std::path::absolute(".seam/client.toml").expect("a directory");
        assert_eq!(export_line(&client, None), None);
        assert_eq!(export_line(&client, Some(".seam/client.toml".into())), None);
        let line = |current| export_line("/x".as_ref(), current).expect("needed");
        assert_eq!(line(None), "export SEAM_CONFIG=/x");
        assert!(line(Some("y".into())).ends_with("=/x   # it is y now"));
    }

    #[test]
    fn an_existing_topic_is_not_created_again() {
        let create = "seam topic create events --segment-bytes 4MiB ";
        assert!(suggestions(None, 4 << 20)[0].starts_with(create));
        let again = suggestions(Some("orders"), 4 << 20).concat();
        assert!(!again.contains("create") && !again.contains("events"));
    }
}
