//! What a primary does about followers that do not answer.

use crate::rig::*;

/// Returns a primary with `appends` records that node 1 has confirmed and node 3 has not.
fn with_a_silent_follower(appends: u64, tune: fn(&mut NodeSettings)) -> Rig {
    let mut rig = Rig::writing(tune);
    for seq in 0..appends {
        rig.append(seq, 1000);
        rig.sync();
        rig.receive(1, OLD, stored(seq + 1));
    }
    rig
}

/// A dead follower was sent a full window of 8 MiB per segment, twice a second.
#[test]
fn a_silent_follower_is_probed_with_backoff_and_then_gets_one_chunk() {
    let mut rig = with_a_silent_follower(8, |settings| settings.chunk_bytes = 2000);
    let sent = rig.wait_seconds(60).replicated_to(3).len();
    assert!((10..40).contains(&sent), "{sent} messages in a minute");

    let epoch = Epoch::PRIMARY;
    let from = Offset(0);
    let again = rig.receive(3, OLD, Peer::Resend { epoch, from });
    assert_eq!(again.replicated_to(3), [(0..1, false), (1..2, false)]);

    // When the follower confirms a record, it gets all the rest at once.
    let rest = rig.receive(3, OLD, stored(1)).replicated_to(3);
    assert_eq!(rest.last(), Some(&(7..8, false)));
}

/// Regression: an overloaded follower got most records twice, and its rate fell by half.
#[test]
fn a_slow_follower_gets_each_record_once() {
    let mut rig = with_a_silent_follower(8, |_| ());
    for end in 1..=8 {
        let mut sent = rig.wait_seconds(3).replicated_to(3);
        sent.extend(rig.receive(3, OLD, stored(end)).replicated_to(3));
        sent.dedup();
        assert_eq!(sent, [(8..8, false)]);
    }
    assert_eq!(rig.wait_seconds(10).replicated_to(3), []);
}

/// Regression: each message behind a lost one made the primary send its whole window again.
#[test]
fn a_gap_is_resent_once_for_each_probe() {
    let mut rig = with_a_silent_follower(8, |_| ());
    let epoch = Epoch::PRIMARY;
    let from = Offset(2);
    for _ in 0..2 {
        let mut ask = || rig.receive(3, OLD, Peer::Resend { epoch, from });
        assert_eq!(ask().replicated_to(3), [(2..8, false)]);
        assert_eq!(ask().replicated_to(3), []);
        rig.wait_seconds(5);
    }
}

/// Each retry of an uncommitted batch stayed in memory after its stream had closed.
#[test]
fn retries_of_a_closed_stream_are_forgotten() {
    let mut rig = Rig::writing(|_| ());
    rig.append(0, 1000);
    rig.sync();
    for stream in [2, 3] {
        rig.open_stream(stream);
        rig.append_on(StreamId(stream), 0, 1000);
    }
    let stream = StreamId(2);
    rig.input(Input::StreamClosed { stream });
    assert_eq!(rig.receive(1, OLD, stored(1)).acked_streams(), [1, 3]);
}

/// The primary repeated a failing disk read in a tight loop.
#[test]
fn a_failed_read_is_repeated_only_after_a_pause() {
    let mut rig = with_a_silent_follower(4, |settings| settings.recent_bytes = 0);
    let read = |effect: &Effect| match effect {
        Effect::Read { token, from, .. } => Some((*token, *from)),
        _ => None,
    };
    let (token, from) = rig.input(Input::PeerUp(NodeId(3))).pick(read)[0];
    let failure = Input::ReadDone {
        token,
        base: from,
        next: from,
        payload: Bytes::new(),
    };
    assert_eq!(rig.input(failure).pick(read), []);
    assert_ne!(rig.wait_seconds(2).pick(read), []);
}

#[test]
fn a_follower_that_lacks_committed_records_for_seconds_lags_until_it_has_them() {
    let mut rig = with_a_silent_follower(2, |_| ());
    rig.wait_seconds(1);
    assert_eq!(rig.node.lagging_followers(), []);
    rig.wait_seconds(4);
    rig.receive(3, OLD, stored(1));
    assert_eq!(rig.node.lagging_followers(), [(OLD, NodeId(3))]);
    rig.receive(3, OLD, stored(2));
    assert_eq!(rig.node.lagging_followers(), []);
}
