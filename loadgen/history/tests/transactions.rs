//! Each check of transactions accepts a sound history, and finds its own kind of fault.

use loadgen_history::transactions::{Attempt, Breach, Fate, Part, TransactionHistory};

/// The attempts 0 and 2 have committed, but the writer knows that only of 0.
fn sound() -> TransactionHistory {
    let mut history = TransactionHistory::default();
    let fates = [Fate::Committed, Fate::Aborted, Fate::Unknown, Fate::Unknown];
    for (number, fate) in (0..).zip(fates) {
        history
            .attempts
            .insert((0, number), Attempt { parts: 2, fate });
        history.offsets.insert((0, number), Some(number / 2 * 2));
    }
    history.readings = vec![vec![part(0, 0), part(0, 1), part(2, 0), part(2, 1)]];
    history
}

fn part(number: u64, index: u32) -> Part {
    Part {
        range: index,
        offset: 2 * number,
        attempt: (0, number),
        index,
    }
}

#[track_caller]
fn finds(expected: Breach, spoil: impl FnOnce(&mut TransactionHistory)) {
    let mut history = sound();
    spoil(&mut history);
    let found = history.check();
    assert!(found.contains(&expected), "{found:?}");
}

#[test]
fn an_attempt_without_an_answer_may_commit_or_not() {
    assert_eq!(sound().check(), [].into());
}

#[test]
fn each_fault_of_a_transaction_is_found() {
    finds(Breach::AbortedRead((0, 1)), |it| {
        it.readings[0].insert(2, part(1, 0))
    });
    finds(Breach::AbortedRead((0, 9)), |it| {
        it.readings[0].push(part(9, 0))
    });
    finds(Breach::TornCommit((0, 2)), |it| it.readings[0].truncate(3));
    finds(Breach::TornOffset((0, 2)), |it| it.readings[0].truncate(2));
    finds(Breach::TornOffset((0, 1)), |it| {
        it.offsets.extend([((0, 1), Some(1))])
    });
    finds(Breach::Lost((0, 0)), |it| drop(it.readings[0].drain(..2)));
    finds(Breach::Duplicate((0, 2)), |it| {
        it.readings[0].push(part(2, 1))
    });
    finds(Breach::Reordered((0, 0)), |it| it.readings[0].reverse());
    finds(Breach::ReadersDiffer((0, 2)), |it| {
        it.readings.push(it.readings[0][..2].to_vec())
    });
}
