//! Reads a connection's requests and writes its answers, within bounds of memory and time.

use super::budget::{RequestMemory, SMALL_BYTES};
use super::end::End;
use bytes::{Buf, BufMut, Bytes};
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::Encodable;
use router_kafka_core::guard::{self, BadRequest, Guarded, HEAD_BYTES, Head};
use seamlog_wire::pieces::Pieces;
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

/// How long a client may take to send a request that it has begun, or to take an answer.
const TRANSFER_LIMIT: Duration = Duration::from_secs(30);
/// How long a client may move no byte while others wait for the memory that it holds.
const STALL_LIMIT: Duration = Duration::from_secs(2);
/// How long the router waits for the client to close its side too.
const CLOSE_LIMIT: Duration = Duration::from_millis(250);
/// How long an answer may hold on to record buffers that it shares with other readers. The router
/// then copies the unsent rest.
const SHARING_LIMIT: Duration = Duration::from_millis(100);
/// The most buffers in one vectored write. Linux takes no more.
const MAX_BUFFERS: usize = 1024;
/// The most bytes that the size prefix and the header of an answer take.
const ANSWER_HEAD_BYTES: usize = 9;

/// The body of any answer. It keeps the code that writes answers from being generic.
pub trait Response: Send {
    fn size(&self, version: i16) -> anyhow::Result<usize>;
    fn append_to(&self, frame: &mut Pieces, version: i16) -> anyhow::Result<()>;

    /// Returns how many of its bytes the frame only refers to, and does not copy.
    fn shared_bytes(&self) -> usize {
        0
    }
}

impl<M: Encodable + Send> Response for M {
    fn size(&self, version: i16) -> anyhow::Result<usize> {
        self.compute_size(version)
    }

    fn append_to(&self, frame: &mut Pieces, version: i16) -> anyhow::Result<()> {
        self.encode(&mut frame.copied, version)
    }
}

pub struct Reader(BufReader<Box<dyn AsyncRead + Send + Unpin>>);

pub struct Writer(Mutex<Box<dyn AsyncWrite + Send + Unpin>>);

