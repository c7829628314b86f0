//! Asks a cluster about its copies, nodes, topics and groups. A figure that nobody gives is `None`,
//! never 0.

use crate::{activity, error::Result, reach::Tier};
use futures::{StreamExt, stream};
use seamlog::unstable::{ClusterHealth, CopyHealth, RangeInfo, TopicInfo};
use seamlog::{Client, ClientConfig, GroupInfo};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The time limit of one query.
const TIMEOUT_MS: u64 = 3_000;
/// The most queries at a time.
const PARALLEL: usize = 16;

/// The figures of a cluster at one time, as `seam top --json` prints them.
#[derive(Default, Serialize)]
pub struct Sample {
    /// When the sample was taken, by this machine's clock.
    pub unix_ms: i64,
    pub health: ClusterHealth,
    /// The users' topics, by name.
    pub topics: Vec<TopicSample>,
    /// One entry for each group and topic, with the unknown and the largest lags first.
    pub groups: Vec<GroupSample>,
    /// The first reason why figures are missing.
    pub trouble: Option<String>,
}

/// The figures of one topic, over all its ranges.
#[derive(Default, Serialize)]
pub struct TopicSample {
    pub name: String,
    pub ranges: u32,
    /// The sum of the high watermarks of all ranges.
    pub end: Option<u64>,
    /// The rate since the previous sample.
    pub records_per_s: Option<f64>,
    pub sealed_bytes: u64,
    /// The rolls since the first sample, except those whose segments were deleted between two
    /// samples.
    pub rolls: u64,
    /// When the newest retained segment was sealed.
    pub rolled_unix_ms: Option<u64>,
    pub copies: CopyHealth,
}

/// The figures of one consumer group in one topic.
#[derive(Default, Serialize)]
pub struct GroupSample {
    pub group: String,
    /// `None` if the group could not be read.
    pub topic: Option<String>,
    pub members: Option<u64>,
    /// The offsets that the group has not committed, over all ranges.
    pub lag: Option<u64>,
}

/// What a sample found of a range.
struct RangeMark {
    /// The high watermark, and when the answer came.
    end: Option<(u64, Instant)>,
    /// The highest id of a sealed segment so far.
    sealed: u64,
    rolls: u64,
}

/// Takes samples one after another, and computes rates from their differences.
pub struct Sampler {
    client: Client,
    /// By range id, so that a topic that is made again starts afresh.
    marks: BTreeMap<u64, RangeMark>,
    /// When the last sample began.
    began: Instant,
}

impl Sampler {
    /// Waits until metad answers, for as long as [`Tier::reach`] does.
    pub async fn connect(config: &ClientConfig, wait: Option<Duration>) -> Result<Sampler> {
        let mut config = config.clone();
        config.request_timeout_ms = TIMEOUT_MS;
        let client = Client::new(config)?;
        Tier::Metad.reach(&client, wait).await?;
        activity::set("asking for all topics and groups");
        Ok(Sampler {
            client,
            marks: BTreeMap::new(),
            began: Instant::now(),
        })
    }

    /// Waits until `interval` after the last sample began, and at least as long as it took. A large
    /// cluster thus gets queries for half of the time at most.
    pub async fn rest(&self, interval: Duration) {
        let took = self.began.elapsed();
        tokio::time::sleep(interval.saturating_sub(took).max(took)).await;
    }

    /// Takes a sample, with one query for each range and one read of each group's log. Fails if
    /// metad does not answer.
    pub async fn take(&mut self) -> Result<Sample> {
        self.began = Instant::now();
        let client = &self.client;
        let admin = self.client.operator();
        let groups = &self.client.groups();
        let (health, mut topics, names) =
            tokio::try_join!(admin.health(), admin.list_topics(), groups.list())?;
        topics.retain(|topic| !seamlog::unstable::is_internal(&topic.name));
        let mut sample = Sample {
            unix_ms: now_ms(),
            health,
            ..Sample::default()
        };
        // Without a router, each query would wait for its own timeout.
        let routed = &client
            .connect_router()
            .await
            .map_err(|error| error.to_string());

        let mut queries = Vec::new();
        for topic in &topics {
            let ask = |range| high_watermark(client, routed, &topic.name, range);
            queries.extend(topic.ranges.iter().map(ask));
        }
        let mut ends = answers(queries).await.into_iter();
        let before = std::mem::take(&mut self.marks);
        for topic in &topics {
            let ends = ends.by_ref().map(|end| sample.note(end));
            let topic = summarize(topic, ends, &before, &mut self.marks);
            sample.topics.push(topic);
        }

        let queries = Vec::from_iter(names.iter().map(|name| async move {
            routed.clone()?;
            groups
                .describe(name)
                .await
                .map_err(|error| error.to_string())
        }));
        for (name, info) in names.iter().zip(answers(queries).await) {
            match sample.note(info) {
                Some(info) => sample.groups.extend(lags(&info)),
                None => sample.groups.push(GroupSample {
                    group: name.clone(),
                    ..GroupSample::default()
                }),
            }
        }
        sample
            .groups
            .sort_by_key(|group| group.lag.map(std::cmp::Reverse));
        Ok(sample)
    }
}

