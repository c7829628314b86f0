//! Tests that a loop gets its turns, both on a thread and as a simulated task.

#![allow(clippy::unwrap_used)]

use super::*;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// Counts its turns, and ends three turns after the one that finds `orders` closed.
struct Counting {
    /// The number of finished turns, shared with the test.
    turns: Arc<AtomicU32>,
    /// The deadline for each next wait. With `None` or no order, the loop waits only for its bell.
    orders: mpsc::Receiver<Option<Instant>>,
    /// The turns left before the last one; `None` while `orders` is open.
    left: Option<u32>,
}

impl Work for Counting {
    fn turn(&mut self) -> Next {
        let next = self.next();
        // Count last, so that an order sent after the test saw this turn goes to a later turn.
        self.turns.fetch_add(1, Ordering::SeqCst);
        next
    }
}

impl Counting {
    fn next(&mut self) -> Next {
        match self.left.as_mut() {
            Some(0) => return Next::End,
            Some(left) => {
                *left -= 1;
                return Next::Again;
            }
            None => {}
        }
        match self.orders.try_recv() {
            Ok(until) => Next::Wait(until),
            Err(mpsc::TryRecvError::Empty) => Next::Wait(None),
            Err(mpsc::TryRecvError::Disconnected) => {
                self.left = Some(2);
                Next::Again
            }
        }
    }
}

async fn reaches(turns: &AtomicU32, wanted: u32) {
    while turns.load(Ordering::SeqCst) < wanted {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_loop_gets_a_turn_for_each_ring_and_deadline_and_is_waited_for() {
    let turns = Arc::new(AtomicU32::new(0));
    let bell = Bell::default();
    let (order, orders) = mpsc::channel();
    let counting = Counting {
        turns: turns.clone(),
        orders,
        left: None,
    };
    let worker = Worker::start("counting", bell.clone(), counting).unwrap();
    reaches(&turns, 1).await;
    order
        .send(Some(Instant::now() + Duration::from_millis(20)))
        .unwrap();
    bell.ring();
    reaches(&turns, 3).await; // One turn for the ring and one for the deadline.
    drop(order);
    bell.ring();
    worker.join().unwrap();
    assert_eq!(turns.load(Ordering::SeqCst), 3 + 4);
}

#[tokio::test]
async fn a_blocking_call_gives_its_result() {
    assert_eq!(blocking(|| 6 * 7).await.unwrap(), 42);
}
