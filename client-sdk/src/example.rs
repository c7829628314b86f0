//! Runs the examples of this documentation against the cluster whose `client.toml` is named by
//! `SEAM_EXAMPLES`. Use a cluster that is there only for them: they remove its node 4 and change
//! metad's members.

use crate::{Client, ClientConfig, Record, TopicOptions};
use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const TIME_LIMIT: Duration = Duration::from_secs(120);

/// Calls `example` with a client and the name of a new topic, whose only range holds the values
/// `a`, `b` and `c`. Panics if the example fails or hangs.
pub fn run(example: impl AsyncFnOnce(&Client, &str) -> Outcome) {
    let steps = async {
        let (client, topic) = prepare().await?;
        tokio::time::timeout(TIME_LIMIT, example(&client, &topic)).await?
    };
    block_on(Box::pin(steps));
}

/// Is not generic, so that the compiler builds it once for all examples.
fn block_on(steps: futures::future::LocalBoxFuture<'_, Outcome>) {
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    runtime.block_on(steps).expect("the example succeeds");
}

async fn prepare() -> Result<(Client, String), Box<dyn std::error::Error>> {
    let path =
        std::env::var_os("SEAM_EXAMPLES").ok_or("set SEAM_EXAMPLES, as deploy/verify does")?;
    let client = Client::new(ClientConfig::load(path)?)?;
    let topic = format!("example-{:x}", rand::random::<u64>());
    client
        .admin()
        .create_topic(&topic, TopicOptions::new())
        .await?;
    let producer = client.producer(&topic).build().await?;
    drop(["a", "b", "c"].map(|value| producer.submit(Record::new(value))));
    producer.close().await?;
    Ok((client, topic))
}
