//! Shows the size of the UDP receive buffers, and the datagrams that did not fit, as metrics.

use super::{Registry, raise_to};
use seamlog_transport::net::buffers;

crate::metric_struct! {
    struct UdpMetrics {
        /// The smallest receive buffer that the kernel has granted to a UDP socket of this process.
        udp_receive_buffer_bytes: Gauge,
        /// Datagrams that the kernel dropped at the UDP sockets of this process.
        udp_drops: Counter,
    }
}

impl Registry {
    /// Shows the figures of all UDP sockets of this process. Call it once.
    pub fn show_udp(&self) {
        let metrics = UdpMetrics::new(self);
        let warned = std::sync::Once::new();
        self.on_scrape(move || {
            let bytes = buffers::smallest_bytes().unwrap_or(0);
            metrics.udp_receive_buffer_bytes.set(bytes as i64);
            match buffers::drops() {
                Ok(drops) => raise_to(&metrics.udp_drops, drops),
                Err(error) => warned.call_once(|| {
                    tracing::warn!(%error, "cannot read /proc/self/net, so no UDP drops count");
                }),
            }
        });
    }
}
