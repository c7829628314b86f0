//! A second tenant of a local cluster, and the ways in which it tries to disturb the first.

use crate::old_readers::MIB;
use anyhow::Result;
use bytes::Bytes;
use futures::future::try_join_all;
use seamlog::{Client, ClientConfig, Compression, Producer, Record};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

/// The neighbour runs for this long before the measured work starts.
const WARM_UP: Duration = Duration::from_secs(1);
/// This is more than a listener has places for handshakes.
const SOCKETS_PER_PORT: u32 = 300;
/// How long the neighbour waits before it replaces a socket that the server has closed.
const REDIAL_PAUSE: Duration = Duration::from_secs(1);
const RECORD_BYTES: usize = 8 << 10;
const BOMB_BYTES: usize = 1_000_000;

/// What the neighbour does.
#[derive(Clone, Copy)]
pub enum Noise {
    /// It writes as fast as it can.
    Writes,
    /// It writes compressed megabytes of zeros as fast as it can.
    Bombs,
    /// It opens sockets, and sends nothing.
    SilentSockets,
    /// It opens sockets, and announces requests whose bytes never come.
    HugeLengths,
}

#[derive(Clone)]
pub struct Neighbour {
    /// The settings with the neighbour's own certificate.
    pub config: ClientConfig,
    pub topic: String,
    /// The cluster's TCP listeners.
    pub ports: Vec<SocketAddr>,
}

impl Neighbour {
    /// Makes `noise` until `work` ends. Returns its output, and the MiB/s of the neighbour's acked
    /// records. Fails if one of its records has failed.
    pub async fn during<T>(&self, noise: Noise, work: impl Future<Output = T>) -> Result<(T, f64)> {
        let (neighbour, (stop, stopped)) = (self.clone(), oneshot::channel());
        // The neighbour has its own thread and client, as another program would.
        let running = tokio::task::spawn_blocking(move || {
            seamlog_service::runtime(1)?.block_on(neighbour.run(noise, stopped))
        });
        tokio::time::sleep(WARM_UP).await;
        let output = work.await;
        drop(stop);
        Ok((output, running.await??))
    }

    async fn run(self, noise: Noise, stopped: oneshot::Receiver<()>) -> Result<f64> {
        match noise {
            Noise::Writes => self.write(RECORD_BYTES, Compression::None, stopped).await,
            Noise::Bombs => self.write(BOMB_BYTES, Compression::Lz4, stopped).await,
            Noise::SilentSockets => self.hold_sockets(&[&[]], stopped).await,
            Noise::HugeLengths => {
                // These announce 2 GiB, a Produce of 4 MiB, and a TLS record of 16 KiB.
                let starts: [&[u8]; 3] = [
                    &[0x7f, 0xff, 0xff, 0xff],
                    &[0, 0x40, 0, 0, 0, 0, 0, 9, 0, 0, 0, 1],
                    &[0x16, 3, 1, 0x40, 0],
                ];
                self.hold_sockets(&starts, stopped).await
            }
        }
    }

    async fn write(
        &self,
        bytes: usize,
        compression: Compression,
        stopped: oneshot::Receiver<()>,
    ) -> Result<f64> {
        let client = Client::new(self.config.clone())?;
        let builder = client.producer(&self.topic).compression(compression);
        let producer = builder.max_buffer_bytes(8 << 20).build().await?;
        let began = Instant::now();
        tokio::select! {
            failed = flood(&producer, vec![0; bytes].into()) => failed?,
            _ = stopped => {}
        }
        producer.close().await?;
        let mib = client.metrics().records_acked as f64 * bytes as f64 / MIB;
        Ok(mib / began.elapsed().as_secs_f64())
    }

    /// Keeps sockets open to every port, each of which sends one of `starts`.
    async fn hold_sockets(&self, starts: &[&[u8]], stopped: oneshot::Receiver<()>) -> Result<f64> {
        let mut sockets = Vec::new();
        for (index, start) in (0..SOCKETS_PER_PORT).zip(starts.iter().cycle()) {
            let delay = WARM_UP * index / SOCKETS_PER_PORT;
            for port in &self.ports {
                sockets.push(hold_socket(*port, start, delay));
            }
        }
        tokio::select! {
            failed = try_join_all(sockets) => drop(failed?),
            _ = stopped => {}
        }
        Ok(0.0)
    }
}

/// Returns only if it fails.
async fn flood(producer: &Producer, value: Bytes) -> Result<()> {
    loop {
        drop(producer.send(Record::new(value.clone())).await?);
        tokio::task::coop::consume_budget().await;
    }
}

/// Returns only if it cannot connect.
async fn hold_socket(port: SocketAddr, start: &[u8], delay: Duration) -> Result<()> {
    tokio::time::sleep(delay).await;
    loop {
        let mut socket = TcpStream::connect(port).await?;
        if socket.write_all(start).await.is_ok() {
            let _ = socket.read_u8().await;
        }
        drop(socket);
        tokio::time::sleep(REDIAL_PAUSE).await;
    }
}
