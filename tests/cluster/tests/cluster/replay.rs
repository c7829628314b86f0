//! A file goes through the cluster and comes back unchanged, over many rolls. Its sealed segments
//! stay readable while their primary is paused or dead.

use crate::rig::{Cluster, TOPIC, Topic, number, primary};
use rand::{Rng, SeedableRng, rngs::SmallRng};
use seamlog::unstable::SegmentInfo;

const FILE_BYTES: usize = 50 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_is_identical() {
    let cluster = Cluster::up("");
    // Lines of random bytes, which do not compress.
    let mut file = vec![0; FILE_BYTES];
    SmallRng::seed_from_u64(50).fill_bytes(&mut file);
    for line in file.as_chunks_mut::<120>().0 {
        line[119] = b'\n';
    }
    std::fs::write(cluster.scratch().join("input"), &file).expect("written");
    let report = cluster.loadgen("replay input --topic events --record-bytes 4096 --min-rolls 10");
    let replay = &report["replay"];
    assert_eq!(replay["identical"], true, "{replay}");
    assert_eq!(replay["output_bytes"], FILE_BYTES, "{replay}");
    assert_eq!(replay["errors_seen_by_application"], 0, "{replay}");
    assert!(number(&replay["rolls"]) >= 10, "{replay}");

    // `seam consume` prints the same records, each with a newline.
    let printed = Vec::from_iter(file.chunks(4096).map(|record| [record, b"\n"].concat()));
    assert!(cluster.seam_bytes("consume events --from earliest") == printed.concat());

    // Any replica can serve a sealed segment.
    let assert_readable = |segment: &SegmentInfo| {
        let (start, end) = segment.start.zip(segment.end).expect("sealed");
        let line = format!("consume events --from {start} --count {}", start.until(end));
        assert!(cluster.seam_bytes(&line) == printed[start.0 as usize..end.0 as usize].concat());
    };
    let topic = Topic {
        client: cluster.client(),
        name: TOPIC,
    };
    topic.await_rolls(10).await;
    let mut sealed = topic.assert_continuous().await;
    let head = sealed.pop().expect("a head");
    sealed.retain(|segment| primary(segment) != primary(&head));
    sealed.dedup_by_key(|segment| primary(segment));

    cluster.pause(&primary(&sealed[0]));
    assert_readable(&sealed[0]);
    cluster.resume(&primary(&sealed[0]));

    cluster.kill(&primary(&sealed[1]));
    assert_readable(&sealed[1]);
    cluster.restart(&primary(&sealed[1])).await;
}
