//! The *credit* of a tail: how many more bytes its router wants (ADR 96). A node reads uncached
//! records only on credit, so it holds nothing for a reader that pauses.

use seamlog_wire::msg::MIN_TAIL_CREDIT_BYTES;
use tokio::sync::watch;

/// The bytes that the router has granted, minus those that the node has sent.
pub struct Credit(watch::Sender<i64>);

impl Credit {
    /// Starts with the credit of a tail's request. With `None` only QUIC's window limits the tail.
    pub fn new(first_bytes: Option<u64>) -> Self {
        let credit = Credit(watch::Sender::new(0));
        credit.grant(first_bytes.unwrap_or(u64::MAX));
        credit
    }

    pub fn grant(&self, bytes: u64) {
        let add = |credit: &mut i64| *credit = credit.saturating_add_unsigned(bytes);
        self.0.send_modify(add);
    }

    /// Counts a message that was sent. A large batch and cached records may overdraw the credit.
    pub fn spend(&self, bytes: usize) {
        self.0.send_if_modified(|credit| {
            *credit = credit.saturating_sub_unsigned(bytes as u64);
            false
        });
    }

    /// Returns the credit in bytes, or `None` if it is too small for a read of the file.
    pub fn for_a_read(&self) -> Option<usize> {
        let credit = *self.0.borrow();
        is_enough(&credit).then(|| usize::try_from(credit).unwrap_or(usize::MAX))
    }

    /// Waits until the credit suffices for a read of the file. Cancel safe.
    pub async fn until_enough(&self) {
        // This fails only without a sender.
        let _ = self.0.subscribe().wait_for(is_enough).await;
    }
}

fn is_enough(credit: &i64) -> bool {
    *credit >= MIN_TAIL_CREDIT_BYTES as i64
}

#[test]
fn a_read_waits_until_a_debt_is_paid() {
    let credit = Credit::new(Some(100_000));
    assert_eq!(credit.for_a_read(), Some(100_000));
    credit.spend(300_000);
    let mut enough = std::pin::pin!(credit.until_enough());
    let context = &mut std::task::Context::from_waker(std::task::Waker::noop());
    credit.grant(200_000);
    assert_eq!(credit.for_a_read(), None);
    assert!(enough.as_mut().poll(context).is_pending());
    credit.grant(MIN_TAIL_CREDIT_BYTES);
    assert!(enough.poll(context).is_ready());
}
