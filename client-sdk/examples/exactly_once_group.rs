//! A worker in a consumer group that copies a topic in capital letters. Each input gets exactly one
//! output, however the workers come, go, freeze or die. Run the example `produce` first, and then
//! any number of these, each with a name of its own:
//!
//! ```sh
//! cargo run --example exactly_once_group worker-1
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use seamlog::{Client, ClientConfig, Error, ErrorCode, InputBatch, Record};
use seamlog::{TopicOptions, TransactionalProducer};
use std::time::Duration;

const INPUT: &str = "example-orders";
const OUTPUT: &str = "example-shouts";
const GROUP: &str = "example-shouters";
const RECORDS_PER_TRANSACTION: usize = 100;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let name = std::env::args().nth(1).ok_or("give the worker a name")?;
    let client = Client::connect(ClientConfig::from_env()?).await?;
    let admin = client.admin();
    admin
        .create_topic_if_missing(OUTPUT, TopicOptions::new())
        .await?;

    // A worker that starts again under its name replaces its predecessor at once. If it stays away,
    // the others wait for the timeouts of its transaction and of its session.
    let builder = client.transactional(format!("{GROUP}-{name}"));
    let builder = builder.timeout(Duration::from_secs(10));
    let mut producer = builder.clone().build().await?;
    let member = client.consumer(INPUT).group(GROUP).instance(name);
    let mut member = member.build_transactional().await?;

    while let Some(batch) = member.next_batch(RECORDS_PER_TRANSACTION).await {
        let copied = match batch {
            Ok(batch) => copy(&mut producer, batch).await,
            Err(error) if error.is_passing() => {
                eprintln!("{error}");
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        // The records of a batch that has not committed come again, here or at another worker.
        match copied {
            Ok(()) => {}
            // The transaction has timed out, for example while the worker was frozen.
            Err(error) if error.code() == Some(ErrorCode::ProducerFenced) => {
                producer = builder.clone().build().await?;
            }
            Err(error) if error.code() == Some(ErrorCode::TransactionState) => eprintln!("{error}"),
            Err(error) if error.is_retryable() => eprintln!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// One transaction writes the outputs, and commits their inputs in the group.
async fn copy(producer: &mut TransactionalProducer, batch: InputBatch<'_>) -> Result<(), Error> {
    let (mut transaction, inputs) = producer.begin_with(batch).await?;
    for input in inputs {
        let capitals = input.value.unwrap_or_default().to_ascii_uppercase();
        transaction.send(OUTPUT, Record::new(capitals)).await?;
    }
    transaction.commit().await
}
