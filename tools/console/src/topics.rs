//! Answers the pages about topics. metad gives the chains and the rolls. Routers give the heads'
//! size and the ack latency, so those two stay live while metad is down.

use crate::console::{Console, Shared};
use crate::failure::Failure;
use crate::readings::{Found, Shown};
use axum::Json;
use axum::extract::Query;
use futures::future::join_all;
use seam_ops::roll::timeline::{Timeline, primary, range_index};
use seam_ops::roll::why;
use seamlog::Client;
use seamlog::unstable::{Operator, RollRecord, TopicConfig, TopicInfo};
use seamlog_wire::admin::{RecentSegments, TracedRoll};
use seamlog_wire::gauges::{RangeSpan, sum_by_second};
use seamlog_wire::topic::kafka::remark;
use serde_json::{Value, json};
use std::sync::Arc;

pub async fn list(console: Shared) -> Json<Shown> {
    let query = Box::pin(find_topics(console.queries.operator()));
    console.readings.get("topics".to_owned(), query).await
}

async fn find_topics(admin: Operator) -> Result<Found, Failure> {
    let mut topics = admin.summarize_topics().await?;
    let rest_ms = 1_500 + topics.len() as u64;
    topics.retain(|topic| !seamlog::unstable::is_internal(&topic.name));
    Ok(Found {
        value: json!(topics),
        rest_ms,
    })
}

/// Returns the cluster's defaults for new topics, by flag.
pub async fn defaults(console: Shared) -> Json<Shown> {
    let admin = console.queries.operator();
    let query = Box::pin(async move {
        let defaults = admin.topic_defaults().await?;
        let config = defaults.applied_to(&TopicConfig::default());
        let all = TopicConfig::SETTINGS.iter();
        let set = all.filter(|setting| defaults.names().any(|it| it == setting.name));
        let texts = set.map(|it| (it.flag, it.unit.format((it.value)(&config))));
        Ok(Found {
            value: Value::from_iter(texts),
            rest_ms: 1_500,
        })
    });
    console.readings.get("defaults".to_owned(), query).await
}

/// Returns the newest segments of some ranges, and when these ranges have rolled.
pub async fn chains(console: Shared, Query(span): Query<RangeSpan>) -> Json<Shown> {
    let key = format!("chains {span:?}");
    let query = Box::pin(find_chains(console.queries.operator(), span));
    console.readings.get(key, query).await
}

async fn find_chains(admin: Operator, span: RangeSpan) -> Result<Found, Failure> {
    let RecentSegments { topic, rolls } = admin.recent_segments(span).await?;
    let rolls = Vec::from_iter(rolls.iter().map(|(roll, _)| outline(roll, &topic)));
    let stored = topic.config.kafka.iter();
    let kafka = Vec::from_iter(stored.map(|(key, value)| (key, value, remark(&topic.config, key))));
    Ok(Found {
        value: json!({ "topic": topic, "rolls": rolls, "kafka": kafka }),
        rest_ms: 200 + 75 * topic.ranges.len() as u64,
    })
}

pub async fn heads(console: Shared, Query(span): Query<RangeSpan>) -> Json<Shown> {
    let key = format!("heads {span:?}");
    let query = Box::pin(find_heads(console.queries.clone(), span));
    console.readings.get(key, query).await
}

async fn find_heads(client: Client, span: RangeSpan) -> Result<Found, Failure> {
    let heads = client.operator().head_gauges(span).await?;
    Ok(Found {
        value: json!(heads),
        rest_ms: 200 + 50 * heads.len() as u64,
    })
}

/// Returns the ack latency of some ranges over all routers, and names the silent routers.
pub async fn acks(console: Shared, Query(span): Query<RangeSpan>) -> Json<Shown> {
    let key = format!("acks {span:?}");
    let query = Box::pin(find_acks(console.0.clone(), span));
    console.readings.get(key, query).await
}

async fn find_acks(console: Arc<Console>, span: RangeSpan) -> Result<Found, Failure> {
    let mut queries = Vec::new();
    for (_, client) in &console.routers {
        queries.push(async { client.operator().ack_latency(span.clone()).await });
    }
    let answers = join_all(queries).await;
    let mut seconds = Vec::new();
    let mut silent = Vec::new();
    let mut now_ms = None;
    let mut failure = Failure::invalid("the client file names no router; add one");
    for ((name, _), answer) in console.routers.iter().zip(answers) {
        match answer {
            Ok(report) => {
                now_ms = Some(report.unix_ms).max(now_ms);
                seconds.extend(report.seconds);
            }
            Err(error) => {
                silent.push(name);
                failure = error.into();
            }
        }
    }
    let unix_ms = now_ms.ok_or(failure)?;
    let seconds = sum_by_second(seconds);
    Ok(Found {
        value: json!({ "unix_ms": unix_ms, "seconds": seconds, "silent": silent }),
        rest_ms: 800,
    })
}

/// Returns the recent rolls of some ranges, as `seam roll explain` tells them.
pub async fn rolls(console: Shared, Query(span): Query<RangeSpan>) -> Json<Shown> {
    let key = format!("rolls {span:?}");
    let query = Box::pin(find_rolls(console.queries.operator(), span));
    console.readings.get(key, query).await
}

async fn find_rolls(admin: Operator, span: RangeSpan) -> Result<Found, Failure> {
    let RecentSegments { topic, rolls } = admin.recent_segments(span).await?;
    let rolls = Vec::from_iter(rolls.iter().map(|roll| explain(roll, &topic)));
    Ok(Found {
        value: json!({ "ranges": topic.config.ranges, "rolls": rolls }),
        rest_ms: 800,
    })
}

fn outline(roll: &RollRecord, topic: &TopicInfo) -> Value {
    let old = topic
        .segments()
        .find(|segment| segment.id == roll.segment.0);
    // metad notes the time when it hears of the seal, which is later than the switch.
    let delay_ms = (roll.stats.seal_us + roll.stats.record_after_us) / 1_000;
    json!({
        "range": range_index(topic, roll),
        "segment": roll.segment,
        "next": roll.next,
        "unix_ms": old.map(|old| old.sealed_at_ms.saturating_sub(delay_ms)),
        "by_recovery": roll.by_recovery,
        "pause_us": roll.pause.map(|it| it.took_us),
        "appends_waited": roll.stats.appends_waited,
    })
}

fn explain((roll, trace): &TracedRoll, topic: &TopicInfo) -> Value {
    let mut json = outline(roll, topic);
    let timeline = Timeline::of(roll, topic);
    json["end"] = json!(roll.end);
    json["old_primary"] = json!(primary(topic, roll.segment));
    json["new_primary"] = json!(primary(topic, roll.next));
    json["started"] = json!(why::started(roll));
    json["switched"] = json!(why::switched(&roll.stats));
    json["trace_id"] = json!(trace.map(|trace| format!("{:032x}", trace.trace_id)));
    json["worked_us"] = json!(timeline.worked_us());
    json["standby_us"] = json!(timeline.standby_us());
    json["phases"] = json!(timeline.phases);
    json
}
