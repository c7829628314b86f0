//! Reads a topic as a member of a consumer group, until the group has caught up. The group keeps
//! its offsets, so a second run prints only new records. Run the example `produce` first, and then:
//!
//! ```sh
//! cargo run --example group
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use seamlog::{Client, ClientConfig, GroupAdminError};
use std::time::Duration;

const TOPIC: &str = "example-orders";
const GROUP: &str = "example-billing";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::from_env()?).await?;
    let mut member = client.consumer(TOPIC).group(GROUP).build().await?;

    // A record counts as processed when we ask for the next one, and the member then commits it in
    // the background. A service would loop for ever, without the timeout.
    loop {
        let Ok(next) = tokio::time::timeout(Duration::from_secs(1), member.next()).await else {
            if has_caught_up(&client).await? {
                break;
            }
            continue;
        };
        match next.ok_or("the member has stopped")? {
            Ok(record) => {
                let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
                println!("range {}, offset {}: {value}", record.range, record.offset);
            }
            Err(error) if error.is_passing() => eprintln!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
    member.close().await?;
    println!("{GROUP} has processed all of {TOPIC}");
    Ok(())
}

/// Returns whether the group has committed every record of the topic.
async fn has_caught_up(client: &Client) -> Result<bool, GroupAdminError> {
    let group = client.groups().describe(GROUP).await?;
    let topic = group.topics.iter().find(|it| it.topic == TOPIC);
    Ok(topic.is_some_and(|topic| topic.ranges.iter().all(|range| range.lag == Some(0))))
}
