//! Uses the SDK at its defaults, as the benchmarks in `loadgen/bench/groups` tell it to. It reads a
//! command from each line of its input, and prints `done` and the seconds that the command took.
//! `rdkafka_driver.py` there describes the commands, and does the same with librdkafka.

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use seamlog::{Client, ClientConfig, Record};
use std::time::{Instant, SystemTime};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

static VALUE: Bytes = Bytes::from_static(&[b'x'; 1024]);

struct Driver {
    client: Client,
    /// The running members, each with the signal that closes it.
    members: Vec<(oneshot::Sender<()>, JoinHandle<Result<()>>)>,
}

fn main() -> Result<()> {
    let runtime = Runtime::new()?;
    let mut driver = Driver {
        client: runtime.block_on(Client::connect(ClientConfig::from_env()?))?,
        members: Vec::new(),
    };
    for line in std::io::stdin().lines() {
        let seconds = runtime.block_on(driver.run(&line?))?;
        println!("done {seconds}");
    }
    Ok(())
}

impl Driver {
    async fn run(&mut self, line: &str) -> Result<f64> {
        let mut began = Instant::now();
        match Vec::from_iter(line.split(' '))[..] {
            ["join", topic, count] => {
                for _ in 0..count.parse()? {
                    self.join(topic).await?;
                }
            }
            ["leave"] => {
                let (stop, member) = self.members.pop().context("no member runs")?;
                drop(stop);
                member.await??;
            }
            ["write", topic, count] => {
                let producer = self.client.producer(topic).build().await?;
                for _ in 0..count.parse()? {
                    drop(producer.send(Record::new(VALUE.clone())).await?);
                }
                producer.close().await?;
            }
            ["read", topic, count] => {
                let mut consumer = self.client.consumer(topic).build().await?;
                for _ in 0..count.parse()? {
                    let record = consumer.next().await.context("the topic has ended")??;
                    ensure!(record.value.is_some_and(|it| it.len() == VALUE.len()));
                }
            }
            ["commit", topic, group, count] => {
                let builder = self.client.consumer(topic).group(group);
                let mut member = builder.auto_commit(None).build().await?;
                member.next().await.context("the member has ended")??;
                began = Instant::now();
                for _ in 0..count.parse()? {
                    member.next().await.context("the member has ended")??;
                    member.commit().await?;
                }
            }
            ["transact", topic, ranges, count] => {
                let mut producer = self.client.transactional("sdk").build().await?;
                for round in 0..=count.parse()? {
                    if round == 1 {
                        began = Instant::now();
                    }
                    let mut transaction = producer.begin().await?;
                    for range in 0..ranges.parse()? {
                        let record = Record::new(VALUE.clone());
                        drop(transaction.send_to(topic, range, record).await?);
                    }
                    transaction.commit().await?;
                }
            }
            _ => bail!("{line:?} is no command"),
        }
        Ok(began.elapsed().as_secs_f64())
    }

    async fn join(&mut self, topic: &str) -> Result<()> {
        let mut member = self.client.consumer(topic).group(topic).build().await?;
        let number = self.members.len();
        let (stop, mut stopped) = oneshot::channel();
        let reading = tokio::spawn(async move {
            loop {
                let record = tokio::select! {
                    _ = &mut stopped => return Ok(member.close().await?),
                    record = member.next() => record.context("the member has ended")??,
                };
                let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs_f64();
                let sent = record.timestamp_ms as f64 / 1000.0;
                println!("{number} {} {} {sent} {now}", record.range, record.offset);
            }
        });
        self.members.push((stop, reading));
        Ok(())
    }
}
