//! Exponential backoff without jitter, so that the deterministic cores can use it.

/// Returns `first` doubled `doublings` times (20 at most), capped at `max`. The result has the unit
/// of `first` and `max`.
#[must_use]
pub fn backoff(first: u64, max: u64, doublings: u32) -> u64 {
    first.saturating_mul(1 << doublings.min(20)).min(max)
}

#[cfg(test)]
mod tests {
    use super::backoff;

    #[test]
    fn a_wait_doubles_up_to_its_bound() {
        let waits = [0, 1, 2, 3, u32::MAX].map(|doublings| backoff(20, 100, doublings));
        assert_eq!(waits, [20, 40, 80, 100, 100]);
        assert_eq!(backoff(u64::MAX, u64::MAX, 3), u64::MAX);
    }
}
