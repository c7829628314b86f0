//! Sealed segments go to a folder that stands for the bucket. They leave the nodes' disks, and
//! readers get the right bytes or an error, whatever happens to the folder.

use crate::rig::{
    Cluster, Load, SMALL, TOPIC, Topic, assert_contains, eventually, find, soon, until,
};
use seamlog::Record;
use seamlog::unstable::{ClusterHealth, TopicConfig};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Shortens the waits before copies and objects go.
const QUICK: &str = "--set metad.repair.spare_ms=500 --set metad.bucket.backup_ms=200 \
                     --set metad.bucket.keep_ms=2400 --set metad.timing.tick_ms=200";

/// A cluster whose bucket lies outside its directory.
struct WithBucket {
    cluster: Cluster,
    folder: PathBuf,
    _dir: tempfile::TempDir,
}

impl WithBucket {
    fn up() -> WithBucket {
        let dir = tempfile::tempdir().expect("a directory");
        let folder = dir.path().join("bucket");
        fs::create_dir(&folder).expect("a folder");
        let url = format!("--set segd.bucket.url=file://{}", folder.display());
        WithBucket {
            cluster: Cluster::up(&format!("{SMALL} {QUICK} {url}")),
            folder,
            _dir: dir,
        }
    }

    async fn create(&self, config: TopicConfig) -> Topic {
        let has_backup = |it: &ClusterHealth| it.bucket.iter().any(|it| !it.backups.is_empty());
        self.cluster.await_health("a backup", has_backup).await;
        let config = TopicConfig {
            bucket: "on".parse().expect("a mode"),
            local_age_ms: 0,
            ..config
        };
        self.cluster.create(TOPIC, config).await
    }

    /// Returns the files of the segments' objects, in the order of their offsets.
    fn objects(&self) -> Vec<PathBuf> {
        let entries =
            |dir: &Path| Vec::from_iter(fs::read_dir(dir).into_iter().flatten().flatten());
        let clusters = entries(&self.folder.join("segments"));
        let files = clusters.iter().flat_map(|it| entries(&it.path()));
        let whole = files.filter(|it| !it.file_name().to_string_lossy().contains('.'));
        let mut paths = Vec::from_iter(whole.map(|it| it.path()));
        paths.sort();
        paths
    }

    /// Seals the head, and waits until no node has a file of any segment with records.
    async fn await_offload(&self, topic: &Topic) {
        let head = topic.head().await;
        topic.roll().await;
        topic.await_roll_of(&head).await;
        let is_offloaded = async || {
            let on_nodes = self.segments_on_nodes();
            let chain = topic.chain().await;
            let mut filled = chain.iter().filter(|it| it.end > it.start);
            filled.all(|it| it.object.is_some() && !on_nodes.contains(&it.id))
        };
        eventually("all records to leave the disks", is_offloaded).await;
    }

    fn segments_on_nodes(&self) -> Vec<u64> {
        let files = |node| self.cluster.lab.segment_files(node).expect("a node");
        let all = ["segd-1", "segd-2", "segd-3"].into_iter().flat_map(files);
        all.map(|file| file.segment).collect()
    }

    async fn await_wait(&self, code: &str) -> String {
        let why =
            |it: &ClusterHealth| Some(it.waits.iter().find(|it| it.code == code)?.why.clone());
        let health = self
            .cluster
            .await_health(code, |it| why(it).is_some())
            .await;
        why(&health).expect("found before")
    }
}

/// Rolls by size and after a second, so that the last records leave the disks too.
fn sized(segment_bytes: u64) -> TopicConfig {
    TopicConfig {
        segment_bytes,
        max_age_ms: 1_000,
        ..TopicConfig::default()
    }
}

