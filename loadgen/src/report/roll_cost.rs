//! The cost of one roll: what a cluster uses with rolls, less what the same load uses without.

use std::collections::BTreeMap;

/// Amounts by their JSON keys, each summed over the processes of a tier.
pub type Usage = BTreeMap<&'static str, f64>;

/// The cluster's counters between two blocks of load.
pub struct Reading {
    /// The time since the first reading, in seconds.
    pub at_s: f64,
    pub usage: Usage,
}

/// Returns the cost of one of `rolls`; noise can make an amount negative. The three `readings`
/// enclose the block with rolls and the placebo after it. Without all three the result is empty.
pub fn per_roll(readings: &[Reading], rolls: u64) -> Usage {
    let ([start, middle, end], 1..) = (readings, rolls) else {
        return Usage::new();
    };
    let scale = (middle.at_s - start.at_s) / (end.at_s - middle.at_s);
    let costs = start.usage.iter().filter_map(|(&name, &first)| {
        let second = *middle.usage.get(name)?;
        let third = *end.usage.get(name)?;
        Some((
            name,
            (second - first - (third - second) * scale) / rolls as f64,
        ))
    });
    costs.collect()
}

#[cfg(test)]
#[test]
fn a_roll_costs_what_the_placebo_would_not_have_used_in_the_same_time() {
    let readings = [(0.0, 7.0), (20.0, 257.0), (30.0, 357.0)].map(|(at_s, syncs)| Reading {
        at_s,
        usage: Usage::from([("syncs", syncs)]),
    });
    assert_eq!(per_roll(&readings, 10), Usage::from([("syncs", 5.0)]));
    assert!(per_roll(&readings, 0).is_empty());
    assert!(per_roll(&readings[1..], 10).is_empty());
}
