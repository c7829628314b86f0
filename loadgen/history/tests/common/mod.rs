//! A correct history for tests to corrupt, and assertions on verdicts.
//!
//! The history has three producers with overlapping appends, definite and indeterminate failures,
//! two tails of which one was reopened, offset queries, a growing chain and a fault.
#![allow(dead_code, reason = "each test binary uses its part")]

use loadgen_history::{
    Append, AppendOutcome, ChainSegment, ChainSnapshot, Check, Delivery, FaultPeriod, History,
    HistoryVerdict, OffsetQuery, ProducerHistory, Reading, RecordId, Requirements, TailHistory,
    Violation,
};

/// The time between two appends.
pub const STEP_US: u64 = 1_000;
/// The number of producers.
pub const CLIENTS: u32 = 3;
pub const SEGMENT_RECORDS: u64 = 40;

/// Returns the made-up content hash that a [`good`] history gives this record.
pub fn hash_of(op: RecordId) -> u32 {
    (op.client * 7_919) ^ (op.sequence as u32).wrapping_mul(2_654_435_761)
}

/// Returns a correct history of `records` appends, one a millisecond. Each returns after 1.5 ms.
/// Two in 29 are not written, so the log is shorter than `records`.
pub fn good(records: u64) -> History {
    let mut sessions: Vec<ProducerHistory> = (1..=CLIENTS)
        .map(|client| ProducerHistory {
            client,
            deadline_us: Some(STEP_US * 3 / 2),
            appends: Vec::new(),
        })
        .collect();
    let mut log: Vec<(Delivery, u64)> = Vec::new();
    for n in 0..records {
        let session = &mut sessions[(n % u64::from(CLIENTS)) as usize];
        let op = RecordId {
            client: session.client,
            sequence: session.appends.len() as u64,
        };
        let invoke_us = STEP_US * (n + 1);
        let return_us = invoke_us + STEP_US * 3 / 2;
        let offset = log.len() as u64;
        let (outcome, is_there) = match n % 29 {
            13 => (AppendOutcome::Failed, false),
            17 => (AppendOutcome::Indeterminate, false),
            23 => (AppendOutcome::Indeterminate, true),
            _ => (AppendOutcome::Acked { offset }, true),
        };
        session.appends.push(Append {
            sequence: op.sequence,
            invoke_us,
            return_us,
            hash: hash_of(op),
            outcome,
        });
        if is_there {
            let at_us = return_us + 300;
            let delivery = Delivery {
                offset,
                at_us,
                sequence: op.sequence,
                client: op.client,
                hash: hash_of(op),
            };
            log.push((delivery, return_us));
        }
    }
    let end = log.len() as u64;
    let over_us = STEP_US * (records + 10);
    let all: Vec<Delivery> = log.iter().map(|(delivery, _)| *delivery).collect();
    let late = |delivery: &Delivery| Delivery {
        at_us: over_us + delivery.offset,
        ..*delivery
    };
    let half = (end / 2) as usize;
    let mut queries: Vec<OffsetQuery> = Vec::new();
    for n in (0..records).step_by(20) {
        let invoke_us = STEP_US * (n + 1) + 700;
        let latest = log.partition_point(|(_, return_us)| *return_us <= invoke_us) as u64;
        queries.push(query(invoke_us..invoke_us + 200, latest));
    }
    let chains = [end / 3, end * 2 / 3, end].map(|upto| chain(upto, STEP_US * (upto + 1)));
    History {
        sessions,
        tails: vec![
            TailHistory {
                client: 1,
                readings: vec![Reading {
                    from: 0,
                    opened_us: 0,
                    deliveries: all.clone(),
                }],
            },
            TailHistory {
                client: 2,
                readings: vec![
                    Reading {
                        from: 0,
                        opened_us: 0,
                        deliveries: all[..half].to_vec(),
                    },
                    Reading {
                        from: half as u64,
                        opened_us: all[half].at_us,
                        deliveries: all[half..].to_vec(),
                    },
                ],
            },
        ],
        final_read: Reading {
            from: 0,
            opened_us: over_us,
            deliveries: all.iter().map(late).collect(),
        },
        queries,
        chains: chains.into(),
        faults: vec![FaultPeriod {
            kind: "kill-primary".to_owned(),
            from_us: 9 * STEP_US,
            until_us: 20 * STEP_US,
        }],
    }
}

