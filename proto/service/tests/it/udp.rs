//! The metrics of UDP sockets show what the kernel has done.

use crate::soon;
use seamlog_service::metrics::Registry;
use std::net::UdpSocket;

#[tokio::test]
async fn a_full_buffer_counts_drops_that_outlast_its_socket() {
    let registry = Registry::new("test");
    registry.show_udp();
    let shows = |line: &str| registry.render().lines().any(|shown| shown == line);
    let unread = seamlog_transport::net::udp("127.0.0.1:0".parse().unwrap(), 8192).unwrap();
    assert!(shows("test_udp_receive_buffer_bytes 8192"));
    assert!(shows("test_udp_drops_total 0"));

    let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
    sender.connect(unread.local_addr().unwrap()).unwrap();
    soon("a drop", async {
        while shows("test_udp_drops_total 0") {
            sender.send(&[0; 1200]).unwrap();
            tokio::task::yield_now().await;
        }
    })
    .await;
    drop(unread);
    assert!(shows("test_udp_receive_buffer_bytes 0"));
    assert!(!shows("test_udp_drops_total 0"));
}
