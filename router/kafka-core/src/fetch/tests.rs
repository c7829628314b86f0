//! Tests sessions, turns and waits, with cursors whose batches have one record and 100 bytes.

use super::*;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use std::cell::Cell;
use std::rc::Rc;

const BATCH: usize = 100;
const SLOW_NODE: Delay = Delay::Node(ResponseError::KafkaStorageError);

/// The end of all partitions, or `None` while their heads are silent.
type End = Rc<Cell<Option<u64>>>;

struct FakeCursor {
    next: Offset,
    end: End,
    limit: usize,
    is_stalled: Rc<Cell<bool>>,
    skips: Rc<Cell<u64>>,
}

impl Cursor for FakeCursor {
    fn offset(&self) -> Offset {
        self.next
    }

    fn read_ahead(&mut self, bytes: usize) {
        self.limit = bytes;
    }

    fn progress(&self) -> Result<Progress, ResponseError> {
        let end = self.end.get().map(Offset);
        let read = end.filter(|_| !self.is_stalled.get());
        let bytes = read.map_or(0, |end| self.next.until(end) as usize * BATCH);
        Ok(Progress {
            start: Offset(0),
            end,
            stable: end.unwrap_or_default(),
            skips: self.skips.get(),
            bytes,
            is_full: bytes >= self.limit,
        })
    }

    fn take(&mut self, max_bytes: usize, at_least_one: bool) -> Vec<Bytes> {
        let batches = (max_bytes / BATCH).max(usize::from(at_least_one));
        self.next = self.next.plus(batches as u64);
        vec![Bytes::from_static(&[0; BATCH]); batches]
    }
}

/// A connection to a topic with the partitions 0 and 1.
#[derive(Default)]
struct Rig {
    fetcher: Fetcher<FakeCursor>,
    end: End,
    opened: usize,
    /// Whether the records of each partition stay away.
    stalls: [Rc<Cell<bool>>; 2],
    skips: Rc<Cell<u64>>,
}

impl Rig {
    fn with_end(end: u64) -> Rig {
        let rig = Rig::default();
        rig.end.set(Some(end));
        rig
    }

    fn begin(&mut self, request: &FetchRequest) -> Result<Fetch, ResponseError> {
        self.fetcher
            .begin(Tick(1), request, false, |_, index, next| {
                if index > 1 {
                    return Err(ResponseError::UnknownTopicOrPartition);
                }
                self.opened += 1;
                Ok(FakeCursor {
                    next,
                    end: self.end.clone(),
                    limit: 0,
                    is_stalled: self.stalls[index as usize].clone(),
                    skips: self.skips.clone(),
                })
            })
    }

    /// Returns the index and the number of batches of each partition in the answer.
    fn fetch(&mut self, request: &FetchRequest) -> Vec<(i32, usize)> {
        let fetch = self.begin(request).expect("the request fits the session");
        let answer = self.fetcher.answer(Tick(1), &fetch, SLOW_NODE);
        let all = answer.response.responses.iter();
        let indexes = all
            .flat_map(|it| &it.partitions)
            .map(|it| it.partition_index);
        indexes.zip(answer.records.iter().map(Vec::len)).collect()
    }

    /// Answers when the fetch is due. Returns each partition's index, error and watermark.
    fn watermarks(&mut self, request: &FetchRequest, delay: Delay) -> Vec<(i32, i16, i64)> {
        let fetch = self.begin(request).expect("the request fits the session");
        let due = self.fetcher.due(&fetch);
        let topics = self.fetcher.answer(due, &fetch, delay).response.responses;
        let all = topics.into_iter().flat_map(|it| it.partitions);
        Vec::from_iter(all.map(|it| (it.partition_index, it.error_code, it.high_watermark)))
    }

    fn wait_ms(&mut self, request: &FetchRequest) -> u64 {
        let fetch = self.begin(request).expect("the request fits the session");
        self.fetcher.due(&fetch).0 / 1000
    }
}

/// Returns a request of session 1 for these partitions and offsets.
fn request(epoch: i32, wanted: &[(i32, i64)]) -> FetchRequest {
    let partitions = wanted.iter().map(|(index, offset)| {
        FetchPartition::default()
            .with_partition(*index)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(350)
    });
    FetchRequest::default()
        .with_session_id(1)
        .with_session_epoch(epoch)
        .with_min_bytes(1)
        .with_max_wait_ms(500)
        .with_topics(vec![
            FetchTopic::default().with_partitions(partitions.collect()),
        ])
}

