//! Answers the pages about consumer groups, both the SDK's and Kafka's.

use crate::console::Shared;
use crate::failure::Failure;
use crate::readings::{Found, Shown};
use axum::Json;
use axum::extract::Query;
use futures::future::join_all;
use seamlog::{Client, GroupInfo};
use serde::Deserialize;
use serde_json::json;

/// How many groups the list describes at a time.
const PAGE: usize = 12;

#[derive(Debug, Deserialize)]
pub struct Selection {
    /// Text that a group's name must contain.
    #[serde(default)]
    filter: String,
    /// How many of the matching groups to skip.
    #[serde(default)]
    first: usize,
}

#[derive(Deserialize)]
pub struct Named {
    group: String,
}

pub async fn list(console: Shared, Query(selection): Query<Selection>) -> Json<Shown> {
    let key = format!("groups {selection:?}");
    let query = Box::pin(find_groups(console.queries.clone(), selection));
    console.readings.get(key, query).await
}

async fn find_groups(client: Client, selection: Selection) -> Result<Found, Failure> {
    let admin = client.operator();
    let groups = client.groups();
    let topics = admin.summarize_topics().await?;
    let mut rest_ms = 2_000 + topics.len() as u64;
    let topics = Vec::from_iter(topics.into_iter().map(|topic| topic.name));
    let (mut names, unreadable) = groups.among(topics).await;
    names.retain(|name| name.contains(&selection.filter));
    let total = names.len();
    let names = Vec::from_iter(names.into_iter().skip(selection.first).take(PAGE));
    let queries = Vec::from_iter(names.iter().map(|name| groups.describe(name)));
    let answers = join_all(queries).await;
    let mut rows = Vec::new();
    for (name, answer) in names.iter().zip(answers) {
        rest_ms += answer.as_ref().map_or(0, rest_for);
        rows.push(match answer {
            Ok(group) => json!(group),
            Err(error) => json!({ "name": name, "trouble": error.to_string() }),
        });
    }
    Ok(Found {
        value: json!({ "total": total, "page": PAGE, "groups": rows, "unreadable": unreadable }),
        rest_ms,
    })
}

pub async fn describe(console: Shared, Query(Named { group }): Query<Named>) -> Json<Shown> {
    let key = format!("group {group}");
    let query = Box::pin(find_group(console.queries.clone(), group));
    console.readings.get(key, query).await
}

async fn find_group(client: Client, name: String) -> Result<Found, Failure> {
    let group = client.groups().describe(&name).await?;
    Ok(Found {
        value: json!(group),
        rest_ms: 1_200 + rest_for(&group),
    })
}

/// Returns how many milliseconds this group adds to the pause before the query runs again.
/// Describing it costs one read of its log, and a query for each range.
fn rest_for(group: &GroupInfo) -> u64 {
    let ranges: usize = group.topics.iter().map(|topic| topic.ranges.len()).sum();
    300 + 20 * ranges as u64
}
