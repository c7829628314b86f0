//! `loadgen write`: keeps existing topics busy, and prints each ack. It judges nothing: the program
//! that reads its lines does.

use crate::record::RecordMaker;
use anyhow::{Context, Result};
use futures::{StreamExt, future::try_join_all, stream::FuturesOrdered};
use seamlog::{Client, ClientConfig, Producer, Record};
use seamlog_wire::units::parse_bytes;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};
use std::{path::PathBuf, sync::Arc};
use tokio::time::{Instant, sleep_until};

const AFTER_HELP: &str = "\
It prints `ready`, and writes to all ranges until its input closes. For each ack it prints

    TOPIC RANGE NUMBER OFFSET SENT ACKED

NUMBER counts the range's records from 0. The two times are Unix seconds. For a failed send it
prints `failed` and the error. When a client has changed its router, it prints `moved` and the time.

Examples:
  loadgen write events
  loadgen write events orders --clients 4 --rate 500";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct WriteArgs {
    /// The topics, which must exist.
    #[arg(required = true)]
    topics: Vec<String>,
    /// The client configuration that says how to reach the cluster.
    #[arg(long, value_name = "FILE", env = "SEAM_CONFIG")]
    #[arg(default_value = "./.seam/client.toml")]
    config: PathBuf,
    /// Clients with a connection of their own. They share the ranges.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// The most records of each range that wait for their ack.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..))]
    window: u16,
    /// The most records a second, over all ranges [default: as many as the windows allow].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// The size of a record's value; smaller sizes are raised to 32 bytes.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "16KiB")]
    record_bytes: u64,
}

/// What the writers of all ranges share.
struct Load {
    records: RecordMaker,
    window: usize,
    /// The time between two records of one range. Zero without a rate.
    interval: Duration,
    input_closed: Arc<AtomicBool>,
}

/// Writes until the standard input closes, and then waits for the last acks.
pub async fn run(args: &WriteArgs) -> Result<()> {
    let config = ClientConfig::load(&args.config)?;
    seam_lab::enter_network(&config)?;
    let clients = (0..args.clients).map(|_| Client::new(config.clone()));
    let clients = clients.collect::<Result<Vec<_>, _>>()?;
    let mut turns = clients.iter().cycle();
    let mut ranges = Vec::new();
    for topic in &args.topics {
        let described = clients[0].operator().describe_topic(topic).await?;
        for (range, client) in (0..described.ranges.len() as u32).zip(&mut turns) {
            let producer = client.producer(topic).range(range).build().await?;
            ranges.push((format!("{topic} {range}"), producer));
        }
    }

    let step = args.rate.map(|rate| Duration::from_secs(1) / rate);
    let step = step.unwrap_or_default();
    let load = Load {
        records: RecordMaker::new(args.record_bytes as usize),
        window: args.window.into(),
        interval: step * ranges.len() as u32,
        input_closed: watch_input(),
    };
    print("ready")?;
    let start = Instant::now();
    let writers = (0..)
        .zip(&ranges)
        .map(|(index, (name, producer))| load.write(name, producer, start + step * index));
    tokio::select! {
        written = try_join_all(writers) => written.map(drop),
        failed = print_moves(&clients) => failed,
    }
}

/// Prints a line for each move of a client to another router. Returns only if it cannot print.
async fn print_moves(clients: &[Client]) -> Result<()> {
    let mut printed = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let moves = clients.iter().map(|it| it.metrics().router_moves).sum();
        for _ in std::mem::replace(&mut printed, moves)..moves {
            print(&format!("moved {:.6}", unix_s()))?;
        }
    }
}

impl Load {
    /// Writes to one range, whose first record is due at `due`.
    async fn write(&self, name: &str, producer: &Producer, mut due: Instant) -> Result<()> {
        let mut waiting = FuturesOrdered::new();
        let mut next = 0;
        loop {
            let open = !self.input_closed.load(Ordering::Relaxed);
            tokio::select! {
                () = sleep_until(due), if open && waiting.len() < self.window => {
                    let number = next;
                    let sent = unix_s();
                    let (value, _) = self.records.make(0, number, 0);
                    let outcome = producer.submit(Record::new(value));
                    waiting.push_back(async move { (number, sent, outcome.await) });
                    next += 1;
                    due += self.interval;
                }
                Some((number, sent, outcome)) = waiting.next() => print(&match outcome {
                    Ok(ack) => format!("{name} {number} {} {sent:.6} {:.6}", ack.offset, unix_s()),
                    Err(error) => format!("failed {name} {number}: {error}"),
                })?,
                else => return Ok(()),
            }
        }
    }
}

/// Returns a flag that is set when the standard input ends or fails.
fn watch_input() -> Arc<AtomicBool> {
    let closed = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&closed);
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        flag.store(true, Ordering::Relaxed);
    });
    closed
}

fn print(line: &str) -> Result<()> {
    writeln!(io::stdout(), "{line}").context("cannot write to the standard output")
}

fn unix_s() -> f64 {
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed();
    since_epoch.unwrap_or_default().as_secs_f64()
}
