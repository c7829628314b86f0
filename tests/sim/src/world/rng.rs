//! Random numbers derived from the seed. A *lane* is an independent sequence for one purpose, so an
//! extra draw in one lane does not change any other.

use super::process::Proc;
use seamlog_wire::mix::SplitMix64;

/// Returns the lane of a process. It does not depend on the size of the cluster.
pub fn lane(who: Proc) -> u64 {
    (1 << 20) + code(who)
}

/// Returns the lane for traffic from one process to another.
pub fn lane_between(from: Proc, to: Proc) -> u64 {
    (1 << 30) + (code(from) << 10) + code(to)
}

fn code(who: Proc) -> u64 {
    let (kind, n) = match who {
        Proc::Metad(n) => (0, n),
        Proc::Segd(n) => (1, n),
        Proc::Router(n) => (2, n),
        Proc::Client(n) => (3, n),
    };
    kind * 256 + u64::from(n)
}

/// The generator of one lane.
#[derive(Clone, Debug)]
pub struct Rng(SplitMix64);

impl Rng {
    pub fn new(seed: u64, lane: u64) -> Self {
        // Mixing the lane number keeps neighboring lanes from sharing a sequence.
        let mut rng = Rng(SplitMix64(seed ^ SplitMix64(lane).next_u64()));
        rng.next_u64();
        rng
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Draws from `0..n`. Returns 0 if `n` is 0.
    pub fn below(&mut self, n: u64) -> u64 {
        let wide = u128::from(self.next_u64()) * u128::from(n);
        u64::try_from(wide >> 64).expect("below n, which fits")
    }

    /// Draws from `low..=high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns `true` with a chance of `ppm` per million. Draws nothing if `ppm` is 0.
    pub fn chance(&mut self, ppm: u32) -> bool {
        ppm > 0 && self.below(1_000_000) < u64::from(ppm)
    }

    /// Returns `true` with a chance of `percent` per hundred.
    pub fn percent(&mut self, percent: u32) -> bool {
        self.below(100) < u64::from(percent)
    }

    /// Draws from `0..len`.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).expect("below a length")
    }

    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.index(from.len())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lanes_have_no_number_in_common() {
        let draws = (0..200).flat_map(|lane| {
            let mut rng = Rng::new(0, lane);
            (0..50).map(move |_| rng.next_u64())
        });
        let draws: std::collections::BTreeSet<u64> = draws.collect();
        assert_eq!(draws.len(), 200 * 50);
    }
}
