//! A node that writes many segments, and a metad that is slow to prepare their successors.

use crate::rig::*;

/// Starts the primary of the segments `1..=count`, which each roll at `records`.
fn heads(count: u64, records: u64, settings: NodeSettings) -> Rig {
    let mut rig = Rig::start(settings, Some(SegmentId(0)), Vec::new());
    for id in 1..=count {
        let mut view = old(AS_PRIMARY, SegmentState::Planned);
        (view.spec.id, view.spec.range) = (SegmentId(id), RangeId(id));
        view.spec.config.segment_records = records;
        rig.start_head(view);
    }
    rig
}

/// Gives segment `id` a ready candidate on node 4.
fn prepare(rig: &mut Rig, id: u64) {
    let open_on = [4, 5, 6].map(NodeId).to_vec();
    let mut view = new([4, 5, 6], SegmentState::Ready { open_on });
    (view.spec.id, view.spec.prior) = (SegmentId(1000 + id), Some(SegmentId(id)));
    rig.see([view]);
    rig.receive(4, SegmentId(1000 + id), Peer::Pong { nonce: id });
}

fn prepare_announced(rig: &mut Rig, effects: &Effects) {
    for report in effects.reports() {
        if let Report::SoftMark { segment, .. } = report {
            prepare(rig, segment.0);
        }
    }
}

/// Lets a second pass in which all announcements and pings are answered. Counts the pings.
fn answer_for_a_second(rig: &mut Rig) -> usize {
    let mut pings = 0;
    for _ in 0..10 {
        let effects = rig.tick();
        prepare_announced(rig, &effects);
        for msg in effects.sent_to(4) {
            if let Peer::Ping { nonce } = msg {
                pings += 1;
                rig.receive(4, SegmentId(1000 + nonce), Peer::Pong { nonce });
            }
        }
    }
    pings
}

/// At twice its limit of records, a segment held appends back until metad had returned.
#[test]
fn appends_never_wait_for_a_successor() {
    let mut rig = heads(1, 2, NodeSettings::default());
    for seq in 0..60 {
        rig.append(seq, 1000);
        rig.sync();
        assert_eq!(rig.receive(1, OLD, stored(seq + 1)).acked_streams(), [1]);
        rig.wait_seconds(1);
    }
}

/// Topics that were made together rolled in the same second.
#[test]
fn segments_that_fill_together_roll_at_different_times_before_their_hard_cap() {
    let settings = NodeSettings {
        roll_spacing_us: 250_000,
        reports_at_once: usize::MAX,
        ..NodeSettings::default()
    };
    let mut rig = heads(80, 20, settings);
    let mut open = Vec::from_iter(1..=80);
    let mut switches = Vec::new();
    for seq in 0..20 {
        for &id in &open {
            let effects = rig.append_on(StreamId(id), seq, 10);
            prepare_announced(&mut rig, &effects);
        }
        answer_for_a_second(&mut rig);
        let switched = open.extract_if(.., |id| rig.primary(SegmentId(*id)).seal().is_some());
        switches.push(switched.count());
    }
    assert_eq!(switches[4..].iter().sum::<usize>(), 80, "{switches:?}");
    assert!(switches.iter().all(|count| *count <= 20), "{switches:?}");
}

#[test]
fn a_crowd_announces_on_a_beat_before_its_soft_marks() {
    let settings = NodeSettings {
        roll_spacing_us: 1,
        reports_at_once: usize::MAX,
        ..NodeSettings::default()
    };
    let mut rig = heads(80, 20, settings);
    let is_announcement = |it: &Report| matches!(it, Report::SoftMark { .. });
    rig.tick();
    for seq in 0..20 {
        for id in 1..=80 {
            let effects = rig.append_on(StreamId(id), seq, 10);
            assert!(!effects.reports().iter().any(is_announcement), "{seq}");
        }
        let mut on_the_beat = rig.wait_seconds(1).reports();
        on_the_beat.retain(is_announcement);
        if !on_the_beat.is_empty() {
            return assert_eq!((seq, on_the_beat.len()), (16, 80));
        }
    }
    panic!("no segment has announced its roll");
}

#[test]
fn idle_segments_past_their_soft_mark_ping_no_more_than_a_few_would() {
    let settings = NodeSettings {
        roll_spacing_us: 0,
        ..NodeSettings::default()
    };
    let mut rig = heads(128, 0, settings);
    for id in 1..=128 {
        rig.append_on(StreamId(id), 0, SEGMENT_BYTES - 1000);
        prepare(&mut rig, id);
    }
    answer_for_a_second(&mut rig);
    let pings: usize = (0..4).map(|_| answer_for_a_second(&mut rig)).sum();
    assert!(pings <= 4 * 5 * 32, "{pings}");
    assert_eq!(rig.append(1, 10).sent_to(4), [Peer::Ping { nonce: 1 }]);
}

/// Each segment cached up to 16 MiB for a follower that was away, and kept that for ever.
#[test]
fn segments_share_the_cache_for_a_follower_and_read_the_rest_in_turns() {
    let settings = NodeSettings {
        recent_bytes: 10_000,
        ..NodeSettings::default()
    };
    let mut rig = heads(40, 0, settings);
    for id in 1..=40 {
        rig.append_on(StreamId(id), 0, 1000);
        rig.sync();
    }
    let back = rig.input(Input::PeerUp(NodeId(3)));
    assert!((5..10).contains(&back.replicated_to(3).len()));
    let read = |effect: &Effect| match effect {
        Effect::Read { token, .. } => Some(*token),
        _ => None,
    };
    assert_eq!(back.pick(read).len(), 16);
    let done = Input::ReadDone {
        token: back.pick(read)[0],
        base: Offset(0),
        next: Offset(0),
        payload: Bytes::new(),
    };
    assert_eq!(rig.input(done).pick(read).len(), 1);
}

/// Thousands of reports at once broke the node's session with metad. So did the repetitions of a
/// few, when metad was slow to answer.
#[test]
fn only_a_few_reports_travel_at_once_and_all_get_their_turn() {
    let mut rig = Rig::new(Vec::new());
    let report_id = |effect: &Effect| match effect {
        Effect::Report { id, .. } => Some(*id),
        _ => None,
    };
    let mut traveling = Vec::new();
    let mut answered = 0;
    for id in 1..=100 {
        let mut view = old(AS_PRIMARY, SegmentState::Planned);
        (view.spec.id, view.spec.range) = (SegmentId(id), RangeId(id));
        rig.see([view]);
        // The second follower's answer replaces the report that the first has caused.
        for follower in [1, 3] {
            let effects = rig.receive(follower, SegmentId(id), Peer::Opened);
            traveling.extend(effects.pick(report_id));
        }
    }
    traveling.extend(rig.wait_seconds(15).pick(report_id));
    assert_eq!(traveling.len(), 32);
    while let Some(id) = traveling.pop() {
        answered += 1;
        let done = answered > 1;
        let effects = rig.input(Input::ReportAnswered { id, done });
        traveling.extend(effects.pick(report_id));
    }
    assert_eq!(answered, 100 + 16, "16 reports were replaced on their way");
    assert_eq!(rig.wait_seconds(2).reports().len(), 1, "one was not done");
}
