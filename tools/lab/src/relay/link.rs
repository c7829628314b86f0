//! Forwards TCP connections with a delay. A new connection waits one round trip, as a real
//! handshake would. After that, bytes wait half a round trip in each direction. Reading continues
//! while earlier bytes wait, so the delay does not limit the rate.

use std::{io, net::SocketAddr, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

/// Most bytes delayed in one direction; TCP throttles a faster sender. At 200 ms this allows 320
/// MiB/s.
const DELAYED_BYTES_MAX: usize = 64 << 20;
/// Most bytes read at a time.
const CHUNK_BYTES: usize = 64 << 10;
/// Tokio rounds timers up to whole milliseconds. Aiming this much earlier cancels the mean error.
const TIMER_BIAS: Duration = Duration::from_micros(500);

/// The current round-trip time to add.
type Rtt = watch::Receiver<Duration>;

/// Forwards each connection that `listener` accepts to `target`. Never returns.
pub async fn serve(listener: TcpListener, target: SocketAddr, rtt: Rtt) {
    loop {
        match listener.accept().await {
            Ok((client, _)) => {
                let relayed = relay(client, target, rtt.clone());
                tokio::spawn(async move {
                    if let Err(error) = relayed.await {
                        tracing::debug!(%target, %error, "a relayed connection broke");
                    }
                });
            }
            // The relay is out of descriptors, or the peer has left. Both are temporary.
            Err(error) => {
                tracing::warn!(%target, %error, "cannot accept a connection");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// Serves one connection. An error in either direction closes both.
async fn relay(mut client: TcpStream, target: SocketAddr, rtt: Rtt) -> io::Result<()> {
    client.set_nodelay(true)?;
    let handshake = *rtt.borrow();
    sleep(handshake).await;
    let mut server = TcpStream::connect(target).await?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let requests = forward(from_client, to_server, &rtt);
    tokio::try_join!(requests, forward(from_server, to_client, &rtt)).map(drop)
}

/// Copies one direction in order until `reader` ends, then shuts `writer` down.
async fn forward(mut reader: ReadHalf<'_>, mut writer: WriteHalf<'_>, rtt: &Rtt) -> io::Result<()> {
    let room = &Semaphore::new(DELAYED_BYTES_MAX);
    let (queue, mut delayed) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let count @ 1.. = reader.read(&mut buffer).await? {
            let permit = room.acquire_many(count as u32).await;
            let due = Instant::now() + *rtt.borrow() / 2 - TIMER_BIAS;
            // The receiver outlives this future.
            let _ = queue.send((due, buffer[..count].to_vec(), permit));
        }
        Ok(())
    };
    let write = async {
        while let Some((due, bytes, _permit)) = delayed.recv().await {
            if due > Instant::now() {
                sleep_until(due).await;
            }
            writer.write_all(&bytes).await?;
        }
        writer.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
