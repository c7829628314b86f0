//! Finds the metad members and segd nodes whose wall clocks disagree with the others.

use super::{Finding, FindingCode};
use seamlog::unstable::Status;
use seamlog_wire::units::span;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// A clock is wrong if it is further than this from the median. The members answer within seconds
/// of each other, which is small beside it.
const TOLERANCE_MS: u64 = 60_000;

/// A wall clock that is more than a minute from the median of all clocks.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct WrongClock {
    /// The name of the member or node.
    pub name: String,
    /// How far the clock is ahead of the median of all clocks; negative if it is behind.
    pub ahead_ms: i64,
}

/// Returns the clocks that are more than `TOLERANCE_MS` from the median, sorted by name. Each of
/// the `answers` has a member's own clock, and those of the nodes that report to it.
pub fn wrong_clocks<'a>(answers: impl IntoIterator<Item = &'a Status>) -> Vec<WrongClock> {
    let mut clocks = BTreeMap::new();
    for member in answers {
        let own_ms = i64::try_from(member.unix_ms).unwrap_or(i64::MAX);
        clocks.insert(&member.name, own_ms);
        for node in &member.node_clocks {
            clocks.insert(&node.name, own_ms.saturating_add(node.ahead_ms));
        }
    }
    let mut sorted = Vec::from_iter(clocks.values().copied());
    sorted.sort_unstable();
    let all = clocks.into_iter().map(|(name, unix_ms)| WrongClock {
        name: name.clone(),
        ahead_ms: unix_ms.saturating_sub(sorted[(sorted.len() - 1) / 2]),
    });
    all.filter(|clock| clock.ahead_ms.unsigned_abs() > TOLERANCE_MS)
        .collect()
}

impl WrongClock {
    pub(super) fn finding(&self) -> Finding {
        let distance = span(Duration::from_millis(self.ahead_ms.unsigned_abs()));
        let side = if self.ahead_ms > 0 {
            "ahead of"
        } else {
            "behind"
        };
        let summary = format!("the clock of {} is {distance} {side} the others", self.name);
        Finding::new(FindingCode::ClockWrong, summary, "set it").about(vec![self.name.clone()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_with_a_wrong_clock_is_named_and_not_its_nodes() {
        let mut leader = Status {
            name: "metad-1".into(),
            unix_ms: 1 << 40,
            ..Status::default()
        };
        leader.node_clocks.resize(3, Default::default());
        for (clock, id) in leader.node_clocks.iter_mut().zip(1..) {
            (clock.name, clock.ahead_ms) = (format!("segd-{id}"), -600_000 - id);
        }
        let found = Vec::from_iter(
            wrong_clocks([&leader])
                .iter()
                .map(|it| it.finding().sentence()),
        );
        assert_eq!(
            found,
            ["the clock of metad-1 is 10 min ahead of the others: set it"]
        );
        assert_eq!(wrong_clocks([]), []);
    }
}
