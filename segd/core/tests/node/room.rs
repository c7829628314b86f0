//! What a node refuses while disks are full.

use crate::rig::*;
use segd_core::io::DiskRoom;

/// Tells the node that the disks of `nodes` are full.
fn fill(rig: &mut Rig, nodes: &[u32]) -> Effects {
    rig.input(Input::DiskRoom(DiskRoom {
        is_full: nodes.contains(&ME.0),
        full_nodes: nodes.iter().map(|id| NodeId(*id)).collect(),
        ..DiskRoom::default()
    }))
}

#[test]
fn a_primary_takes_appends_while_it_and_an_ack_quorum_have_room() {
    let mut rig = Rig::writing(|_| ());
    fill(&mut rig, &[3]);
    rig.append(0, 100);
    rig.sync();
    assert_eq!(rig.receive(1, OLD, stored(1)).acked_streams(), [1]);
    for (nodes, names) in [(&[2][..], "segd-2"), (&[1, 3], "segd-1, segd-3")] {
        fill(&mut rig, nodes);
        for seq in [1, 2] {
            let replies = format!("{:?}", rig.append(seq, 100).replies());
            assert!(
                replies.contains(&format!("disk full on {names};")),
                "{replies}"
            );
        }
        assert_eq!(
            rig.append(0, 100).acked_streams(),
            [1],
            "a retry needs no room"
        );
    }
    assert_eq!(fill(&mut rig, &[]).replicated_to(3), [(0..1, false)]);
    assert_eq!(rig.append(1, 100).writes(OLD).len(), 1);
}

#[test]
fn a_topic_over_its_quota_takes_only_retries() {
    let mut rig = Rig::writing(|_| ());
    let list = |rig: &mut Rig, topic| {
        rig.input(Input::DiskRoom(DiskRoom {
            full_topics: [topic].into(),
            ..DiskRoom::default()
        }))
    };
    let topic = old(AS_FOLLOWER, open(Offset(0))).spec.topic;
    list(&mut rig, seamlog_wire::TopicId(topic.0 + 1));
    rig.append(0, 100);
    rig.sync();
    assert_eq!(rig.receive(1, OLD, stored(1)).acked_streams(), [1]);
    list(&mut rig, topic);
    let replies = format!("{:?}", rig.append(1, 100).replies());
    assert!(replies.contains("quota of stored bytes"), "{replies}");
    assert_eq!(rig.append(0, 100).acked_streams(), [1]);
}

#[test]
fn a_full_follower_drops_records_until_it_has_room() {
    let sent = Rig::writing(|_| ())
        .append(0, 100)
        .pick(|effect| match effect {
            Effect::Send { msg, payload, .. } => Some((msg.clone(), payload.clone())),
            _ => None,
        });
    let mut rig = Rig::new(Vec::new());
    rig.see([old(AS_FOLLOWER, open(Offset(0)))]);
    rig.sync();
    for (nodes, writes) in [(&[2][..], 0), (&[], 1)] {
        fill(&mut rig, nodes);
        let (msg, payload) = sent[0].clone();
        assert_eq!(
            rig.receive_with(1, OLD, msg, payload).writes(OLD).len(),
            writes
        );
    }
}
