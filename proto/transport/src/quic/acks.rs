//! Asks peers to confirm only every eighth packet, where QUIC confirms every second (ADR 37).
//!
//! Many of Seamlog's connections carry data in one direction, so each confirmation is a packet of
//! its own, and costs both sides as much as a small append.

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn::{AckFrequencyConfig, TransportConfig, VarInt};
use quinn_proto::RttEstimator;
use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

const PACKETS_PER_ACK: u32 = 8;
/// The congestion window never falls below this many packets. A sender with room for fewer than
/// [`PACKETS_PER_ACK`] would wait for the peer's timer, 25 ms, after every flight.
const MIN_WINDOW_PACKETS: u64 = 10;

/// Sets the frequency of confirmations, and the congestion control that it needs.
pub fn configure(transport: &mut TransportConfig) {
    let mut frequency = AckFrequencyConfig::default();
    frequency.ack_eliciting_threshold(VarInt::from_u32(PACKETS_PER_ACK - 1));
    transport
        .ack_frequency_config(Some(frequency))
        .congestion_controller_factory(Arc::new(FlooredCubicFactory));
}

struct FlooredCubicFactory;

impl ControllerFactory for FlooredCubicFactory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(FlooredCubic { cubic, mtu })
    }
}

/// quinn's default congestion control, with a window of [`MIN_WINDOW_PACKETS`] at least.
struct FlooredCubic {
    cubic: Box<dyn Controller>,
    /// The size of the path's packets, in bytes.
    mtu: u16,
}

impl Controller for FlooredCubic {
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
        self.cubic.on_ack(now, sent, bytes, idle, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, idle: bool, largest: Option<u64>) {
        self.cubic.on_end_acks(now, in_flight, idle, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, lasting: bool, bytes: u64) {
        self.cubic.on_congestion_event(now, sent, lasting, bytes);
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        let (cubic, mtu) = (self.cubic.clone_box(), self.mtu);
        Box::new(FlooredCubic { cubic, mtu })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[test]
fn the_window_has_room_for_a_confirmation_after_any_loss() {
    let now = Instant::now();
    let mut control = Arc::new(FlooredCubicFactory).build(now, 1200);
    control.on_mtu_update(6500);
    control.on_congestion_event(now, now, true, 6500);
    assert!(control.window() > u64::from(PACKETS_PER_ACK) * 6500);
}
