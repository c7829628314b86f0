//! Tenants with hostile clients try to take a process above its memory limit, alone and together,
//! while a gentle client writes and reads. The kernel tells each process's peak.

use crate::rig::{Cluster, SMALL, TIMEOUT, short_or_full};
use bytes::Bytes;
use futures::future::join_all;
use quinn::{Connection, RecvStream, SendStream};
use seamlog::{ClientConfig, Record};
use seamlog_transport::TlsMaterial;
use seamlog_transport::quic::{self, QuicConfig};
use seamlog_wire::Offset;
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{TailFrom, ToRouter};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

const LIMIT_MIB: u64 = 256;
/// The topic that all tenants may write and read.
const SHARED: &str = "shared";
const SHARED_RECORDS: u64 = 200;
const SEEKS: u64 = 4_000;
/// The most connections that one tenant keeps open at a router.
const CONNECTIONS: usize = 8;

#[derive(Clone, Copy, Debug)]
enum Attack {
    /// Opens tails at many offsets, and reads none.
    UnreadTails,
    /// Opens tails at thousands of offsets, so that a node must read a message for each.
    Seeks,
    /// Fills QUIC's windows with bytes that no request asks for.
    UnreadBytes,
    /// Sends all of large appends but their last byte.
    UnfinishedFrames,
    /// Appends small batches that expand a hundredfold.
    Bombs,
}
use Attack::{Bombs, Seeks, UnfinishedFrames, UnreadBytes, UnreadTails};

/// Starts a cluster whose `role` has the small limit. Returns it with the tenants' certificates.
fn cluster_with(role: &str, tenants: usize) -> (Cluster, Vec<TlsMaterial>) {
    let limit = format!("--set {role}.limits.memory_bytes={}", LIMIT_MIB << 20);
    let cluster = Cluster::up(&format!("{SMALL} {limit}"));
    cluster.seam(&format!("topic create {SHARED}"));
    let issue = |index: usize| {
        let rights = format!("--produce {SHARED} --consume {SHARED}");
        cluster.seam(&format!("access issue tenant-{index} {rights}"));
        let file = format!("tenant-{index}/client.toml");
        let config = ClientConfig::load(cluster.scratch().join(file)).expect("it was issued");
        TlsMaterial::load(config.tls.files().expect("it names files")).expect("it was issued")
    };
    let tenants = (0..tenants).map(issue).collect();
    (cluster, tenants)
}

/// Runs `attack` beside a gentle load, and asserts that `role` stays within its limit.
async fn withstands(cluster: &Cluster, role: &str, attack: impl Future) {
    let (_topic, load) = cluster.load(100, 600.0).await;
    load.progress(10).await;
    let length = Duration::from_secs(short_or_full(10, 60));
    assert!(timeout(length, attack).await.is_err(), "the attack ended");
    let longest_ack_ms = load.take_longest_ack_ms();
    load.finish().await;
    let status = cluster.footprint.proc_file(role, "status");
    let mut words = status.split_whitespace().skip_while(|it| *it != "VmHWM:");
    let peak_kib: u64 = words.nth(1).expect("a peak").parse().expect("a number");
    let peak_mib = peak_kib >> 10;
    let evictions = cluster.metric(role, "evictions", "");
    println!("{role}: {peak_mib} MiB, {evictions} evictions, longest ack {longest_ack_ms} ms");
    assert!(peak_mib <= LIMIT_MIB, "{role} took {peak_mib} MiB");
    let was_felt = peak_mib > LIMIT_MIB / 4 || cluster.metric(role, "pool_shortages", "") > 0.0;
    assert!(was_felt, "the attack was too weak");
    let log = cluster.seam(&format!("dev logs {role} -n 10000"));
    let mut evicted = log.lines().filter(|it| it.contains("holds much of it"));
    assert_eq!(evicted.find(|it| !it.contains("CN=tenant-")), None);
}

async fn router_withstands(tenants: usize, attacks: &[Attack]) {
    let (cluster, tenants) = cluster_with("router", tenants);
    let producer = cluster.client().producer(SHARED).build().await;
    let producer = producer.expect("a producer");
    for _ in 0..SHARED_RECORDS {
        crate::rig::send(&producer, Record::new(vec![7; 200_000])).await;
    }
    let addr = cluster.addr("router-1");
    let clients = tenants.iter().flat_map(|tls| {
        let attacks = attacks.iter().cycle().take(CONNECTIONS);
        attacks.map(|attack| keep_attacking(tls, &addr, *attack))
    });
    withstands(&cluster, "router", join_all(clients)).await;
}

