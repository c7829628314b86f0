//! Joins a connection's small datagrams into system calls of up to 64 KiB (ADR 66).
//!
//! quinn passes at most ten datagrams to the kernel at once, which is 14 KiB on Ethernet. This
//! module wraps quinn's socket and tasks. The socket collects such a *burst* and those that follow
//! it, and the task sends them before it yields. No datagram waits for a timer or another task.
//!
//! The socket also limits quinn's receive buffers to the size that the kernel can fill.

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

/// The datagrams of a full burst. If quinn passes fewer, it has no more to send for now.
const BURST_DATAGRAMS: usize = 10;
/// The most bytes in one system call. They must fit into one IP packet with its headers.
const CALL_BYTES: usize = 65_000;
/// The kernel joins received datagrams into messages of less than this size.
const RECEIVED_BYTES: usize = 64 << 10;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

tokio::task_local! {
    /// The datagrams that the running task has passed to the socket, but not yet to the kernel.
    static UNSENT: RefCell<Option<Joined>>;
}

/// The datagrams for one system call.
struct Joined {
    /// The addresses and flags of all datagrams. Its `contents` are empty.
    head: Transmit<'static>,
    /// The size of each datagram. Only the last may be shorter.
    datagram_bytes: usize,
    contents: Vec<u8>,
}

impl Joined {
    /// Copies `first` if it is a full burst that leaves room for a second one.
    fn begin(first: &Transmit<'_>) -> Option<Joined> {
        let datagram_bytes = first.segment_size?;
        let bytes = first.contents.len();
        if bytes != BURST_DATAGRAMS * datagram_bytes || 2 * bytes > CALL_BYTES {
            return None;
        }
        let mut contents = Vec::with_capacity(CALL_BYTES);
        contents.extend_from_slice(first.contents);
        let head = Transmit {
            destination: first.destination,
            ecn: first.ecn,
            contents: &[],
            segment_size: first.segment_size,
            src_ip: first.src_ip,
        };
        Some(Joined {
            head,
            datagram_bytes,
            contents,
        })
    }

    fn ends_with_full_burst(&self) -> bool {
        self.contents
            .len()
            .is_multiple_of(BURST_DATAGRAMS * self.datagram_bytes)
    }

    /// Returns whether `next` fits, and the kernel would cut the same datagrams out of the whole.
    fn accepts(&self, next: &Transmit<'_>) -> bool {
        let head = &self.head;
        let bytes = next.contents.len();
        let has_same_size = match next.segment_size {
            Some(size) => size == self.datagram_bytes,
            None => bytes <= self.datagram_bytes,
        };
        has_same_size
            && self.ends_with_full_burst()
            && self.contents.len() + bytes <= CALL_BYTES
            && (head.destination, head.ecn, head.src_ip)
                == (next.destination, next.ecn, next.src_ip)
    }
}

/// Wraps a socket. An endpoint must use it both as its socket and as its runtime.
#[derive(Clone, Debug)]
pub(super) struct JoiningSocket {
    pub inner: Arc<dyn AsyncUdpSocket>,
    /// The size of the largest datagram that the endpoint accepts.
    pub max_datagram_bytes: usize,
}

impl JoiningSocket {
    fn send_or_join(&self, unsent: &mut Option<Joined>, next: &Transmit<'_>) -> io::Result<()> {
        if let Some(joined) = unsent.as_mut().filter(|joined| joined.accepts(next)) {
            joined.contents.extend_from_slice(next.contents);
            return Ok(());
        }
        self.flush(unsent)?;
        *unsent = Joined::begin(next);
        if unsent.is_none() {
            self.inner.try_send(next)?;
        }
        Ok(())
    }

    /// Passes `unsent` to the kernel. After an error the datagrams stay in it.
    fn flush(&self, unsent: &mut Option<Joined>) -> io::Result<()> {
        if let Some(joined) = unsent.as_ref() {
            let mut all: Transmit<'_> = joined.head.clone();
            all.contents = &joined.contents;
            self.inner.try_send(&all)?;
        }
        *unsent = None;
        Ok(())
    }

    /// Sends the running task's datagrams, and waits while the socket is full.
    fn poll_flush(
        &self,
        poller: &mut Pin<Box<dyn UdpPoller>>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match UNSENT.with(|unsent| self.flush(&mut unsent.borrow_mut())) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    ready!(poller.as_mut().poll_writable(cx))?;
                }
                sent => return Poll::Ready(sent),
            }
        }
    }

    /// Runs one of quinn's tasks, and sends its datagrams whenever it yields.
    async fn run(self, mut task: Task) {
        let mut poller = Arc::clone(&self.inner).create_io_poller();
        let mut is_done = false;
        let turns = poll_fn(move |cx| {
            is_done = is_done || task.as_mut().poll(cx).is_ready();
            // quinn yields after two bursts, and a system call has room for four.
            if UNSENT.with(|it| {
                it.borrow()
                    .as_ref()
                    .is_some_and(Joined::ends_with_full_burst)
            }) {
                is_done = is_done || task.as_mut().poll(cx).is_ready();
            }
            // The datagrams stay, so quinn's next send tries again and reports a lasting error.
            let _ = ready!(self.poll_flush(&mut poller, cx));
            if is_done {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        UNSENT.scope(RefCell::new(None), turns).await;
    }
}

impl AsyncUdpSocket for JoiningSocket {
    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // quinn refuses a connection from the caller's task, which collects nothing.
        UNSENT
            .try_with(|unsent| self.send_or_join(&mut unsent.borrow_mut(), transmit))
            .unwrap_or_else(|_| self.inner.try_send(transmit))
    }

    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.inner).create_io_poller()
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.inner.poll_recv(cx, buffers, meta)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.inner.max_transmit_segments()
    }

    /// quinn reserves this many of the largest datagrams for each of 32 messages. The kernel's own
    /// limit of 64 would cost up to 13 MB for each endpoint, and a client that waits for a router
    /// has a dozen. A message may still hold more datagrams, if they are smaller.
    fn max_receive_segments(&self) -> usize {
        let enough = RECEIVED_BYTES.div_ceil(self.max_datagram_bytes);
        self.inner.max_receive_segments().min(enough)
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}

