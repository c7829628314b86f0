//! Tests the translation of heartbeats. The router's own tests send them to a coordinator.

use super::*;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest as Request, GroupId};
use kafka_protocol::protocol::StrBytes;
use seamlog_group::member::{Assignment, MemberAnswer, OwnedRange};
use seamlog_group::membership::{Assignor, MemberSpec};

fn beat(epoch: i32) -> Request {
    Request::default()
        .with_group_id(GroupId("g".into()))
        .with_member_id("a".into())
        .with_member_epoch(epoch)
}

fn join() -> Request {
    beat(0)
        .with_rebalance_timeout_ms(1_000)
        .with_subscribed_topic_regex(Some("t.*".into()))
        .with_topic_partitions(Some(Vec::new()))
}

fn check(request: &Request) -> Result<Heartbeat, Failure> {
    let sender = Sender {
        client_id: &"é".repeat(200),
        host: "127.0.0.1",
        session_timeout_ms: 45_000,
        nonce: None,
    };
    Heartbeat::new(request, &sender)
}

#[test]
fn a_malformed_heartbeat_is_an_invalid_request() {
    check(&join()).unwrap();
    let long = StrBytes::from_string("x".repeat(256));
    for bad in [
        join().with_group_id(GroupId(" ".into())),
        join().with_member_id("".into()),
        join().with_member_id(long.clone()),
        join().with_instance_id(Some("".into())),
        join().with_instance_id(Some(long)),
        join().with_rack_id(Some("".into())),
        join().with_subscribed_topic_regex(None),
        join().with_topic_partitions(None),
        join().with_topic_partitions(Some(vec![Default::default()])),
        beat(-2),
        beat(-3),
    ] {
        let Failure(error, _) = check(&bad).unwrap_err();
        assert_eq!(error, ResponseError::InvalidRequest, "{bad:?}");
    }
}

#[test]
fn a_plain_heartbeat_without_an_epoch_makes_its_client_join() {
    for plain in [beat(0), join().with_rebalance_timeout_ms(-1)] {
        let Failure(error, _) = check(&plain).unwrap_err();
        assert_eq!(error, ResponseError::UnknownMemberId, "{plain:?}");
    }
}

#[test]
fn a_heartbeat_changes_only_the_settings_that_it_has() {
    let stored = check(&join()).unwrap().spec(None).unwrap();
    assert_eq!(stored.client_id, "é".repeat(127));
    let after = |request| check(&request).unwrap().spec(Some(stored.clone()));
    assert_eq!(after(beat(1)).as_ref(), Some(&stored));
    let change = beat(1)
        .with_server_assignor(Some("range".into()))
        .with_subscribed_topic_regex(Some("".into()));
    let changed = MemberSpec {
        assignor: Some(Assignor::Range),
        pattern: None,
        ..stored.clone()
    };
    assert_eq!(after(change), Some(changed));
}

#[test]
fn a_revoked_range_stays_in_the_assignment_until_the_client_has_seen_it() {
    let topic = TopicId(1);
    let revoked = OwnedRange {
        key: RangeKey { topic, range: 0 },
        term: 5,
        is_revoked: true,
        committed: None,
    };
    for (known_epoch, topics) in [(4, 1), (5, 0)] {
        let said = MemberAnswer::Assigned(Assignment {
            epoch: 5,
            generation: 6,
            topics: Vec::new(),
            ranges: vec![revoked],
            awaited: 0,
        });
        let heartbeat = check(&beat(known_epoch)).unwrap();
        let answer = answer_heartbeat(&heartbeat, |id| id.0.into())(said).unwrap();
        assert_eq!(answer.assignment.unwrap().topic_partitions.len(), topics);
    }
}

#[test]
fn a_long_session_timeout_delays_no_revocation() {
    for (session_timeout_ms, due_ms) in [(9_000, 1_000), (600_000, 5_000)] {
        let heartbeat = Heartbeat {
            session_timeout_ms,
            ..check(&beat(1)).unwrap()
        };
        let said = MemberAnswer::Unchanged { is_waiting: false };
        let answer = answer_heartbeat(&heartbeat, |id| id.0.into())(said).unwrap();
        assert_eq!(answer.heartbeat_interval_ms, due_ms);
    }
}