#[test]
fn a_session_tells_only_news_and_repeats_what_the_client_did_not_pass() {
    let mut rig = Rig::with_end(0);
    assert_eq!(rig.fetch(&request(0, &[(0, 0), (1, 0)])), [(0, 0), (1, 0)]);
    assert!(rig.fetch(&request(1, &[])).is_empty());
    rig.end.set(Some(2));
    assert_eq!(rig.fetch(&request(2, &[])), [(0, 2), (1, 2)]);
    assert_eq!(rig.fetch(&request(3, &[(0, 2)])), [(1, 2)]);
    assert_eq!(rig.opened, 3);
}

#[test]
fn no_fetch_waits_for_weeks() {
    let endless = request(0, &[(0, 0)]).with_max_wait_ms(i32::MAX);
    assert_eq!(Rig::with_end(0).wait_ms(&endless) / 1000, 600);
}

#[test]
fn a_wrong_id_or_epoch_leaves_the_session_as_it_was() {
    let mut rig = Rig::with_end(0);
    let unknown = Some(ResponseError::FetchSessionIdNotFound);
    rig.fetch(&request(0, &[(0, 0)]));
    assert_eq!(
        rig.begin(&request(1, &[]).with_session_id(9)).err(),
        unknown
    );
    let error = rig.begin(&request(2, &[])).err();
    assert_eq!(error, Some(ResponseError::InvalidFetchSessionEpoch));
    rig.fetch(&request(1, &[]));
    rig.fetch(&request(-1, &[]));
    assert_eq!(rig.begin(&request(2, &[])).err(), unknown);
}

#[test]
fn a_forgotten_partition_keeps_its_cursor_until_it_is_idle() {
    let mut rig = Rig::with_end(9);
    rig.fetch(&request(0, &[(0, 0), (1, 9)]));
    let forgotten = vec![ForgottenTopic::default().with_partitions(vec![0])];
    let forget = request(1, &[]).with_forgotten_topics_data(forgotten);
    assert!(rig.fetch(&forget).is_empty());
    rig.fetcher.close_idle(Tick(10), 10);
    assert_eq!(rig.fetch(&request(2, &[(0, 3)])), [(0, 3)]);
    assert_eq!(rig.opened, 2);
    rig.fetcher.close_idle(Tick(11), 10);
    assert_eq!(rig.fetch(&request(3, &[(0, 6)])), [(0, 3)]);
    assert_eq!(rig.opened, 4);
}

#[test]
fn partitions_take_turns_with_a_batch_above_the_limit() {
    let mut rig = Rig::with_end(9);
    let mut fetch = |a, b| rig.fetch(&request(-1, &[(0, a), (1, b)]).with_max_bytes(1));
    assert_eq!(fetch(0, 0), [(0, 1), (1, 0)]);
    assert_eq!(fetch(1, 0), [(0, 0), (1, 1)]);
    assert_eq!(fetch(1, 1), [(0, 1), (1, 0)]);
}

#[test]
fn a_session_that_grows_too_large_ends_and_leaves_nothing() {
    let mut rig = Rig::with_end(0);
    let many: Vec<(i32, i64)> = (3..)
        .map(|index| (index, 0))
        .take(session::MAX_PARTITIONS)
        .collect();
    rig.fetch(&request(0, &[(2, 0)]));
    rig.fetch(&request(1, &many));
    assert!(rig.fetcher.session.is_none() && rig.fetcher.partitions.is_empty());
}

#[test]
fn a_fetch_waits_for_its_bytes_but_not_with_an_error_or_a_full_cursor() {
    let mut rig = Rig::with_end(9);
    let at = |offset| request(-1, &[(0, offset)]);
    assert_eq!(rig.wait_ms(&at(9)), 525);
    assert_eq!(rig.wait_ms(&at(9).with_max_wait_ms(7)), 7);
    assert_eq!(rig.wait_ms(&at(8)), 0);
    assert_eq!(rig.wait_ms(&at(8).with_min_bytes(101)), 500);
    assert_eq!(rig.wait_ms(&at(0).with_min_bytes(i32::MAX)), 0);
    assert_eq!(rig.wait_ms(&at(-1)), 0);
    assert_eq!(rig.wait_ms(&request(-1, &[(0, 9), (2, 0)])), 0);
    assert_eq!(rig.wait_ms(&request(-1, &[])), 0);
    rig.end.set(None);
    assert_eq!(rig.wait_ms(&at(0).with_max_wait_ms(0)), 500);
}

