//! Copies a topic in capital letters, each record exactly once, however often it is killed.
//! One transaction writes the results and the offsets after their inputs. Run the example
//! `produce` first, and then:
//!
//! ```sh
//! cargo run --example exactly_once
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use futures::StreamExt;
use seamlog::{Client, ClientConfig, ReadFrom, Record, TopicOptions};
use std::collections::BTreeMap;

const INPUT: &str = "example-orders";
const OUTPUT: &str = "example-capitals";
/// Names the transactional id, and the group that keeps the offsets.
const NAME: &str = "example-capitalizer";
const RECORDS_PER_TRANSACTION: usize = 100;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::from_env()?).await?;
    client
        .admin()
        .create_topic_if_missing(OUTPUT, TopicOptions::default())
        .await?;

    // This fences an earlier run, so the offsets that we read next can no longer change.
    let mut producer = client.transactional(NAME).build().await?;
    let mut consumer = client.consumer(INPUT).follow(false).build().await?;
    for (range, offset) in producer.committed_offsets(NAME, INPUT).await? {
        consumer.seek(range, ReadFrom::Offset(offset)).await?;
    }

    // After an error the program ends, and its next run starts after the last commit.
    let mut chunks = consumer.ready_chunks(RECORDS_PER_TRANSACTION);
    let mut copied = 0;
    while let Some(inputs) = chunks.next().await {
        let mut transaction = producer.begin().await?;
        let mut offsets = BTreeMap::new();
        for input in inputs {
            let input = match input {
                Ok(input) => input,
                // For example, retention has deleted records while the program was down. Ending
                // here would commit nothing, so every later run would end here too.
                Err(missed) if missed.is_passing() => {
                    eprintln!("{missed}");
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let capitals = input.value.unwrap_or_default().to_ascii_uppercase();
            transaction.send(OUTPUT, Record::new(capitals)).await?;
            offsets.insert(input.range, input.offset.plus(1));
            copied += 1;
        }
        transaction.commit_offsets(NAME, INPUT, offsets);
        transaction.commit().await?;
    }
    println!("copied {copied} new records from {INPUT} to {OUTPUT}");
    Ok(())
}
