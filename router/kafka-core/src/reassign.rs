//! Reads a topic's new number of replicas from a reassignment. metad chooses the nodes (ADR 88).

use kafka_protocol::ResponseError::{
    self, InvalidReplicaAssignment, NoReassignmentInProgress, UnknownTopicOrPartition,
};
use kafka_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use seamlog_wire::topic::TopicConfig;
use std::collections::BTreeSet;

/// Returns the number of replicas that `partitions` ask for in a topic with `config`. It applies
/// to the whole topic, so only a request that names all partitions may lower it.
pub fn replicas(
    config: &TopicConfig,
    partitions: &[ReassignablePartition],
) -> Result<u8, (ResponseError, &'static str)> {
    let invalid = |why| Err((InvalidReplicaAssignment, why));
    let mut named = BTreeSet::new();
    let mut count = None;
    for partition in partitions {
        if !(0..config.ranges as i32).contains(&partition.partition_index) {
            return Err((
                UnknownTopicOrPartition,
                "the topic lacks one of these partitions",
            ));
        }
        let Some(ids) = &partition.replicas else {
            return Err((
                NoReassignmentInProgress,
                "assign the old number of replicas again",
            ));
        };
        let distinct = BTreeSet::from_iter(ids.iter().map(|id| id.0).filter(|id| *id >= 0));
        if ids.is_empty() || distinct.len() != ids.len() {
            return invalid("give each partition one or more distinct broker ids");
        }
        if *count.get_or_insert(ids.len()) != ids.len() {
            return invalid("give all partitions of a topic equally many replicas");
        }
        named.insert(partition.partition_index);
    }
    let count = count.map_or(config.replicas, |it| it.try_into().unwrap_or(u8::MAX));
    if count < config.replicas && named.len() < config.ranges as usize {
        return invalid("the whole topic would lose copies; name all its partitions to allow that");
    }
    Ok(count)
}

#[cfg(test)]
#[test]
fn no_partition_loses_a_copy_unasked() {
    let config = TopicConfig {
        ranges: 2,
        ..TopicConfig::default()
    };
    let ask = |lists: &[(i32, &[i32])]| {
        let partitions = lists.iter().map(|(index, ids)| {
            ReassignablePartition::default()
                .with_partition_index(*index)
                .with_replicas(Some(ids.iter().map(|id| (*id).into()).collect()))
        });
        replicas(&config, &Vec::from_iter(partitions)).map_err(|it| it.0)
    };
    assert_eq!(ask(&[]), Ok(3));
    assert_eq!(ask(&[(1, &[6, 7, 8, 9])]), Ok(4));
    assert_eq!(ask(&[(0, &[1]), (1, &[2])]), Ok(1));
    assert_eq!(ask(&[(0, &[1]), (2, &[2])]), Err(UnknownTopicOrPartition));
    assert_eq!(ask(&[(0, &[1]), (0, &[2])]), Err(InvalidReplicaAssignment));
    assert_eq!(
        ask(&[(0, &[1]), (1, &[1, 2])]),
        Err(InvalidReplicaAssignment)
    );
    assert_eq!(ask(&[(0, &[1, 2, 2])]), Err(InvalidReplicaAssignment));
}
