//! Tests of the state machine's answers and bounds. The model checker tries its rules in every
//! order.

use super::room::MAX_BYTES;
use super::*;
use seamlog_wire::txn::{Instance, Origin, Outcome};
use seamlog_wire::{Offset, Tick, TopicId, codec};
use std::collections::BTreeSet;

const FIRST: Origin = Origin::Connection(1);

/// A log with a reader that has applied all of it.
#[derive(Default)]
struct Log {
    values: Vec<Vec<u8>>,
    replay: Replay,
    now_ms: i64,
}

impl Log {
    fn state(&mut self) -> &Transactions {
        self.replay.at_end();
        self.replay.applied().expect("it starts at 0").0
    }

    fn push(&mut self, value: Vec<u8>) -> Verdict {
        let offset = Offset(self.values.len() as u64);
        self.replay.push(offset, self.now_ms, value.clone().into());
        self.values.push(value);
        let applied = self.replay.apply_one().expect("it is an entry");
        applied.expect("it was pushed")
    }

    fn ask(&mut self, id: &str, request: Request) -> Verdict {
        let entry = self.state().entry_for(id.to_owned(), request, |_| false);
        self.push(codec::store(&entry))
    }

    fn init(&mut self, principal: &str, id: &str, current: Option<Instance>) -> Verdict {
        let request = Request::Init {
            principal: principal.to_owned(),
            drawn: draw_producer(principal, id, 16 * self.values.len() as u64),
            timeout_ms: 5_000,
            current,
        };
        self.ask(id, request)
    }

    fn start(&mut self, principal: &str, id: &str) -> Instance {
        instance(self.init(principal, id, None))
    }

    fn add(&mut self, id: &str, by: Instance, origin: Origin, ranges: u32) -> Verdict {
        let name = "t".to_owned();
        let indices = (0..ranges).collect();
        let participants = [(TopicId(1), TopicRanges { name, indices })].into();
        let request = Request::Add {
            by,
            origin,
            participants,
        };
        self.ask(id, request)
    }

    fn end(&mut self, by: Instance, origin: Origin, outcome: Outcome) -> Answer {
        let request = Request::End {
            by,
            origin,
            outcome,
        };
        self.ask("a", request).answer
    }

    fn done(&mut self, number: u64) {
        let id = "a".to_owned();
        self.push(codec::store(&Entry::Done { id, number }));
    }
}

fn instance(verdict: Verdict) -> Instance {
    let Answer::Initialized(instance) = verdict.answer else {
        panic!("{verdict:?}");
    };
    instance
}

#[test]
fn a_write_belongs_only_to_the_open_transaction_that_has_added_its_range() {
    let log = &mut Log::default();
    let by = log.start("p", "a");
    let find = |log: &mut Log, index| log.state().ids()["a"].transaction_of(by, "t", index);
    assert_eq!(find(log, 0), Err(Answer::WrongState));
    log.add("a", by, FIRST, 1);
    assert_eq!(find(log, 0), Ok(1));
    assert_eq!(find(log, 1), Err(Answer::WrongState));
    log.end(by, FIRST, Outcome::Abort);
    assert_eq!(find(log, 0), Err(Answer::WrongState));
    log.start("p", "a");
    assert_eq!(find(log, 0), Err(Answer::Fenced));
}

#[test]
fn an_init_aborts_what_is_open_and_only_its_repetition_gets_the_same_answer() {
    let log = &mut Log::default();
    let first = log.start("p", "a");
    assert_eq!(index_of_producer(first.id), index_of("a"));
    log.add("a", first, FIRST, 1);
    let bumped = log.init("p", "a", Some(first));
    assert_eq!((instance(bumped).epoch, bumped.after), (2, Some(1)));
    assert_eq!(log.init("p", "a", Some(first)), bumped);
    assert_eq!(log.end(first, FIRST, Outcome::Commit), Answer::Fenced);
    log.start("p", "a");
    assert_eq!(log.init("p", "a", Some(first)).answer, Answer::Fenced);
    let other = log.start("q", "a");
    assert!(other.epoch == 0 && !other.id.has_owner_of(first.id));
    assert_eq!(
        log.add("a", first, FIRST, 1).answer,
        Answer::UnknownProducer
    );
}