/// Returns `count` lines that do not compress.
fn lines(count: u64) -> String {
    let mut random = seamlog_wire::mix::SplitMix64(count);
    let line = |n| format!("{n} {:032x}\n", u128::from(random.next_u64()).pow(2));
    (0..count).map(line).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_leave_the_disks_come_home_and_leave_the_bucket() {
    let with = WithBucket::up();
    let cluster = &with.cluster;
    let topic = with.create(sized(3 << 20)).await;
    let text = lines(150_000);
    cluster.feed("produce events", &text);
    with.await_offload(&topic).await;
    assert!(cluster.seam("consume events --from earliest") == text);
    let middle = cluster.seam("consume events --from 100001 --count 1");
    assert_eq!(Some(middle.trim_end()), text.lines().nth(100_001));

    let foreign = with.objects()[0].with_file_name("notes");
    fs::write(&foreign, "not ours").expect("written");
    cluster.seam("topic alter events --bucket off");
    until("the garbage collection", || {
        with.objects() == [foreign.clone()]
    });
    cluster.audit().await;
    assert!(cluster.seam("consume events --from earliest") == text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_that_is_away_fails_no_append_and_gives_readers_an_error() {
    let with = WithBucket::up();
    let cluster = &with.cluster;
    let topic = with.create(sized(64 << 10)).await;
    let text = lines(5_000);
    cluster.feed("produce events", &text);
    with.await_offload(&topic).await;

    let aside = with.folder.with_file_name("aside");
    fs::rename(&with.folder, &aside).expect("renamed");
    let config = topic
        .client
        .operator()
        .describe_topic(TOPIC)
        .await
        .expect("it exists")
        .config;
    let other = cluster.create("other", config).await;
    let load = Load::start(&other, 500).await;
    assert_contains(
        &with.await_wait("bucket-failing").await,
        &["segd-", "bucket.url"],
    );
    cluster.refuses("consume events --from earliest", &["from the bucket"]);
    // An empty folder answers that each object is missing.
    fs::create_dir(&with.folder).expect("a folder");
    cluster.restart("segd").await;
    cluster.refuses("consume events --from earliest", &["from the bucket"]);
    load.progress(100).await;
    assert!(with.objects().is_empty());

    fs::rename(&aside, &with.folder).expect("renamed");
    load.finish().await;
    with.await_offload(&other).await;
    assert!(cluster.seam("consume events --from earliest") == text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_object_costs_only_its_corrupt_records() {
    let with = WithBucket::up();
    let cluster = &with.cluster;
    let topic = with.create(sized(1 << 30)).await;
    let value = |n: u64| format!("{n} {}", lines(300 + n).replace('\n', " "));
    topic.write((0..30).map(|n| Record::new(value(n)))).await;
    with.await_offload(&topic).await;
    let largest = |path: &PathBuf| fs::metadata(path).map_or(0, |it| it.len());
    let path = with
        .objects()
        .into_iter()
        .max_by_key(largest)
        .expect("an object");
    let mut bytes = fs::read(&path).expect("readable");
    let third = bytes.len() / 3;
    bytes[third] ^= 1;
    // The header of the first envelope, which has no records.
    bytes[9] ^= 1;
    fs::write(&path, bytes).expect("written");

    let output = cluster.run("consume events --from earliest", "");
    let read = String::from_utf8(output.stdout).expect("text");
    assert!(!output.status.success() && read.lines().count() < 30);
    assert!(read.lines().zip(0..).all(|(line, n)| line == value(n)));
    assert_contains(
        &with.await_wait("objects-damaged").await,
        &["1 object", "events"],
    );
    let accept = "range accept-loss events --range 0";
    let listed = async || {
        let text = String::from_utf8(cluster.run(accept, "").stderr).ok()?;
        let code = text.split_whitespace().find(|it| it.starts_with("sealed-"));
        code.map(str::to_owned)
    };
    let code = find("the list of lost records", listed).await;
    cluster.seam(&format!("{accept} --i-accept-the-loss-of {code}"));
    let is_mended = |it: &ClusterHealth| it.bucket.iter().all(|it| it.total.bad.segments == 0);
    cluster.await_health("a new upload", is_mended).await;
    let rest = cluster.run("consume events --from earliest", "").stdout;
    let rest = String::from_utf8(rest).expect("text");
    assert!(rest.lines().count() == 29 && rest.ends_with(&(value(29) + "\n")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_reads_its_inputs_from_the_bucket_and_its_outputs_go_there() {
    let with = WithBucket::up();
    let compacted = TopicConfig {
        cleanup: seamlog::unstable::Cleanup::Compact,
        min_compaction_lag_ms: 3_600_000,
        ..sized(64 << 10)
    };
    let cluster = &with.cluster;
    let topic = with.create(compacted).await;
    let producer = topic.producer().await;
    let text = lines(10_000);
    let mut last = BTreeMap::new();
    for (n, line) in text.lines().enumerate() {
        let key = (n % 1000 / (1 + n / 3000)).to_string();
        let record = Record::new(line.to_owned()).key(key.clone());
        drop(soon("room", producer.send(record)).await.expect("accepted"));
        last.insert(key, (n, line));
    }
    producer.close().await.expect("all acknowledged");
    with.await_offload(&topic).await;
    let inputs = with.objects();

    cluster.seam("topic alter events --min-compaction-lag 0 --yes");
    cluster.seam("topic compact events");
    with.await_offload(&topic).await;
    until("the inputs to leave the bucket", || !inputs[0].exists());
    let kept = BTreeMap::from_iter(last.into_values());
    let expected = String::from_iter(kept.values().map(|line| format!("{line}\n")));
    assert!(cluster.seam("consume events --from earliest") == expected);
}

/// Regression: `seam` accepted these mistakes silently, or refused them without a remedy.
#[test]
fn a_mistake_with_a_local_bucket_names_its_remedy() {
    let cluster = Cluster::up(&format!("{SMALL} --bucket"));
    let warnings = |line: &str| {
        let output = cluster.run(line, "");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let is_told = |line| warnings(line).contains("until the topic has --bucket on");
    assert!(is_told("topic create events --local-age 5s --bucket off"));
    assert!(is_told("topic alter events --local-age 6s"));
    assert!(!is_told("topic alter events --local-age 7s --bucket on"));
    assert!(!is_told("topic create others --local-age 5s"));

    let restore = "dev up --dir drill --restore --bucket";
    cluster.refuses(&format!("{restore} valut"), &["no folder valut"]);
    cluster.refuses(&format!("{restore} . --before noon"), &["such as 2026-"]);
    assert!(!cluster.scratch().join("drill").exists());

    cluster.seam("dev down");
    // The cluster must not keep a refused URL: it would print the password, and start no more.
    cluster.refuses(
        "dev up --bucket s3://me:secret@logs",
        &["--bucket: ", "password"],
    );
    cluster.refuses("dev up --bucket s3:/logs", &["--bucket: ", "s3://bucket"]);
    cluster.refuses("dev up --bucket s3//me:secret@logs", &["password"]);
    for command in ["dev up --set", "dev set"] {
        let line = format!("{command} segd.bucket.url=s3://me:secret@logs");
        cluster.refuses(&line, &["segd.bucket.url: ", "password"]);
    }
    cluster.refuses("dev up --bucket off", &["Only a topic's --bucket"]);
    let on_a_disk = cluster.lab.data_dir("segd-1").join("vault");
    let line = format!("dev up --bucket {}", on_a_disk.display());
    cluster.refuses(&line, &["choose a folder outside"]);
    fs::remove_dir(on_a_disk).expect("the refused folder is empty");
    assert!(!warnings("dev up").contains("restore.md"));
    cluster.seam("bucket flush");
    cluster.seam("dev down");
    fs::remove_dir_all(cluster.lab.root().join("data")).expect("removed");
    assert_contains(&warnings("dev up"), &["starts empty", "restore.md"]);
    cluster.seam("dev down");
    let bucket = cluster.lab.own_bucket_dir();
    let bucket = bucket.display();
    let url = cluster.lab.topology().expect("a topology").bucket;
    let way_back = format!("--bucket {}", url.expect("a bucket"));
    assert_contains(&warnings("dev up --bucket elsewhere"), &[&way_back]);
    cluster.seam("dev down");
    let without_restore = format!("dev up --dir new --any-kafka-port {SMALL} --bucket {bucket}");
    assert_contains(&warnings(&without_restore), &["starts empty"]);
}