/// Returns a query that ran for the times `during_us` and got the high watermark `latest`.
pub fn query(during_us: std::ops::Range<u64>, latest: u64) -> OffsetQuery {
    OffsetQuery {
        client: 9,
        invoke_us: during_us.start,
        return_us: during_us.end,
        earliest: 0,
        latest,
    }
}

/// Returns the chain of a log of `end` records, requested at `at_us`. Ids start at 100, and the
/// last segment is undecided.
pub fn chain(end: u64, at_us: u64) -> ChainSnapshot {
    let mut segments: Vec<ChainSegment> = Vec::new();
    for n in 0..=end / SEGMENT_RECORDS {
        let start = n * SEGMENT_RECORDS;
        let decided = start + SEGMENT_RECORDS <= end;
        segments.push(ChainSegment {
            id: 100 + n,
            start,
            end: decided.then_some(start + SEGMENT_RECORDS),
            next: decided.then_some(101 + n),
            is_merged: false,
        });
    }
    ChainSnapshot {
        invoke_us: at_us,
        return_us: at_us + 100,
        segments,
    }
}

/// Returns requirements that a [`good`] history meets.
pub fn limits() -> Requirements {
    Requirements {
        acks_min: 10,
        rolls_min: 1,
        faults_min: 1,
        crossings_min: 1,
        queries_min: 3,
        chains_min: 2,
        lateness_us: Some(STEP_US / 2),
        silence_us: Some(20 * STEP_US),
        fault_silence_us: Some(20 * STEP_US),
    }
}

/// Returns [`limits`] without the maximum delays.
pub fn untimed_limits() -> Requirements {
    Requirements {
        lateness_us: None,
        silence_us: None,
        fault_silence_us: None,
        ..limits()
    }
}

/// Checks `history` against [`limits`].
pub fn judge(history: &History) -> HistoryVerdict {
    loadgen_history::check(history, &limits())
}

/// Asserts that exactly `checks`, listed in the order of [`Check::ALL`], found violations.
#[track_caller]
pub fn assert_violated(verdict: &HistoryVerdict, checks: &[Check]) {
    let mut violated = Check::ALL.to_vec();
    violated.retain(|check| verdict.findings.count(*check) > 0);
    assert_eq!(violated, checks, "{verdict:?}");
}

/// Corrupts a good history with `spoil`, and asserts that exactly `checks` find violations.
#[track_caller]
pub fn spoiled(checks: &[Check], spoil: impl FnOnce(&mut History)) -> HistoryVerdict {
    let mut history = good(310);
    spoil(&mut history);
    let verdict = judge(&history);
    assert_violated(&verdict, checks);
    verdict
}

/// Asserts that the whole message of some violation matches `pattern`, where `*` is any text.
#[track_caller]
pub fn reports(verdict: &HistoryVerdict, pattern: &str) {
    let messages = Vec::from_iter(verdict.findings.kept().iter().map(Violation::to_string));
    let found = messages.iter().any(|text| matches(pattern, text));
    assert!(found, "no {pattern:?} in {messages:#?}");
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    text.starts_with(prefix) && (prefix.len()..=text.len()).any(|at| matches(rest, &text[at..]))
}

/// Returns the deliveries of the final read.
pub fn log(history: &mut History) -> &mut Vec<Delivery> {
    &mut history.final_read.deliveries
}

/// Returns the appends of all producers.
pub fn all_appends(history: &mut History) -> impl Iterator<Item = &mut Append> {
    history.sessions.iter_mut().flat_map(|s| &mut s.appends)
}

/// Returns the append whose record the final read has at `offset`.
pub fn append_at(history: &mut History, offset: usize) -> &mut Append {
    let op = log(history)[offset].op();
    &mut history.sessions[op.client as usize - 1].appends[op.sequence as usize]
}

/// Swaps the records at two indices. Offsets and delivery times stay where they are.
pub fn swap_records(deliveries: &mut [Delivery], a: usize, b: usize) {
    for (to, record) in [(a, deliveries[b]), (b, deliveries[a])] {
        let to = &mut deliveries[to];
        (to.client, to.sequence, to.hash) = (record.client, record.sequence, record.hash);
    }
}
