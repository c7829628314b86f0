//! Congestion control: quinn's CUBIC, with a minimum window and a tolerance for rare loss (ADR 66).
//!
//! CUBIC treats each loss as a sign of a full queue, and needs seconds to recover on a long path.
//! This module hides a loss from it if losses are rare and the round trip shows no queue.

use super::acks::PACKETS_PER_ACK;
use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;
use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The congestion window never falls below this many packets. A sender with room for fewer than
/// [`PACKETS_PER_ACK`] would wait for the peer's ACK timer, 25 ms, after every flight.
const MIN_WINDOW_PACKETS: u64 = PACKETS_PER_ACK as u64 + 2;
/// On a shorter round trip every loss counts, because CUBIC soon regains its window there.
const LONG_PATH: Duration = Duration::from_millis(10);
/// A path may lose one byte for this many that arrive.
const DELIVERED_PER_LOST: u64 = 250;
/// A path may lose this many bytes at once: four packets of Ethernet, or one of the largest.
const MAX_LOST_BYTES: u64 = 6_500;

/// Tells the random loss of a link from that of a full queue.
#[derive(Clone, Copy)]
struct Tolerance {
    is_long_and_empty: bool,
    /// The budget for ignoring losses: delivered bytes add to it, and each loss draws on it.
    credit_bytes: u64,
}

impl Tolerance {
    const NEW: Tolerance = Tolerance {
        is_long_and_empty: false,
        credit_bytes: MAX_LOST_BYTES * DELIVERED_PER_LOST,
    };

    fn on_ack(&mut self, bytes: u64, round_trip: Duration, shortest: Duration) {
        self.credit_bytes = (self.credit_bytes + bytes).min(Self::NEW.credit_bytes);
        self.is_long_and_empty = shortest >= LONG_PATH && round_trip <= shortest + shortest / 4;
    }

    /// Counts a loss, and returns whether it looks random. 0 bytes stand for an ECN mark.
    fn excuses(&mut self, bytes: u64) -> bool {
        let left = self.credit_bytes.checked_sub(bytes * DELIVERED_PER_LOST);
        self.credit_bytes = left.unwrap_or(0);
        self.is_long_and_empty && bytes > 0 && left.is_some()
    }
}

pub(super) struct ControlFactory;

impl ControllerFactory for ControlFactory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(Control {
            cubic,
            mtu,
            tolerance: Tolerance::NEW,
        })
    }
}

struct Control {
    cubic: Box<dyn Controller>,
    /// The size of the path's packets, in bytes.
    mtu: u16,
    tolerance: Tolerance,
}

impl Controller for Control {
    fn window(&self) -> u64 {
        let floor = MIN_WINDOW_PACKETS * u64::from(self.mtu);
        self.cubic.window().max(floor)
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.mtu = mtu;
        self.cubic.on_mtu_update(mtu);
    }

    fn on_sent(&mut self, now: Instant, bytes: u64, packet: u64) {
        self.cubic.on_sent(now, bytes, packet);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, idle: bool, rtt: &RttEstimator) {
        self.tolerance.on_ack(bytes, rtt.get(), rtt.min());
        self.cubic.on_ack(now, sent, bytes, idle, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, idle: bool, largest: Option<u64>) {
        self.cubic.on_end_acks(now, in_flight, idle, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, lasting: bool, bytes: u64) {
        if lasting || !self.tolerance.excuses(bytes) {
            self.cubic.on_congestion_event(now, sent, lasting, bytes);
        }
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        let cubic = self.cubic.clone_box();
        Box::new(Control { cubic, ..*self })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[test]
fn the_window_has_room_for_a_confirmation_after_any_loss() {
    let now = Instant::now();
    let mut control = Arc::new(ControlFactory).build(now, 1200);
    control.on_mtu_update(6500);
    control.on_congestion_event(now, now, true, 6500);
    assert!(control.window() > u64::from(PACKETS_PER_ACK) * 6500);
}

#[test]
fn only_rare_loss_on_a_long_path_without_a_queue_is_excused() {
    let excused = |packets_per_loss: u64, lost_bytes, round_trip_ms, shortest_ms| {
        let [round_trip, shortest] = [round_trip_ms, shortest_ms].map(Duration::from_millis);
        let mut tolerance = Tolerance::NEW;
        let losses = (0..100).filter(|_| {
            tolerance.on_ack(packets_per_loss * 1452, round_trip, shortest);
            tolerance.excuses(lost_bytes)
        });
        losses.count()
    };
    assert_eq!(excused(1000, 1452, 32, 30), 100);
    assert_eq!(excused(100, 1452, 32, 30), 6, "frequent loss");
    assert_eq!(excused(100_000, 5 * 1452, 32, 30), 0, "a burst");
    assert_eq!(excused(1000, 1452, 40, 30), 0, "a queue");
    assert_eq!(excused(1000, 1452, 2, 2), 0, "a short path");
    assert_eq!(excused(1000, 0, 32, 30), 0, "an ECN mark");
}
