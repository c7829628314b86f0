//! `seam consume --group --peek`: a plain consumer that starts where the group would go on.

use super::args::Consume;
use anyhow::Result;
use seamlog::{Client, Consumer, GroupAdminError, ReadFrom};

/// Moves `consumer` to the group's commit in each range that has one. Does not create the group.
pub async fn seek_to_commits(
    client: &Client,
    group: &str,
    asked: &Consume,
    consumer: &mut Consumer,
) -> Result<()> {
    let info = match client.groups().describe(group).await {
        Err(GroupAdminError::Unknown { .. }) => {
            eprintln!("seam: there is no group {group:?} yet, so the command starts at --from");
            return Ok(());
        }
        described => described?,
    };
    let topics = info.topics.iter().filter(|it| it.topic == asked.topic);
    for range in topics.flat_map(|topic| &topic.ranges) {
        if let Some(offset) = range.committed
            && asked.range.is_none_or(|only| only == range.range)
        {
            consumer.seek(range.range, ReadFrom::Offset(offset)).await?;
        }
    }
    Ok(())
}