#[test]
fn a_cursor_that_a_fetch_leaves_out_counts_against_the_read_ahead() {
    let mut rig = Rig::with_end((MAX_ANSWER_BYTES * 3 / 4 / BATCH) as u64);
    let greedy = |index| {
        let mut request = request(-1, &[(index, 0)]).with_min_bytes(i32::MAX);
        request.topics[0].partitions[0].partition_max_bytes = i32::MAX;
        request
    };
    assert_eq!(rig.wait_ms(&greedy(0)), 500);
    assert_eq!(rig.wait_ms(&greedy(1)), 0, "half of the bytes fill it");
}

#[test]
fn a_fetch_below_the_watermark_waits_and_is_then_throttled_or_fails() {
    let mut rig = Rig::with_end(9);
    rig.stalls[0].set(true);
    let eager = request(0, &[(0, 0)])
        .with_min_bytes(0)
        .with_max_wait_ms(9_000);
    assert_eq!(rig.wait_ms(&eager), 9_000);
    let failed = (0, ResponseError::KafkaStorageError.code(), -1);
    assert_eq!(rig.watermarks(&eager, SLOW_NODE), [failed]);
    assert_eq!(rig.watermarks(&eager, Delay::Quota), []);
    assert!(rig.fetcher.session.is_none());
    rig.stalls[0].set(false);
    assert_eq!(rig.fetch(&eager), [(0, 3)]);
    assert_eq!(rig.opened, 1, "the cursor keeps its turn at the quota");
}

#[test]
fn a_late_partition_names_no_watermark_and_holds_up_the_others_once() {
    let mut rig = Rig::with_end(99);
    rig.stalls[1].set(true);
    let full = rig.watermarks(&request(0, &[(0, 0), (1, 0)]), SLOW_NODE);
    assert_eq!(full, [(0, 0, 99), (1, 0, -1)]);
    assert_eq!(rig.fetch(&request(1, &[(0, 3)])), [(0, 3)]);
    let next = request(-1, &[(0, 6), (1, 0)]);
    assert_eq!(rig.wait_ms(&next), 0);
    rig.stalls[1].set(false);
    rig.fetch(&next);
    rig.stalls[1].set(true);
    assert_eq!(rig.wait_ms(&request(-1, &[(0, 9), (1, 3)])), 100);
}

#[test]
fn a_cursor_that_reads_ahead_causes_no_error_until_it_stalls() {
    let mut rig = Rig::with_end(99);
    let request = request(-1, &[(0, 0)]);
    rig.stalls[0].set(true);
    rig.skips.set(1);
    assert_eq!(rig.watermarks(&request, SLOW_NODE), [(0, 0, -1)]);
    let late = ResponseError::KafkaStorageError.code();
    assert_eq!(rig.watermarks(&request, SLOW_NODE), [(0, late, -1)]);
}

#[test]
fn an_ack_just_before_the_answer_counts_only_for_the_next_fetch() {
    let mut rig = Rig::with_end(9);
    let fetch = rig.begin(&request(-1, &[(0, 9)])).expect("it is full");
    let due = rig.fetcher.due(&fetch);
    rig.stalls[0].set(true);
    rig.end.set(Some(10));
    let answer = rig.fetcher.answer(due, &fetch, SLOW_NODE);
    let data = &answer.response.responses[0].partitions[0];
    assert_eq!((data.error_code, data.high_watermark), (0, 9));
}

#[test]
fn only_the_clients_own_limit_excuses_an_empty_partition() {
    for (max_bytes, watermark) in [(1_000, 1 << 20), (i32::MAX, -1)] {
        let mut greedy = request(-1, &[(0, 0), (1, 0)]).with_max_bytes(max_bytes);
        greedy.topics[0].partitions[0].partition_max_bytes = i32::MAX;
        let answer = Rig::with_end(1 << 20).watermarks(&greedy, SLOW_NODE);
        assert_eq!(answer[1], (1, 0, watermark));
    }
}
