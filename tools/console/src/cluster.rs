//! Answers what every page asks: what this console offers, and how the cluster is.

use crate::console::Shared;
use crate::failure::Failure;
use crate::readings::{Found, Shown};
use axum::Json;
use seam_ops::bucket::view;
use seam_ops::health::{Finding, Survey};
use seamlog::Client;
use seamlog::unstable::TopicConfig;
use seamlog_wire::gauges::MAX_SPAN;
use seamlog_wire::topic::{SettingUnit, TopicSetting};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The most health findings that a page gets, and the most consequences of each. A lost zone can
/// cause a finding for each range.
const MAX_FINDINGS: usize = 20;

pub async fn session(console: Shared) -> Json<Value> {
    Json(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "person": console.person,
        "read_only": console.options.read_only,
        "trace_url": console.options.trace_url,
        "span": MAX_SPAN,
        "settings": Vec::from_iter(TopicConfig::SETTINGS.iter().map(form_field)),
    }))
}

/// Describes a setting for the form that creates a topic.
fn form_field(setting: &TopicSetting) -> Value {
    let words = match setting.unit {
        SettingUnit::Word(words) => Some(Vec::from_iter(words().into_iter().map(|it| it.0))),
        SettingUnit::Count | SettingUnit::Bytes | SettingUnit::Millis => None,
    };
    json!({
        "flag": setting.flag,
        "help": setting.help(),
        "default": setting.default_text(),
        "words": words,
    })
}

/// Returns the survey of `seam status`, with the sentences that the command prints.
pub async fn survey(console: Shared) -> Json<Shown> {
    let query = Box::pin(take_survey(console.queries.clone()));
    console.readings.get("cluster".to_owned(), query).await
}

async fn take_survey(client: Client) -> Result<Found, Failure> {
    let mut survey = Survey::take(client.config())
        .await
        .map_err(Failure::unavailable)?;
    let count = |all: &[Finding]| all.iter().flat_map(Finding::with_consequences).count();
    let reasons = survey.reasons();
    let found = count(&survey.findings);
    survey.findings.truncate(MAX_FINDINGS);
    for finding in &mut survey.findings {
        finding.consequences.truncate(MAX_FINDINGS);
    }
    let omitted = found - count(&survey.findings);
    let stuck = survey.ranges.drain(..).filter(|it| it.stuck.is_some());
    let stuck_topics = BTreeSet::from_iter(stuck.map(|range| range.topic));
    let words = |bucket| json!({ "url": view::urls(bucket), "loss": view::loss(bucket) });
    let bucket = survey.bucket.as_ref().map(words);
    Ok(Found {
        value: json!({
            "survey": survey, "reasons": reasons, "omitted": omitted, "stuck_topics": stuck_topics,
            "bucket": bucket,
        }),
        rest_ms: 2_000 + survey.range_count / 2,
    })
}