#[test]
fn no_instance_and_no_marker_gets_the_epoch_of_routers() {
    let log = &mut Log::default();
    let mut last = log.start("p", "a");
    while last.epoch < i16::MAX - 2 {
        last = log.start("p", "a");
    }
    log.add("a", last, FIRST, 1);
    let next = log.start("p", "a");
    assert!(next.epoch == 0 && next.id != last.id);
    let decided = log.state().ids()["a"].decided.clone();
    let marker = decided.expect("it was open").marker();
    assert_eq!((marker.producer, marker.epoch), (last.id, i16::MAX - 1));
}

#[test]
fn an_add_that_changes_the_connection_proves_it_for_a_commit_and_not_for_an_abort() {
    let second = Origin::Connection(2);
    for (outcome, first_answer) in [
        (Outcome::Commit, Answer::Applied),
        (Outcome::Abort, Answer::AskAgain),
    ] {
        let log = &mut Log::default();
        let by = log.start("p", "a");
        for (origin, ranges) in [(FIRST, 1), (second, 2), (second, 3)] {
            assert_eq!(log.add("a", by, origin, ranges).answer, Answer::Applied);
        }
        assert_eq!(log.end(by, second, outcome), first_answer);
        assert_eq!(log.end(by, second, outcome), Answer::Applied);
        log.done(1);
        log.add("a", by, second, 1);
        assert_eq!(log.end(by, second, Outcome::Abort), Answer::Applied);
    }
}

#[test]
fn an_end_on_a_new_connection_must_ask_twice_and_a_late_one_of_the_sdk_never_counts() {
    let log = &mut Log::default();
    let commit = Outcome::Commit;
    let by = log.start("p", "a");
    let second = Origin::Connection(2);
    assert_eq!(log.end(by, FIRST, commit), Answer::WrongState);
    log.add("a", by, FIRST, 1);
    assert_eq!(log.end(by, second, commit), Answer::AskAgain);
    assert_eq!(log.end(by, second, commit), Answer::Applied);
    assert_eq!(log.end(by, FIRST, commit), Answer::Applied);
    assert_eq!(log.end(by, second, Outcome::Abort), Answer::WrongState);
    log.done(2);

    let (by, [one, two]) = (log.start("p", "a"), [1, 2].map(Origin::Counted));
    let number = log.values.len() as u64;
    log.add("a", by, one, 1);
    log.end(by, one, commit);
    assert_eq!(log.add("a", by, one, 1).answer, Answer::WrongState);
    assert_eq!(log.add("a", by, two, 1).after, Some(number));
    assert_eq!(log.end(by, two, commit), Answer::Busy);
    log.done(number);
    let answers = [one, one, two].map(|origin| log.end(by, origin, commit));
    assert_eq!(
        answers,
        [Answer::WrongState, Answer::WrongState, Answer::Applied]
    );
}

#[test]
fn a_flood_of_ids_or_ranges_costs_other_principals_nothing() {
    let log = &mut Log::default();
    let (quiet, busy) = (log.start("quiet", "a"), log.start("noisy", "b"));
    assert_eq!(log.add("b", busy, FIRST, 70_000).answer, Answer::Full);
    assert_eq!(log.add("b", busy, FIRST, 60_000).answer, Answer::Applied);
    for n in 0..20_000 {
        log.start("noisy", &n.to_string());
        assert!(log.state().memory_bytes() <= MAX_BYTES);
    }
    assert!(codec::store(log.state()).len() <= log.state().memory_bytes());
    let known = ["b", "0", "19999"].map(|id| log.state().ids().contains_key(id));
    assert_eq!(known, [true, false, true]);
    assert_eq!(log.add("a", quiet, FIRST, 1_000).answer, Answer::Applied);

    log.now_ms = 8 * 24 * 3_600_000;
    log.push(codec::store(&Entry::Probe));
    assert_eq!(Vec::from_iter(log.state().ids().keys()), ["a", "b"]);
}

