//! Helpers for tests of repairs: a topic with sealed segments, and questions about its copies. Each
//! wait panics when its time runs out.

use super::{Cluster, TIMEOUT, TOPIC, Topic, assert_contains, find};
use seam_lab::CopyAudit;
use seamlog::unstable::{ClusterHealth, TopicConfig};

impl Cluster {
    /// Creates [`TOPIC`] with `config` and at least `segments` small sealed segments, and waits
    /// until they have all their copies. Returns the topic and its number of records.
    pub async fn with_sealed(&self, config: TopicConfig, segments: usize) -> (Topic, u64) {
        let config = TopicConfig {
            segment_bytes: 64 << 10,
            ..config
        };
        let topic = self.create(TOPIC, config).await;
        let load = super::Load::start(&topic, 500).await;
        topic.await_rolls(segments).await;
        let records = load.finish().await;
        self.audit().await;
        (topic, records)
    }

    /// Waits until the cluster is healthy and the disks really hold all copies.
    pub async fn audit(&self) -> CopyAudit {
        let audit = self.lab.audit(&self.client().operator(), TIMEOUT).await;
        audit.expect("all copies are on the disks")
    }

    /// Polls metad until `condition` holds, and returns that answer. Tolerates errors from metad.
    /// `what` names the condition in the panic.
    pub async fn await_health(
        &self,
        what: &str,
        condition: impl Fn(&ClusterHealth) -> bool,
    ) -> ClusterHealth {
        let admin = self.client().operator();
        find(what, async || admin.health().await.ok().filter(&condition)).await
    }

    /// Asserts that `seam` with the arguments in `line` exits with `code` and prints all `expected`
    /// texts. Unless `code` is 12, asks again while the answer is 12 ("unknown"), as it is whenever
    /// a heartbeat is late.
    pub async fn answers(&self, line: &str, code: i32, expected: &[&str]) {
        let known = async || {
            let output = self.run(line, "");
            (code == 12 || output.status.code() != Some(12)).then_some(output)
        };
        let output = find("a known answer", known).await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_contains(&String::from_utf8_lossy(&output.stdout), expected);
    }
}