impl Runtime for JoiningSocket {
    fn spawn(&self, task: Task) {
        tokio::spawn(self.clone().run(task));
    }

    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// The port and the bytes of a datagram.
    type Datagram = (u16, Vec<u8>);

    fn datagrams(transmit: &Transmit<'_>) -> Vec<Datagram> {
        let all = transmit
            .contents
            .chunks(transmit.segment_size.unwrap_or(usize::MAX));
        all.map(|it| (transmit.destination.port(), it.to_vec()))
            .collect()
    }

    /// A socket that is full at every second call, and records the other calls.
    #[derive(Debug, Default)]
    struct Kernel {
        calls: Mutex<Vec<Vec<Datagram>>>,
        has_room: AtomicBool,
    }

    #[derive(Debug)]
    struct WakesAtOnce;

    impl UdpPoller for WakesAtOnce {
        fn poll_writable(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            cx.waker().wake_by_ref();
            Poll::Pending
        }
    }

    impl AsyncUdpSocket for Kernel {
        fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
            if !self.has_room.fetch_not(Ordering::Relaxed) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            self.calls.lock().push(datagrams(transmit));
            Ok(())
        }

        fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
            Box::pin(WakesAtOnce)
        }

        fn poll_recv(
            &self,
            _: &mut Context<'_>,
            _: &mut [IoSliceMut<'_>],
            _: &mut [RecvMeta],
        ) -> Poll<io::Result<usize>> {
            unreachable!("the test only sends")
        }

        fn local_addr(&self) -> io::Result<SocketAddr> {
            unreachable!("the test only sends")
        }
    }

    /// Sends bursts as quinn does, each given by its port, its datagrams' size and its bytes.
    /// Checks that all datagrams leave unchanged and in order, and returns how many each call has.
    async fn calls(bursts: Vec<(u16, usize, usize)>) -> Vec<usize> {
        let kernel = Arc::new(Kernel::default());
        let sent = Arc::new(Mutex::new(Vec::<Datagram>::new()));
        let socket = JoiningSocket {
            inner: kernel.clone(),
            max_datagram_bytes: 1500,
        };
        let sender = socket.clone();
        let noted = sent.clone();
        let task = async move {
            for (index, (port, size, bytes)) in bursts.into_iter().enumerate() {
                let contents = vec![index as u8; bytes];
                let transmit = Transmit {
                    destination: SocketAddr::from(([127, 0, 0, 1], port)),
                    ecn: None,
                    contents: &contents,
                    segment_size: (bytes > size).then_some(size),
                    src_ip: None,
                };
                noted.lock().extend(datagrams(&transmit));
                while sender.try_send(&transmit).is_err() {}
                if index % 2 == 1 {
                    tokio::task::yield_now().await;
                }
            }
        };
        socket.run(Box::pin(task)).await;
        let calls = kernel.calls.lock();
        assert!(calls.concat() == *sent.lock());
        calls.iter().map(Vec::len).collect()
    }

    const FULL: (u16, usize, usize) = (1, 1452, 14_520);

    #[tokio::test]
    async fn four_bursts_share_a_call_and_a_full_socket_loses_none() {
        assert_eq!(calls(vec![FULL; 9]).await, [40, 40, 10]);
    }

    #[tokio::test]
    async fn another_size_or_address_ends_a_call() {
        assert_eq!(calls(vec![FULL, (1, 1452, 99), FULL]).await, [11, 10]);
        assert_eq!(calls(vec![FULL, (1, 1500, 1500)]).await, [10, 1]);
        assert_eq!(calls(vec![FULL, (1, 1200, 12_000)]).await, [10, 10]);
        assert_eq!(calls(vec![FULL, (2, 1452, 14_520)]).await, [10, 10]);
    }

    #[tokio::test]
    async fn a_receive_buffer_holds_the_largest_message_and_little_more() -> io::Result<()> {
        let bind = || crate::net::udp(SocketAddr::from(([127, 0, 0, 1], 0)), 1 << 20);
        for max_datagram_bytes in [1472, 6500] {
            let (sender, inner) = (bind()?, bind()?);
            let socket = JoiningSocket {
                inner,
                max_datagram_bytes,
            };
            let mut buffer = vec![0; max_datagram_bytes * socket.max_receive_segments()];
            assert!(buffer.len() < RECEIVED_BYTES + max_datagram_bytes);

            let contents = vec![7; 1200 * sender.max_transmit_segments().min(54)];
            let mut poller = Arc::clone(&sender).create_io_poller();
            poll_fn(|cx| poller.as_mut().poll_writable(cx)).await?;
            sender.try_send(&Transmit {
                destination: socket.local_addr()?,
                ecn: None,
                contents: &contents,
                segment_size: Some(1200),
                src_ip: None,
            })?;
            let mut received = Vec::new();
            let mut meta = [RecvMeta::default()];
            while received.len() < contents.len() {
                let next = poll_fn(|cx| {
                    socket.poll_recv(cx, &mut [IoSliceMut::new(&mut buffer)], &mut meta)
                });
                tokio::time::timeout(std::time::Duration::from_secs(20), next).await??;
                received.extend_from_slice(&buffer[..meta[0].len]);
            }
            assert!(received == contents);
        }
        Ok(())
    }
}