#[test]
fn a_replay_starts_from_a_snapshot_that_other_entries_have_overtaken() {
    let log = &mut Log::default();
    while log.replay.due_snapshot().is_none() {
        log.start("p", "a");
    }
    let snapshot = log.replay.due_snapshot();
    let taken = log.values.len();
    log.start("p", "b");
    log.push(snapshot.expect("it is due"));
    assert_eq!(log.replay.due_snapshot(), None);
    for (start, is_usable) in [(5, true), (taken, true), (taken + 1, false)] {
        let mut late = Replay::default();
        for (offset, value) in log.values.iter().enumerate().skip(start) {
            late.push(Offset(offset as u64), 0, value.clone().into());
            while late.apply_one().expect("it is an entry").is_some() {}
        }
        late.at_end();
        assert_eq!(late.applied(), log.replay.applied().filter(|_| is_usable));
    }
    let end = Offset(log.values.len() as u64);
    assert!(log.replay.skip(end..end.plus(9)) && log.state().ids().is_empty());
    assert!(!log.replay.skip(end..end.plus(99)));
}

/// Regression: the replay counted only the values of records, and not their batch headers. It asked
/// for a snapshot too late, and retention deleted the previous one first.
#[test]
fn small_records_bring_a_snapshot_before_retention_takes_the_last() {
    let log = &mut Log::default();
    while log.state().memory_bytes() < MAX_BYTES / 2 {
        log.start("p", &format!("{:08000}", log.values.len()));
    }
    let at = Offset(log.values.len() as u64);
    let state = log.state().clone();
    log.push(codec::store(&Entry::Snapshot { at, state }));
    let probe = codec::store(&Entry::Probe);
    let mut log_bytes = 0;
    while log.replay.due_snapshot().is_none() {
        log_bytes += seamlog_wire::batch::BATCH_HEADER_LEN + probe.len();
        log.push(probe.clone());
    }
    assert!(log_bytes + MAX_BYTES < 6 << 20, "{log_bytes}");
}

#[test]
fn a_router_fires_timeouts_and_sends_the_markers_of_another_after_a_second() {
    let log = &mut Log::default();
    let mut schedule = Schedule::default();
    let by = log.start("p", "a");
    let at = |ms| Tick(0).after_ms(ms);
    let others = BTreeSet::new();
    let own = BTreeSet::from(["a".to_owned()]);
    log.add("a", by, FIRST, 1);
    assert_eq!(
        schedule.follow(at(7), log.state(), &own).next,
        Some(at(5_007))
    );
    let due = schedule.follow(at(5_007), log.state(), &others);
    assert_eq!(log.push(codec::store(&due.expiries[0])).after, Some(1));
    assert_eq!(log.end(by, FIRST, Outcome::Commit), Answer::Fenced);

    let due = schedule.follow(at(6_000), log.state(), &others);
    assert_eq!((due.to_finish.len(), due.next), (0, Some(at(7_000))));
    assert_eq!(
        schedule.follow(at(6_001), log.state(), &own).to_finish,
        ["a"]
    );
    log.done(1);
    assert_eq!(
        schedule.follow(at(6_002), log.state(), &own),
        Due::default()
    );
    assert_eq!(schedule.oldest(), None);
}

#[test]
fn a_router_that_takes_over_does_not_start_the_timeout_again() {
    let log = &mut Log::default();
    let nobody = BTreeSet::new();
    let by = log.start("p", "a");
    log.add("a", by, FIRST, 1);
    for (now_ms, left_ms) in [(4_000, Some(1_000)), (9_000, None), (-9_000, Some(5_000))] {
        let mut schedule = Schedule::take_over(Tick(0), now_ms, log.state());
        let due = schedule.follow(Tick(0), log.state(), &nobody);
        assert_eq!(due.next, left_ms.map(|ms| Tick(0).after_ms(ms)));
        assert_eq!(due.expiries.is_empty(), left_ms.is_some());
    }
}

#[test]
fn golden_transactions() {
    assert_eq!(["", "a", "orders-1"].map(index_of), [0, 7, 6]);
    seamlog_golden::Golden::new("transactions")
        .stored::<Entry>("Entry")
        .stored::<seamlog_wire::txn::TxnRequest>("TxnRequest")
        .stored::<seamlog_wire::txn::TxnAnswer>("TxnAnswer")
        .check();
}

