//! Gives the ledger of `bench` each way in which a cluster could mishandle a record.

use loadgen::bench::ledger::{Delivery, Ledger};
use loadgen::record::{RecordError, RecordHeader};

const RECORDS: u64 = 100;

/// Returns the record that was acked at `offset`. Two producers take turns.
fn acked(offset: u64) -> Delivery {
    let record = RecordHeader {
        producer: 7 + (offset % 2) as u32,
        seq: offset / 2,
        due_us: 0,
        hash: offset as u32 * 31,
    };
    Delivery {
        range: 2,
        offset,
        term: None,
        record: Ok(record),
    }
}

/// Returns the fault counts. The second of two readers gets the deliveries as `spoil` leaves them.
fn faults(is_shared: bool, spoil: impl FnOnce(&mut Vec<Delivery>)) -> [u64; 5] {
    let mut ledger = Ledger::new(2, 7..9, is_shared);
    let mut deliveries = Vec::from_iter((0..RECORDS).map(acked));
    // A delivery may come before its ack, and acks of several producers come in any order.
    for delivery in &deliveries {
        ledger.on_delivery(0, *delivery).expect("intact");
    }
    for delivery in deliveries.iter().rev() {
        let hash = delivery.record.expect("intact").hash;
        ledger.on_ack(delivery.range, delivery.offset, hash);
    }
    assert_eq!(ledger.unread_offsets(), RECORDS);
    spoil(&mut deliveries);
    for delivery in deliveries {
        let _ = ledger.on_delivery(1, delivery);
    }
    crate::fault_counts(ledger.integrity())
}

fn at(offset: u64, delivery: Delivery) -> Delivery {
    Delivery { offset, ..delivery }
}

#[test]
fn a_correct_run_is_clean() {
    assert_eq!(faults(false, |_| {}), [0; 5]);
}

#[test]
fn a_lost_record_is_found() {
    let lose = |all: &mut Vec<Delivery>| all.retain(|it| it.offset != 40);
    assert_eq!(faults(false, lose), [1, 0, 0, 1, 0]);
    assert_eq!(faults(true, lose), [1, 0, 0, 0, 0]);
    assert_eq!(faults(false, |all| all.truncate(90)), [10, 0, 0, 0, 0]);
}

#[test]
fn a_record_that_is_delivered_or_written_twice_is_found() {
    let once = [0, 1, 0, 0, 0];
    assert_eq!(faults(false, |all| all.insert(45, acked(40))), once);
    assert_eq!(faults(false, |all| all.push(at(RECORDS, acked(40)))), once);
}

#[test]
fn a_wrong_order_is_found() {
    assert_eq!(faults(false, |all| all.swap(40, 42)), [0, 0, 2, 0, 0]);
    let trade = |first: u64, second: u64| {
        faults(false, |all| {
            all[first as usize] = at(first, acked(second));
            all[second as usize] = at(second, acked(first));
        })
    };
    assert_eq!(trade(40, 42), [1, 0, 1, 0, 0]);
    assert_eq!(trade(40, 41), [1, 0, 0, 0, 0], "only the checksum differs");
}

#[test]
fn a_corrupt_record_is_found_also_in_a_shared_topic() {
    let error = RecordError::Corrupt {
        stated: 1,
        found: 2,
    };
    for is_shared in [false, true] {
        let found = faults(is_shared, |all| all[40].record = Err(error));
        assert_eq!(found, [1, 0, 0, 0, 1]);
    }
}

#[test]
fn only_a_shared_topic_may_have_the_records_of_others() {
    let add_strangers = |all: &mut Vec<Delivery>| {
        all.extend([acked(RECORDS), acked(RECORDS + 2)]);
        all[100].record = Err(RecordError::Foreign);
        all[101].record.as_mut().expect("intact").producer = 9;
    };
    assert_eq!(faults(true, add_strangers), [0; 5]);
    assert_eq!(faults(false, add_strangers), [0, 0, 0, 1, 2]);
}

#[test]
fn a_group_may_repeat_records_only_in_a_new_term() {
    let resume_at = |offset: u64| {
        faults(false, |all| {
            all.truncate(60);
            let term = Some(2);
            all.extend((offset..RECORDS).map(|n| Delivery { term, ..acked(n) }));
        })
    };
    assert_eq!(resume_at(50), [0; 5]);
    assert_eq!(resume_at(63), [3, 0, 0, 3, 0]);
}
