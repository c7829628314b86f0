//! `seam metrics`: the metrics of health findings, topics, groups and routers, with a bounded
//! number of labels.

use crate::{global::Global, output::Out, session, units};
use anyhow::{Result, ensure};
use clap::Args;
use seam_ops::health::{Finding, FindingCode, Survey};
use seam_ops::sample::{Sample, Sampler};
use seamlog::unstable::HealthState;
use seamlog_service::metrics::{Gauge, OTHER, Registry, serve_metrics};
use std::{cmp::Reverse, net::SocketAddr, time::Duration};

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
The services have metrics of their own. docs/reference/metrics.md explains all, and says when to
worry.

Examples:
  seam metrics | grep lag
  seam metrics --listen 0.0.0.0:9300 --wait forever")]
pub struct Metrics {
    /// Keep running, and serve /metrics on this address over plain HTTP.
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// With --listen: the time between two samples. A scrape gets the latest one.
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration, default_value = "15s")]
    interval: Duration,
    /// The most topics, and pairs of group and topic, with labels of their own. The worst and
    /// largest get them, and the rest count together.
    #[arg(long, value_name = "N", default_value_t = 100)]
    max_labels: usize,
}

seamlog_service::metric_struct! {
    struct SampleMetrics {
        /// 1 if the latest sample got all its answers
        sample_complete: Gauge,
        /// When the latest sample was taken, in Unix time; 0 if metad did not answer
        sample_timestamp_seconds: Gauge,
    }
}

seamlog_service::metric_struct! {
    struct TopicMetrics {
        /// Size of one copy of the retained sealed segments
        topic_sealed_bytes: Gauge,
        /// Segments with fewer good copies than the topic asks for
        topic_segments_under_replicated: Gauge,
        /// Sealed segments with records that no live node can read
        topic_segments_unreadable: Gauge,
        /// Size of the copies that are still to be made
        topic_repair_bytes_left: Gauge,
    }
}

seamlog_service::metric_struct! {
    struct GroupMetrics {
        /// Records that the group has not committed
        group_lag_records: Gauge,
        /// Members that consume the topic
        group_members: Gauge,
    }
}

seamlog_service::metric_struct! {
    struct RouterMetrics {
        /// Rate of the batches that producers send to the router
        router_write_bytes_per_second: Gauge,
        /// Rate of the batches that the router sends to consumers
        router_read_bytes_per_second: Gauge,
        /// Client connections that carry about 8 KiB a second or more
        router_busy_connections: Gauge,
    }
}

impl Metrics {
    /// Prints one sample, or serves samples until a signal ends the process.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        ensure!(!global.json, "for JSON, run `seam top --json`");
        let config = session::open(global)?.config().clone();
        let mut sampler = Sampler::connect(&config, global.wait).await?;
        let Some(addr) = self.listen else {
            let sample = sampler.take().await?;
            if let Some(why) = &sample.trouble {
                eprintln!("seam: figures are missing: {why}");
            }
            let registry = register(sample, self.max_labels);
            count_findings(&registry, &Survey::take(&config).await?);
            return out.line(registry.render().trim_end());
        };
        let shown = register(Sample::default(), 0);
        let mut was_troubled = false;
        let server = serve_metrics(addr, shown.clone(), || "{}".to_owned()).await?;
        out.line(format!("serving http://{}/metrics", server.local_addr()))?;
        out.flush()?;
        loop {
            let (sample, survey) = tokio::join!(sampler.take(), Survey::take(&config));
            let mut sample = sample.unwrap_or_else(|error| Sample {
                trouble: Some(error.to_string()),
                ..Sample::default()
            });
            if let Err(error) = &survey {
                sample.trouble = Some(error.to_string());
            }
            if let Some(why) = sample.trouble.as_ref().filter(|_| !was_troubled) {
                seam_ops::activity::say(&format!("figures are missing: {why}"));
            }
            was_troubled = sample.trouble.is_some();
            let registry = register(sample, self.max_labels);
            if let Ok(survey) = &survey {
                count_findings(&registry, survey);
            }
            shown.replace(registry);
            sampler.rest(self.interval).await;
        }
    }
}

fn count_findings(registry: &Registry, survey: &Survey) {
    for &code in FindingCode::ALL {
        let labels = [("code", code.into()), ("severity", code.severity().into())];
        let gauge = registry.gauge_with("findings", "What `seam status` finds", &labels);
        let all = survey.findings.iter().flat_map(Finding::with_consequences);
        gauge.set(all.filter(|finding| finding.code == code).count() as i64);
    }
}

fn register(mut sample: Sample, max_labels: usize) -> Registry {
    let registry = Registry::new("seam");
    let add = |gauge: Gauge, value: u64| gauge.set(gauge.get().saturating_add_unsigned(value));
    let label = |rank: usize, name| if rank < max_labels { name } else { OTHER };
    let metrics = SampleMetrics::new(&registry);
    let is_counted = sample.health.copies.state != HealthState::Unknown;
    metrics
        .sample_complete
        .set((is_counted && sample.trouble.is_none()).into());
    metrics.sample_timestamp_seconds.set(sample.unix_ms / 1_000);
    sample.topics.sort_by_key(|it| {
        Reverse((
            it.copies.unreadable,
            it.copies.under_replicated,
            it.sealed_bytes,
        ))
    });
    for (rank, topic) in sample.topics.iter().enumerate() {
        let metrics = TopicMetrics::labelled(&registry, &[("topic", label(rank, &topic.name))]);
        let copies = topic.copies;
        add(metrics.topic_sealed_bytes, topic.sealed_bytes);
        add(
            metrics.topic_segments_under_replicated,
            copies.under_replicated + copies.open_under_replicated,
        );
        add(metrics.topic_segments_unreadable, copies.unreadable);
        add(metrics.topic_repair_bytes_left, copies.bytes_left);
    }
    for router in &sample.health.routers {
        let labels = [("router", &*router.name), ("zone", &*router.zone)];
        let metrics = RouterMetrics::labelled(&registry, &labels);
        add(
            metrics.router_write_bytes_per_second,
            router.write_bytes_per_s,
        );
        add(
            metrics.router_read_bytes_per_second,
            router.read_bytes_per_s,
        );
        add(
            metrics.router_busy_connections,
            router.busy_connections.into(),
        );
    }
    let known = sample
        .groups
        .iter()
        .filter_map(|it| Some((&it.group, it.topic.as_ref()?, it.lag?, it.members?)));
    for (rank, (group, topic, lag, members)) in known.enumerate() {
        let labels = [("group", label(rank, group)), ("topic", label(rank, topic))];
        let metrics = GroupMetrics::labelled(&registry, &labels);
        add(metrics.group_lag_records, lag);
        add(metrics.group_members, members);
    }
    registry
}