impl Sample {
    fn note<T>(&mut self, answer: Result<T, String>) -> Option<T> {
        answer.map_err(|why| self.trouble.get_or_insert(why)).ok()
    }
}

/// Returns this machine's time in Unix milliseconds.
pub fn now_ms() -> i64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Runs the `queries`, `PARALLEL` at a time, and returns their answers in the same order.
async fn answers<F: Future>(queries: Vec<F>) -> Vec<F::Output> {
    stream::iter(queries).buffered(PARALLEL).collect().await
}

/// Returns the high watermark of `range` and the time of the answer. Does not ask if the connection
/// to a router has failed, which `routed` says, or if no node serves the range.
async fn high_watermark(
    client: &Client,
    routed: &Result<(), String>,
    topic: &str,
    range: &RangeInfo,
) -> Result<(u64, Instant), String> {
    routed.clone()?;
    if let Some(why) = range.stuck.as_ref().or(range.unserved.as_ref()) {
        return Err(format!("{topic}: {why}"));
    }
    let ends = client
        .offsets(topic, range.index)
        .await
        .map_err(|error| error.to_string())?;
    Ok((ends.latest.0, Instant::now()))
}

/// Sums up the ranges of `topic`. Takes one of `ends` for each, and enters it into `marks`.
fn summarize(
    topic: &TopicInfo,
    ends: impl Iterator<Item = Option<(u64, Instant)>>,
    before: &BTreeMap<u64, RangeMark>,
    marks: &mut BTreeMap<u64, RangeMark>,
) -> TopicSample {
    let mut rates = Vec::new();
    let mut rolls = 0;
    for (range, end) in topic.ranges.iter().zip(ends) {
        let old = before.get(&range.id);
        let sealed = || {
            range
                .chain()
                .filter_map(|segment| segment.end.and(Some(segment.id)))
        };
        let mark = RangeMark {
            end,
            sealed: sealed().chain(old.map(|old| old.sealed)).max().unwrap_or(0),
            rolls: old.map_or(0, |old| {
                old.rolls + sealed().filter(|id| *id > old.sealed).count() as u64
            }),
        };
        rates.push(
            old.and_then(|old| old.end)
                .zip(end)
                .map(|((from, then), (to, now))| {
                    to.saturating_sub(from) as f64 / (now - then).as_secs_f64()
                }),
        );
        rolls += mark.rolls;
        marks.insert(range.id, mark);
    }
    let ranges = || topic.ranges.iter();
    TopicSample {
        name: topic.name.clone(),
        ranges: topic.config.ranges,
        end: ranges().map(|range| Some(marks[&range.id].end?.0)).sum(),
        records_per_s: rates.into_iter().sum(),
        sealed_bytes: ranges().map(|range| range.sealed_bytes).sum(),
        rolls,
        rolled_unix_ms: topic
            .segments()
            .map(|segment| segment.sealed_at_ms)
            .max()
            .filter(|ms| *ms > 0),
        copies: topic.copies,
    }
}

/// Returns the lag of `group` in each of its topics that still exists.
fn lags(group: &GroupInfo) -> impl Iterator<Item = GroupSample> {
    group.topics.iter().filter_map(|topic| {
        let members = group
            .members
            .iter()
            .filter(|member| member.topics.contains(&topic.topic));
        let lag = topic
            .ranges
            .iter()
            .filter_map(|range| range.lag)
            .reduce(u64::saturating_add)?;
        Some(GroupSample {
            group: group.name.clone(),
            topic: Some(topic.topic.clone()),
            members: Some(members.count() as u64),
            lag: Some(lag),
        })
    })
}
