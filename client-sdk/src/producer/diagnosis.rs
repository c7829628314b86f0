//! Asks metad why a range accepts no writes, and adds the reason to deadline errors.

use crate::client::Client;
use parking_lot::Mutex;
use seamlog_sdk_core::{ErrorCode, SendError};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Diagnosis {
    /// Why the range takes no writes, by metad's latest answer. `None` if no reason is known.
    reason: Arc<Mutex<Option<String>>>,
}

impl Diagnosis {
    /// Asks metad in the background about the range with index `range`. The answer replaces
    /// `reason`; a failed query clears it.
    pub fn refresh(&self, client: &Client, topic: &str, range: u32) {
        let admin = client.operator();
        let topic = topic.to_owned();
        let reason = Arc::clone(&self.reason);
        seamlog_work::spawn(async move {
            let topic = admin.describe_heads(&topic).await.into_iter();
            let found = topic.flat_map(|it| it.ranges).find(|it| it.index == range);
            *reason.lock() = found.and_then(|range| range.stuck.or(range.unserved));
        });
    }

    /// Returns metad's latest reason, as a sentence for people.
    pub fn reason(&self) -> Option<String> {
        let reason = self.reason.lock().clone()?;
        Some(format!("metad reports: {reason}"))
    }

    /// Drops the reason, so that it is not taken for that of a later failure.
    pub fn forget(&self) {
        *self.reason.lock() = None;
    }

    /// Adds the known reason, or else a hint, to a deadline error. Returns other errors unchanged.
    pub fn explain(&self, mut error: SendError, topic: &str) -> SendError {
        if error.code == ErrorCode::DeadlineExceeded {
            let hint = self
                .reason()
                .unwrap_or_else(|| format!("check the range with `seam topic describe {topic}`"));
            error.detail = format!("{}; {hint}", error.detail).into();
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_wire::ErrorCode;

    #[test]
    fn a_deadline_error_gets_the_reason_or_a_hint() {
        let diagnosis = Diagnosis::default();
        let late = SendError::unknown(ErrorCode::DeadlineExceeded, "late");
        let explained = || diagnosis.explain(late.clone(), "orders").detail;
        assert!(explained().ends_with("`seam topic describe orders`"));
        *diagnosis.reason.lock() = Some("segd-3 is down".to_owned());
        assert_eq!(&*explained(), "late; metad reports: segd-3 is down");
        let other = SendError::refused(ErrorCode::UnknownTopic, "gone");
        assert_eq!(diagnosis.explain(other.clone(), "orders"), other);
    }
}
