//! Finds the topics that the loss of one zone can stop, however well their copies are spread.

use crate::Meta;
use seamlog_wire::Quorum;
use seamlog_wire::topic::is_internal;
use std::collections::BTreeMap;

impl Meta {
    /// Returns the names of those topics. Dead nodes count too, so that the answer describes the
    /// cluster's layout and not a passing failure.
    pub fn zone_dependent_topics(&self) -> Vec<String> {
        let mut zones = BTreeMap::new();
        for node in self.nodes().filter(|node| !self.is_leaving(node.id)) {
            *zones.entry(&node.zone).or_insert(0) += 1;
        }
        let sizes = Vec::from_iter(zones.into_values());
        let topics = self.topics().filter(|topic| !is_internal(&topic.name));
        let dependent = topics.filter(|topic| depends_on_a_zone(&sizes, topic.config.quorum()));
        dependent.map(|topic| topic.name).collect()
    }
}

/// `sizes` has the number of nodes in each zone. Returns false if there is only one zone, or if the
/// loss of one node can stop the topic too: nobody then expects it to outlast a zone.
fn depends_on_a_zone(sizes: &[usize], quorum: Quorum) -> bool {
    let placed = |each: usize| sizes.iter().map(|size| each.min(*size)).sum::<usize>();
    let in_one_zone = (1..quorum.replicas).find(|each| placed(*each) >= quorum.replicas);
    let bears = |replicas: usize, nodes: usize| {
        replicas < quorum.ack && placed(usize::MAX) >= quorum.open() + nodes
    };
    let worst = in_one_zone.zip(sizes.iter().max());
    bears(1, 1) && worst.is_some_and(|(replicas, nodes)| !bears(replicas, *nodes))
}

#[cfg(test)]
#[test]
fn a_topic_depends_on_a_zone_with_an_ack_quorum_or_with_most_nodes() {
    for (sizes, replicas, ack, depends) in [
        (&[2, 2][..], 3, 2, true),
        (&[2, 2], 4, 3, true),
        (&[3, 3], 4, 3, false),
        (&[2, 2], 2, 2, false),
        (&[4, 1, 1], 3, 2, false),
        (&[4, 1, 1], 5, 3, true),
        (&[2, 2, 1], 5, 3, false),
        (&[1, 1, 1], 3, 3, false),
        (&[2, 2], 1, 1, false),
        (&[4], 3, 2, false),
        (&[], 3, 2, false),
    ] {
        let found = depends_on_a_zone(sizes, Quorum { replicas, ack });
        assert_eq!(found, depends, "{ack} of {replicas} in {sizes:?}");
    }
}
