//! A collector gets one trace for each roll, from the soft mark to the first ack and delivery, with
//! spans from segd, metad, routers and clients. Recoveries and sampled appends have traces too.

use crate::rig::otlp::{Collector, ExportedSpan, hex};
use crate::rig::{Background, Cluster, TOPIC, Topic, assert_contains, find, text, until};
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use seamlog::unstable::TopicConfig;
use seamlog::{Producer, ReadFrom, Record};
use seamlog_transport::telemetry;
use serde_json::Value;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::{fs, io::Write, process::Stdio, time::Duration};

/// Programs, each with the space-separated names of spans that it must export.
type ExpectedSpans<'a> = &'a [(&'a str, &'a str)];

const ROLL: ExpectedSpans<'_> = &[
    ("segd", "roll.announce roll.switch roll.seal"),
    ("segd", "roll.begin replica.open replica.seal"),
    ("segd", "successor.open successor.gate"),
    ("segd", "successor.first_commit successor.first_delivery"),
    ("metad", "metad.commit metad.ready metad.record roll.pause"),
    ("router", "router.open_successor router.moved"),
    ("router", "router.first_ack router.first_delivery"),
    ("seam", "producer.first_ack consumer.first_delivery"),
];
const RECOVERY: ExpectedSpans<'_> = &[
    ("metad", "metad.detect metad.appoint metad.record"),
    ("segd", "replica.promise agent.fence agent.copy"),
    ("segd", "successor.gate"),
    ("metad", "roll.pause"),
];
/// The spans of a sampled append. Each is the parent of the next.
const APPEND: [&str; 4] = ["send events", "router.append", "segd.append", "segd.copy"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_trace_covers_a_roll_in_all_four_programs() {
    let collector = Collector::start().await;
    let environment = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &*collector.endpoint),
        ("OTEL_BSP_SCHEDULE_DELAY", "100"),
        ("SEAM_LOG", "warn"),
    ];
    let cluster = Cluster::up_with("", &environment);
    let traced = |line| {
        let mut command = cluster.command(line);
        command.envs(environment).stdin(Stdio::piped());
        command
    };
    // Programs export independently, so a trace counts only when every span's parent has arrived.
    let traces = |key: &str, value: Value, expected| {
        let mut rolls = cluster.explained();
        rolls.retain(|roll| roll[key] == value);
        let trace_of = |roll: Value| collector.trace(text(&roll["trace_id"]));
        let traces = rolls.into_iter().map(trace_of);
        traces.filter(move |trace| has(trace, expected) && is_connected(trace))
    };

    // `seam produce` fills a segment in about two seconds, and `seam consume` follows.
    cluster.seam("topic create events --segment-bytes 256KiB");
    let consumed = cluster.scratch().join("consumed");
    let file = fs::File::create(&consumed).expect("a file");
    let consumer =
        Background::start(traced("consume events --from earliest --follow").stdout(file));
    let mut producer = Background::start(&mut traced("produce events"));
    let mut stdin = producer.0.stdin.take().expect("a pipe");
    let (keep_feeding, stop) = mpsc::channel::<()>();
    let feeder = std::thread::spawn(move || {
        let mut lines = 0;
        while stop.recv_timeout(Duration::from_millis(8)) == Err(RecvTimeoutError::Timeout) {
            let line = format!("{lines:01024}\n");
            stdin.write_all(line.as_bytes()).expect("the producer runs");
            lines += 1;
        }
        lines
    });

    // For a roll by size, the primary starts the trace and passes it to metad in its report.
    let by_size = async || traces("switched_by", "bytes".into(), ROLL).next();
    let trace = find("the trace of a roll by size", by_size).await;
    assert_tree(&trace, "roll", "segd");
    assert_searchable(&trace, "roll", "bytes");
    assert!(has(&trace, &[("metad", "metad.placement metad.report")]));
    for service in ["segd", "metad", "router"] {
        let is_named = |one: &ExportedSpan| one.service == service && one.instance.contains('-');
        assert!(trace.iter().any(is_named), "{trace:#?}");
    }
    let named = |name| span(&trace, name).expect(name);
    let announced = named("roll.announce").end_time_unix_nano;
    assert!(named("roll").start_time_unix_nano <= announced);
    assert!(announced <= named("roll.seal").start_time_unix_nano);

    // For a manual roll, metad starts the trace. Large segments keep the primary from announcing a
    // roll first.
    cluster.seam("topic alter events --segment-bytes 64MiB");
    let from_metad = |trace: &Vec<_>| has(trace, &[("metad", "roll")]);
    let manual = || traces("switched_by", "operator".into(), ROLL).find(from_metad);
    assert_tree(&cluster.roll_until(manual).await, "roll", "metad");

    // A recovery has a trace of its own.
    let topic = Topic {
        client: cluster.client(),
        name: TOPIC,
    };
    cluster.kill_primary(&topic).await;
    let recovery = async || traces("by_recovery", true.into(), RECOVERY).next();
    let trace = find("the trace of a recovery", recovery).await;
    assert_tree(&trace, "recovery", "metad");
    assert_searchable(&trace, "recovery", "recovery");

    drop(keep_feeding);
    let written = feeder.join().expect("the producer took all lines");
    assert_eq!(producer.exit_code(), Some(0));
    let read = || fs::read_to_string(&consumed).expect("text").lines().count();
    until("the consumer to read all lines", || read() >= written);
    drop(consumer);

    // A command flushes its spans when it exits, long before its next export is due. It does not
    // wait for a slow collector, so the test may need several tries.
    let before = collector.traces_with(APPEND[0]);
    let produce_one = async || {
        let mut command = traced("produce events --trace-share 1");
        let mut sampled = Background::start(command.env("OTEL_BSP_SCHEDULE_DELAY", "3600000"));
        writeln!(sampled.0.stdin.take()?, "one line").expect("written");
        assert_eq!(sampled.exit_code(), Some(0));
        (&collector.traces_with(APPEND[0]) - &before).pop_first()
    };
    let id = find("a flushed trace", produce_one).await;
    let has_all = |trace: &Vec<_>| APPEND.iter().all(|name| span(trace, name).is_some());
    let complete = async || Some(collector.trace(&id)).filter(has_all);
    let trace = find("all spans of the append", complete).await;
    let spans = APPEND.map(|name| span(&trace, name).expect(name));
    for (parent, child) in spans.iter().zip(&spans[1..]) {
        assert_eq!(child.parent_span_id, parent.span_id, "{trace:#?}");
    }
}