pub fn split(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> (Reader, Writer) {
    let (read, write) = tokio::io::split(stream);
    (
        Reader(BufReader::new(Box::new(read))),
        Writer(Mutex::new(Box::new(write))),
    )
}

/// Ends a connection. It discards what still arrives, because a socket that closes with unread
/// bytes sends a reset, and the client may then lose the last answers.
pub async fn close(mut reader: Reader, writer: Writer) {
    let mut stream = writer.0.into_inner();
    let closing = async {
        stream.shutdown().await?;
        tokio::io::copy_buf(&mut reader.0, &mut tokio::io::sink()).await
    };
    let _ = timeout(CLOSE_LIMIT, closing).await;
}

impl Reader {
    /// Waits for the first byte of the next request. Fails if the client leaves. Cancel safe.
    pub async fn until_request(&mut self) -> Result<(), End> {
        if self.0.fill_buf().await?.is_empty() {
            return Err(End::Quiet);
        }
        Ok(())
    }

    /// Reads one request, and grows `part` to cover it. While that waits, TCP holds the client
    /// back.
    pub async fn read(&mut self, part: &mut RequestMemory<'_>) -> Result<Guarded, End> {
        let mut prefix = [0; 4];
        let began = Instant::now();
        in_time(began, part, self.0.read_exact(&mut prefix)).await?;
        let bytes = guard::frame_bytes(prefix)?;
        let mut frame = Vec::with_capacity(bytes.min(SMALL_BYTES));
        self.fill(&mut frame, HEAD_BYTES, began, part).await?;
        Head::parse(&frame, bytes)?;
        // A client that only claims a large size takes nothing from the others.
        self.fill(&mut frame, bytes.min(SMALL_BYTES), began, part)
            .await?;
        if frame.len() < bytes {
            part.grow_to(bytes).await;
            frame.reserve_exact(bytes - frame.len());
            self.fill(&mut frame, bytes, Instant::now(), part).await?;
        }
        let request = Guarded::check(frame.into())?;
        if bytes <= SMALL_BYTES {
            part.grow_to(request.memory_bytes()).await;
        } else {
            part.overdraw_to(request.memory_bytes())?;
        }
        Ok(request)
    }

    /// Reads a frame of a login, without its size prefix. The caller limits the time.
    pub async fn read_login(&mut self, max: usize) -> Result<Bytes, End> {
        let bytes = self.0.read_u32().await? as usize;
        if bytes > max {
            return Err(BadRequest::Size { bytes, max }.into());
        }
        let mut frame = vec![0u8; bytes];
        self.0.read_exact(&mut frame).await?;
        Ok(frame.into())
    }

    /// Reads until `frame` has `bytes`.
    async fn fill(
        &mut self,
        frame: &mut Vec<u8>,
        bytes: usize,
        began: Instant,
        part: &RequestMemory<'_>,
    ) -> Result<(), End> {
        while frame.len() < bytes {
            let missing = bytes - frame.len();
            let mut room = BufMut::limit(&mut *frame, missing);
            if in_time(began, part, self.0.read_buf(&mut room)).await? == 0 {
                return Err(End::Quiet);
            }
        }
        Ok(())
    }
}

impl Writer {
    /// Sends `response` as the answer to the request with this `head` and `part`.
    pub async fn write(
        &self,
        head: Head,
        response: Box<dyn Response>,
        mut part: RequestMemory<'_>,
    ) -> Result<(), End> {
        let size = response
            .size(head.version)
            .map_err(|why| unencodable(head, &why))?;
        part.overdraw_to(size)?;
        let frame = encode(head, &*response, size).map_err(|why| unencodable(head, &why))?;
        drop(response);
        let mut stream = self.0.lock().await;
        let began = Instant::now();
        let unsent = write_shared(&mut **stream, frame, began + SHARING_LIMIT).await?;
        let mut rest = &unsent[..];
        while !rest.is_empty() {
            match in_time(began, &part, stream.write(rest)).await? {
                0 => return Err(End::Quiet),
                written => rest = &rest[written..],
            }
        }
        in_time(began, &part, stream.flush()).await
    }

    /// Sends an answer of a login, which is too small for the budget. The caller limits the time.
    pub async fn write_login(&self, head: Head, response: Box<dyn Response>) -> Result<(), End> {
        let frame = encode(head, &*response, 0).map_err(|why| unencodable(head, &why))?;
        self.write_bare(&frame.concat()[4..]).await
    }

    /// Like [`Self::write_login`], for a message that gets only a size prefix.
    pub async fn write_bare(&self, message: &[u8]) -> Result<(), End> {
        let frame = [&(message.len() as u32).to_be_bytes()[..], message].concat();
        let mut stream = self.0.lock().await;
        stream.write_all(&frame).await?;
        Ok(stream.flush().await?)
    }
}

/// Writes `buffers` until `deadline`, and returns the rest in one buffer. Records belong to feeds,
/// whose memory a slow client must not keep from other readers.
async fn write_shared(
    stream: &mut (dyn AsyncWrite + Send + Unpin),
    buffers: Vec<Bytes>,
    deadline: Instant,
) -> Result<Bytes, End> {
    if let [unshared] = &buffers[..] {
        return Ok(unshared.clone());
    }
    let mut rest = VecDeque::from(buffers);
    while !rest.is_empty() {
        let slices = Vec::from_iter(rest.iter().take(MAX_BUFFERS).map(|it| IoSlice::new(it)));
        let Ok(written) = timeout_at(deadline, stream.write_vectored(&slices)).await else {
            return Ok(rest.make_contiguous().concat().into());
        };
        let mut written = Some(written?).filter(|it| *it > 0).ok_or(End::Quiet)?;
        while let Some(whole) = rest.pop_front_if(|it| it.len() <= written) {
            written -= whole.len();
        }
        if let Some(first) = rest.front_mut() {
            first.advance(written);
        }
    }
    Ok(Bytes::new())
}

fn encode(head: Head, response: &dyn Response, size: usize) -> anyhow::Result<Vec<Bytes>> {
    let mut frame = Pieces::default();
    frame
        .copied
        .reserve(ANSWER_HEAD_BYTES + size - response.shared_bytes());
    frame.copied.put_i32(0);
    let header = ResponseHeader::default().with_correlation_id(head.correlation_id);
    let header_version = head.api.key.response_header_version(head.version);
    header.encode(&mut frame.copied, header_version)?;
    response.append_to(&mut frame, head.version)?;
    let prefix = i32::try_from(frame.bytes() - 4)?.to_be_bytes();
    frame.copied[..4].copy_from_slice(&prefix);
    Ok(frame.finish())
}

fn unencodable(head: Head, why: &anyhow::Error) -> End {
    let name = head.api.name;
    let version = head.version;
    let detail = format!("the router cannot encode its answer to {name} {version}: {why}");
    End::cut("answer", detail + "; report this as a bug")
}

/// Runs one read or write of a transfer that holds `part`. Fails if the client is too slow.
async fn in_time<T>(
    began: Instant,
    part: &RequestMemory<'_>,
    step: impl Future<Output = io::Result<T>>,
) -> Result<T, End> {
    let mut step = pin!(step);
    while began.elapsed() < TRANSFER_LIMIT {
        match timeout(STALL_LIMIT, step.as_mut()).await {
            Ok(done) => return done.map_err(End::from),
            Err(_) if part.delays_others() => break,
            Err(_) => {}
        }
    }
    let detail = "the client stalls within a request or an answer; check it and its network";
    Err(End::cut("slow", detail))
}

#[tokio::test(start_paused = true)]
async fn a_client_that_stalls_keeps_no_shared_buffer_and_misses_no_byte() {
    let records = Bytes::from_iter((0..9000).map(|it| it as u8));
    let buffers = vec![Bytes::from("head"), records.clone(), Bytes::from("end")];
    let (whole, (mut router, mut client)) = (buffers.concat(), tokio::io::duplex(100));
    let written = write_shared(&mut router, buffers, Instant::now() + SHARING_LIMIT).await;
    let unsent = written.ok().expect("the client stays");
    let mut sent = [0; 100];
    assert!(records.is_unique());
    client.read_exact(&mut sent).await.expect("it was written");
    assert_eq!([&sent[..], &unsent].concat(), whole);
}
