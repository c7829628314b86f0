//! Applies arbitrary records that a router would admit to a group's log, and reads arbitrary bytes
//! as a Kafka consumer's subscription and as the SDK's requests about groups and transactions.
#![no_main]

use seamlog_group::entry::GroupEntry;
use seamlog_group::kafka::subscribed_topics;
use seamlog_group::state::{Group, admit_batch};
use seamlog_wire::batch::{BatchBuilder, Compression};

/// MessagePack has no type with this number.
const SEPARATOR: u8 = 0xc1;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _ = subscribed_topics(input);
    let _ = seamlog_group::admin::GroupRequest::decode(input);
    let _ = seamlog_wire::txn::TxnRequest::decode(input);
    let mut state = Group::default();
    for value in input.split(|byte| *byte == SEPARATOR) {
        let mut batch = BatchBuilder::new(Compression::None, None);
        batch.push(0, None, Some(value), &[]).expect("it is small");
        if admit_batch(&batch.build().expect("it has a record")).is_err() {
            continue;
        }
        let entry = GroupEntry::decode(value).expect("it was admitted");
        // A reader may start from any snapshot whose offset is in the log.
        if let GroupEntry::Snapshot { group, .. } = &entry
            && group.next().0 < 1 << 62
        {
            state = group.clone();
        }
        state.apply(state.next(), value.len(), Some(&entry));
    }
});