/// Attacks on one connection, and dials again whenever the router closes it.
async fn keep_attacking(tls: &TlsMaterial, addr: &str, attack: Attack) {
    let narrow = QuicConfig::default().with_independent_streams(64 << 10);
    let endpoint = quic::client_endpoint(&tls.with_greetings(), &narrow).expect("a socket");
    let any = Default::default();
    loop {
        if let Ok(connection) = quic::connect_in(&any, &endpoint, addr, "router-1", TIMEOUT).await {
            let mut streams = Vec::new();
            let _ = attack.run(&connection, &mut streams).await;
            let _ = timeout(Duration::from_secs(3), connection.closed()).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

impl Attack {
    /// The streams stay open as long as the caller keeps `streams`.
    async fn run(
        self,
        connection: &Connection,
        streams: &mut Vec<(SendStream, RecvStream)>,
    ) -> anyhow::Result<()> {
        static FILLING: [u8; 7 << 20] = [0; 7 << 20];
        let filling = Bytes::from_static(&FILLING);
        let requests: Vec<Vec<Bytes>> = match self {
            UnreadTails => (0..SHARED_RECORDS).map(|at| vec![tail_from(at)]).collect(),
            Seeks => (0..SEEKS).map(|at| vec![tail_from(at)]).collect(),
            UnreadBytes => vec![vec![tail_from(SHARED_RECORDS), filling]; 9],
            UnfinishedFrames => {
                let head = append(0, filling.clone());
                vec![vec![produce_open(), head, filling.slice(1..)]; 8]
            }
            Bombs => {
                let appends = (0..50).flat_map(|seq| [append(seq, BOMB.clone()), BOMB.clone()]);
                vec![std::iter::once(produce_open()).chain(appends).collect()]
            }
        };
        for _ in &requests {
            streams.push(connection.open_bi().await?);
        }
        let writes = streams.iter_mut().zip(requests);
        join_all(writes.map(async |((send, _), mut chunks)| {
            let _ = send.write_all_chunks(&mut chunks).await;
        }))
        .await;
        Ok(())
    }
}

/// A batch that expands to 60 MB. Its checksum is right, so the router must unpack it.
static BOMB: std::sync::LazyLock<Bytes> = std::sync::LazyLock::new(|| {
    let mut batch = BatchBuilder::new(Compression::Lz4, None);
    let zeros = vec![0; 1_000_000];
    for _ in 0..60 {
        batch.push(1, None, Some(&zeros), &[]).expect("it fits");
    }
    batch.build().expect("it has records")
});

fn head_of(frame: Frame<ToRouter>) -> Bytes {
    frame.encode().expect("a valid frame").head
}

fn append(seq: u64, payload: Bytes) -> Bytes {
    head_of(Frame::new(ToRouter::Append { seq }).payload(payload))
}

fn produce_open() -> Bytes {
    head_of(Frame::new(ToRouter::ProduceOpen {
        topic: SHARED.to_owned(),
        topic_id: None,
        range_index: 0,
        transactional_id: None,
    }))
}

fn tail_from(offset: u64) -> Bytes {
    head_of(Frame::new(ToRouter::TailOpen {
        topic: SHARED.to_owned(),
        topic_id: None,
        range_index: 0,
        from: TailFrom::Offset(Offset(offset)),
        follow: true,
        isolation: Default::default(),
    }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_tenant_that_reads_no_tail_stays_within_a_routers_limit() {
    router_withstands(1, &[UnreadTails]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_that_read_no_tail_stay_within_a_routers_limit() {
    router_withstands(8, &[UnreadTails]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_that_fill_quics_windows_stay_within_a_routers_limit() {
    router_withstands(8, &[UnreadBytes]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_that_try_everything_at_once_stay_within_a_routers_limit() {
    router_withstands(8, &[UnreadTails, UnreadBytes, UnfinishedFrames, Bombs]).await;
}

/// Regression: a node read a message for each tail at once, however many there were.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_that_seeks_stays_within_a_nodes_limit() {
    let (cluster, tenants) = cluster_with("segd", 1);
    let line = "x".repeat(10_000) + "\n";
    cluster.feed(&format!("produce {SHARED}"), &line.repeat(SEEKS as usize));
    // Every node serves a sealed segment, and reads it from its file after a restart.
    cluster.seam(&format!("roll {SHARED}"));
    cluster.stop_and_start().await;
    let addr = cluster.addr("router-1");
    withstands(&cluster, "segd", keep_attacking(&tenants[0], &addr, Seeks)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_that_hoard_connections_and_calls_stay_within_metads_limit() {
    let (cluster, tenants) = cluster_with("metad", 4);
    let addr = cluster.addr("metad-1");
    let clients = tenants.iter().map(async |tls| {
        let mut open = Vec::new();
        for _ in 0..1_000 {
            open.extend(hoard_calls(tls, &addr).await);
        }
        std::future::pending::<()>().await;
    });
    withstands(&cluster, "metad", join_all(clients)).await;
}

/// Opens a connection to metad, begins as many calls as it allows, and reads no answer.
async fn hoard_calls(tls: &TlsMaterial, addr: &str) -> anyhow::Result<impl Sized + use<>> {
    let frame = |kind: u8, flags: u8, stream: u32, body: &[u8]| {
        let length = (body.len() as u32).to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), body].concat()
    };
    const SETTINGS: u8 = 4;
    const HEADERS: u8 = 1;
    const END_HEADERS: u8 = 4;
    // HPACK's table has the method POST and the scheme https. The path follows as a literal.
    let path = b"/seamlog.v1.Admin/Call";
    let headers = [&[0x83, 0x87, 0x04, path.len() as u8][..], path].concat();
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend(frame(SETTINGS, 0, 0, &[]));
    for call in 0..256 {
        bytes.extend(frame(HEADERS, END_HEADERS, 2 * call + 1, &headers));
    }
    let tcp = tokio::net::TcpStream::connect(addr).await?;
    let connector = tokio_rustls::TlsConnector::from(tls.grpc_client());
    let mut stream = connector.connect("metad-1".try_into()?, tcp).await?;
    stream.write_all(&bytes).await?;
    // A refused connection ends here.
    stream.read_u8().await?;
    Ok(stream)
}