/// This test's own process is the application. No other test may set up telemetry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_applications_trace_runs_through_the_log_and_links_to_a_roll() -> anyhow::Result<()> {
    let collector = Collector::start().await;
    let environment = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &*collector.endpoint),
        ("OTEL_BSP_SCHEDULE_DELAY", "100"),
    ];
    let cluster = Cluster::up_with("--metad 1 --segd 3 --router 1", &environment);
    let telemetry = telemetry::init_with("shop", "shop-1", Some(collector.endpoint.clone()))?;
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let plain = topic.producer().await;
    let builder = topic.client.producer(TOPIC).propagate_trace(true);
    let propagating = builder.max_buffer_bytes(1 << 20).build().await?;
    plain.submit(Record::new("untraced")).await?;
    let checkout = |producer: &Producer, record| {
        tracing::info_span!("checkout").in_scope(|| producer.submit(record))
    };
    checkout(&plain, Record::new("without a header")).await?;
    topic.roll().await;
    topic.await_rolls(1).await;
    let stale = Record::new("copied").header("traceparent", "of another trace");
    checkout(&propagating, stale).await?;
    assert_eq!(propagating.buffered_bytes(), 0);

    let mut consumer = topic.read_to_end(ReadFrom::Earliest).await;
    let mut headers = Vec::new();
    while let Some(record) = consumer.next().await.transpose()? {
        headers.push(record.headers.len());
        drop(record.process_span());
    }
    assert_eq!(headers, [0, 0, 1]);
    tokio::task::spawn_blocking(|| drop(telemetry)).await?;
    assert_eq!(collector.named("send events").len(), 2);

    let chain = ["checkout", "send events", "router.append", "segd.append"];
    let has_all = |trace: &Vec<_>| {
        let mut names = chain.iter().chain(&["process events"]);
        names.all(|name| span(trace, name).is_some())
    };
    let traces = || {
        collector
            .traces_with("checkout")
            .into_iter()
            .map(|id| collector.trace(&id))
    };
    let trace = find("the trace of the last record", async || {
        traces().find(has_all)
    })
    .await;
    let named = |name| span(&trace, name).expect(name);
    for (parent, child) in chain
        .iter()
        .zip(&chain[1..])
        .chain([(&chain[1], &"process events")])
    {
        assert_eq!(parents(&trace, named(child)), [*parent], "{trace:#?}");
    }
    assert_eq!(named("send events").kind(), SpanKind::Producer);
    assert_eq!(named("process events").kind(), SpanKind::Consumer);
    let roll = cluster.explained().remove(0);
    for name in ["send events", "router.append"] {
        let links = Vec::from_iter(named(name).links.iter().map(|it| hex(&it.trace_id)));
        assert_eq!(links, [text(&roll["trace_id"])], "{name}");
    }
    Ok(())
}

