//! Takes INPUT OUTPUT GROUP NAME. Reads, processes and writes with the SDK until it is killed.
//! The system test `test_read_process_write` describes its records and its lines.

use anyhow::{Context, Result, bail};
use futures::StreamExt;
use seamlog::{Certainty, Client, ClientConfig, ReadFrom, Record, TransactionalProducer};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const RANGES: u64 = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(20);

struct Copier {
    client: Client,
    input: String,
    output: String,
    group: String,
    name: String,
    attempts: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Ok([_, input, output, group, name]) = <[_; 5]>::try_from(Vec::from_iter(std::env::args()))
    else {
        bail!("give INPUT OUTPUT GROUP NAME");
    };
    let mut config = ClientConfig::load(std::env::var_os("SEAM_CONFIG").context("no cluster")?)?;
    config.request_timeout_ms = CALL_TIMEOUT.as_millis() as u64;
    let mut copier = Copier {
        client: Client::new(config)?,
        input,
        output,
        group,
        name,
        attempts: 0,
    };
    loop {
        let Err(error) = copier.run_instance().await;
        println!("restarted {error:#}");
        sleep(Duration::from_millis(100)).await;
    }
}

impl Copier {
    /// Ends only if the producer cannot find out where it stands.
    async fn run_instance(&mut self) -> Result<std::convert::Infallible> {
        let builder = self.client.transactional(&self.name);
        let mut producer = builder.timeout(TRANSACTION_TIMEOUT).build().await?;
        loop {
            let offsets = producer.committed_offsets(&self.group, &self.input).await?;
            let mut consumer = self.client.consumer(&self.input).build().await?;
            for (range, offset) in offsets {
                consumer.seek(range, ReadFrom::Offset(offset)).await?;
            }
            loop {
                let mut inputs = Vec::new();
                for _ in 0..rand::random_range(1..=5) {
                    let input = StreamExt::next(&mut consumer).await;
                    let input = input.context("the consumer has ended")??;
                    inputs.push((input.range, input.offset));
                }
                if !self.attempt(&mut producer, &inputs).await? {
                    break;
                }
                sleep(Duration::from_millis(10)).await;
            }
        }
    }

    /// Returns whether the transaction has committed for certain.
    async fn attempt(
        &mut self,
        producer: &mut TransactionalProducer,
        inputs: &[(u32, seamlog::Offset)],
    ) -> Result<bool> {
        self.attempts += 1;
        let attempt = format!("{}-{}", self.name, self.attempts);
        let mut transaction = producer.begin().await?;
        let sending = async {
            for (range, offset) in inputs {
                for target in [offset.0, offset.0 + 1] {
                    let record = Record::new(format!("{range} {} {attempt}", offset.0));
                    let target = (target % RANGES) as u32;
                    transaction.send_to(&self.output, target, record).await?;
                }
            }
            anyhow::Ok(())
        };
        let is_sent = matches!(timeout(CALL_TIMEOUT, sending).await, Ok(Ok(())));
        if !is_sent || rand::random_bool(0.15) {
            println!("aborted {attempt}");
            return Ok(false);
        }
        let offsets = BTreeMap::from_iter(inputs.iter().map(|(range, at)| (*range, at.plus(1))));
        transaction.commit_offsets(&self.group, &self.input, offsets);
        let outcome = timeout(CALL_TIMEOUT, transaction.commit()).await;
        match &outcome {
            Ok(Ok(())) => println!("committed {attempt}"),
            Ok(Err(error)) if error.certainty() == Certainty::Definite => {
                println!("aborted {attempt}")
            }
            Ok(Err(_)) | Err(_) => println!("unknown {attempt}"),
        }
        Ok(matches!(outcome, Ok(Ok(()))))
    }
}