#[test]
fn a_connection_that_is_younger_than_its_transaction_ends_it_at_once() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let log = &mut Log::default();
        let by = log.start("p", "a");
        let origin = Origin::Connection(2);
        log.add("a", by, FIRST, 1);
        let mut schedule = Schedule::default();
        schedule.follow(Tick(5), log.state(), &BTreeSet::new());
        let mut end = |origin, connected| {
            let request = Request::End {
                by,
                origin,
                outcome,
            };
            let predates = |number| schedule.was_open_before(number, Tick(connected));
            let entry = log.state().entry_for("a".to_owned(), request, predates);
            log.push(codec::store(&entry)).answer
        };
        assert_eq!(end(origin, 5), Answer::AskAgain);
        assert_eq!(end(Origin::Connection(3), 6), Answer::Applied);
    }
}

#[test]
fn a_commit_can_be_repeated_for_seven_days_after_other_ids_have_taken_the_room() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let log = &mut Log::default();
        let by = log.start("p", "a");
        log.add("a", by, FIRST, 1);
        log.end(by, FIRST, outcome);
        let id = "a".to_owned();
        let number = 1;
        log.push(codec::store(&Entry::Done { id, number }));
        for other in 0..8_000 {
            log.start("p", &format!("other-{other}"));
        }
        let snapshot: Transactions = codec::load(&codec::store(log.state())).expect("it loads");
        assert!(!snapshot.ids().contains_key("a") && snapshot == *log.state());
        assert_eq!(log.end(by, FIRST, Outcome::Abort), Answer::UnknownProducer);
        for (days, is_known) in [(7, outcome == Outcome::Commit), (8, false)] {
            log.now_ms = days * 24 * 3_600_000;
            log.push(codec::store(&Entry::Probe));
            let answer = log.end(by, FIRST, Outcome::Commit);
            assert_eq!(answer == Answer::Applied, is_known, "{answer:?}");
        }
    }
}

/// Opens a transaction of "a", and returns a driver that has just read its commit back.
fn driver_after_a_commit(log: &mut Log) -> Driver<&'static str> {
    let by = log.start("p", "a");
    log.add("a", by, FIRST, 1);
    let mut driver = Driver::new(Tick(0), Schedule::default(), 2);
    let end = Request::End {
        by,
        origin: FIRST,
        outcome: Outcome::Commit,
    };
    let entry = driver.entry_for(log.state(), "a".to_owned(), end, None);
    let append = driver.next_append(Tick(0), vec![entry]).expect("it is due");
    log.push(codec::store(&append.requests[0]));
    let work = driver.follow(Tick(0), log.state(), &append);
    assert_eq!(work.start.len(), 1, "it sends its own markers at once");
    driver
}

#[test]
fn an_answer_waits_for_the_markers_and_their_done_for_company() {
    let at = |ms| Tick(0).after_ms(ms);
    let mut log = Log::default();
    let mut driver = driver_after_a_commit(&mut log);
    driver.hold(1, "waits");
    driver.hold(1, "has left");
    assert_eq!(driver.release(|it| *it == "has left"), ["has left"]);
    let again = driver.follow(at(1), log.state(), &Append::default());
    assert!(again.start.is_empty() && again.stop.is_empty());

    driver.on_markers_committed(at(10), "a".to_owned(), 1);
    assert_eq!(driver.release(|_| false), ["waits"]);
    assert_eq!(driver.next_deadline(at(10)), at(210));
    assert!(driver.next_append(at(209), Vec::new()).is_none());
    let append = driver.next_append(at(210), Vec::new()).expect("it is due");
    log.push(codec::store(&append.done[0]));
    assert_eq!(driver.follow(at(211), log.state(), &append).stop, [1]);
}

#[test]
fn a_router_follows_a_range_until_the_transactions_of_its_requests_are_done() {
    let at = |ms| Tick(0).after_ms(ms);
    let mut log = Log::default();
    let mut driver = driver_after_a_commit(&mut log);
    assert!(!driver.is_idle(at(1_000_000)));
    log.done(1);
    driver.follow(at(5), log.state(), &Append::default());
    driver.note_activity(at(5), 4);
    assert_eq!(driver.next_deadline(at(5)), at(60_005));
    assert!(!driver.is_idle(at(60_004)) && driver.is_idle(at(60_005)));
}
