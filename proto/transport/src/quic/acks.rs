//! Asks peers to send one ACK for every eight packets, instead of QUIC's one for two (ADR 37).
//!
//! Many of Seamlog's connections carry data in one direction, so each ACK is a packet of
//! its own, and costs both sides as much as a small append.

use super::congestion::ControlFactory;
use quinn::{AckFrequencyConfig, TransportConfig, VarInt};
use std::sync::Arc;

pub(super) const PACKETS_PER_ACK: u32 = 8;

/// Sets the frequency of ACKs, and the congestion control that it needs.
pub fn configure(transport: &mut TransportConfig) {
    let mut frequency = AckFrequencyConfig::default();
    frequency.ack_eliciting_threshold(VarInt::from_u32(PACKETS_PER_ACK - 1));
    transport
        .ack_frequency_config(Some(frequency))
        .congestion_controller_factory(Arc::new(ControlFactory));
}