/// Regression: an `https://` collector stopped `seam` and the router, and no log named a dead one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exports_take_tls_and_headers_and_a_bad_collector_stops_nothing() -> anyhow::Result<()> {
    let environment = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://127.0.0.1:9"),
        ("OTEL_BSP_SCHEDULE_DELAY", "100"),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "2"),
    ];
    let cluster = Cluster::up_with("--metad 1 --segd 3 --router 1", &environment);
    cluster.seam("topic create events");
    cluster.seam("roll events");
    let lost = || cluster.metric("segd", "trace_spans_lost", "");
    until("the count of lost spans", || lost() > 0.0);

    let collector = Collector::start().await;
    let url = collector.serve_tls(cluster.scratch()).await?;
    let [cert, key] = ["cert.pem", "key.pem"].map(|it| cluster.scratch().join(it));
    let produce = |settings: &[(&str, &str)]| {
        let mut command = cluster.command("produce events --trace-share 1");
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", &url);
        command.env("OTEL_BSP_MAX_QUEUE_SIZE", "99999999999999");
        command.env("OTEL_EXPORTER_OTLP_CERTIFICATE", &cert);
        command.env("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", &cert);
        command.env("OTEL_EXPORTER_OTLP_CLIENT_KEY", &key);
        for (name, value) in settings {
            command.env(format!("OTEL_EXPORTER_OTLP_{name}"), value);
        }
        let output = command
            .stdin(fs::File::open(&cert).expect("written"))
            .output();
        let output = output.expect("seam starts");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    for (protocol, compression) in [("grpc", "gzip"), ("http/protobuf", "")] {
        let headers = format!("x-key={protocol}");
        until(protocol, || {
            produce(&[
                ("PROTOCOL", protocol),
                ("HEADERS", &headers),
                ("COMPRESSION", compression),
            ]);
            let spans = collector.named("send events");
            spans.iter().any(|it| it.key.as_deref() == Some(protocol))
        });
    }
    let arrived = collector.named("send events").len();
    for (name, value, warning) in [
        ("PROTOCOL", "udp", "set grpc or http/protobuf"),
        ("TRACES_ENDPOINT", "not a URL", "like https://host:4317"),
        ("CLIENT_KEY", "/absent", "cannot read /absent"),
        ("HEADERS", "secret", "like name=value"),
        // The system's CAs do not know this collector.
        ("CERTIFICATE", "", &url),
    ] {
        assert_contains(&produce(&[(name, value)]), &[warning]);
    }
    assert_eq!(collector.named("send events").len(), arrived);
    Ok(())
}

/// Asserts that the root names the range, and that the pause also names the `reason`.
fn assert_searchable(trace: &[ExportedSpan], root: &str, reason: &str) {
    let named = |name| {
        trace
            .iter()
            .find(|it| it.span.name == name)
            .expect("a span")
    };
    for one in [named(root), named("roll.pause")] {
        assert_eq!(one.attribute("messaging.destination.name"), TOPIC);
        assert_eq!(one.attribute("messaging.destination.partition.id"), "0");
    }
    assert_eq!(named("roll.pause").attribute("seamlog.roll.reason"), reason);
}

fn spans(trace: &[ExportedSpan]) -> impl Iterator<Item = &Span> {
    trace.iter().map(|exported| &exported.span)
}

fn span<'a>(trace: &'a [ExportedSpan], name: &str) -> Option<&'a Span> {
    spans(trace).find(|span| span.name == name)
}

fn has(trace: &[ExportedSpan], expected: ExpectedSpans<'_>) -> bool {
    expected.iter().all(|(service, names)| {
        let own = || trace.iter().filter(|one| one.service == *service);
        let is_there = |name| own().any(|one| one.span.name == name);
        names.split(' ').all(is_there)
    })
}

/// Returns the names of the spans whose id is the parent id of `child`.
fn parents<'a>(trace: &'a [ExportedSpan], child: &Span) -> Vec<&'a str> {
    let parents = spans(trace).filter(|span| span.span_id == child.parent_span_id);
    parents.map(|span| &*span.name).collect()
}

fn is_connected(trace: &[ExportedSpan]) -> bool {
    spans(trace).all(|span| span.parent_span_id.is_empty() || !parents(trace, span).is_empty())
}

/// Asserts that the only root is the span `root` from `service`. A client's span must be a child of
/// the router's, and every other span a child of the root.
fn assert_tree(trace: &[ExportedSpan], root: &str, service: &str) {
    let (roots, children): (Vec<_>, Vec<_>) = trace
        .iter()
        .partition(|one| one.span.parent_span_id.is_empty());
    assert_eq!(roots.len(), 1, "{trace:#?}");
    assert_eq!((&*roots[0].span.name, &*roots[0].service), (root, service));
    for ExportedSpan { span, .. } in children {
        let parent = match &*span.name {
            "producer.first_ack" => "router.first_ack",
            "consumer.first_delivery" => "router.first_delivery",
            _ => root,
        };
        assert_eq!(parents(trace, span), [parent], "{span:?}");
        assert!(span.start_time_unix_nano < span.end_time_unix_nano);
    }
}
