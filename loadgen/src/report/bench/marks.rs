//! The events that a run's timeline marks. Times are seconds from the start of the load.

use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// A report lists up to twice this many rolls. Beyond that it keeps those with the longest acks.
const ROLLS_KEPT: usize = 5_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Marks {
    /// The number of rolls and recoveries, also of those that `rolls` lacks.
    pub roll_count: u64,
    pub rolls: Vec<RollMark>,
    pub new_nodes: Vec<NodeMark>,
    /// The reasons why marks may be missing.
    pub notes: Vec<String>,
}

/// A roll or a recovery.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RollMark {
    /// The time of the new segment's first ack, or else when loadgen learned of the roll.
    pub at_s: f64,
    pub topic: String,
    /// The index of the range in its topic.
    pub range: u32,
    /// The old segment's id.
    pub segment: u64,
    /// The first offset of the new segment.
    pub offset: u64,
    /// `recovery`, or what made the roll due, such as `bytes` or `load`.
    pub reason: String,
    /// The pause that the routers measured. It is `None` if metad had none.
    pub pause_us: Option<u64>,
    /// The longest time from due to ack among the range's records that met the roll. It is `None`
    /// if the new segment got no record, or if loadgen learned of the roll too late.
    pub longest_ack_us: Option<u64>,
}

impl RollMark {
    pub fn is_recovery(&self) -> bool {
        self.reason == "recovery"
    }
}

/// A node that has joined the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeMark {
    pub at_s: f64,
    pub name: String,
}

impl Marks {
    pub fn add_roll(&mut self, roll: RollMark) {
        self.roll_count += 1;
        self.rolls.push(roll);
        if self.rolls.len() > 2 * ROLLS_KEPT {
            self.rolls = self.worst_rolls(ROLLS_KEPT).cloned().collect();
        }
    }

    /// Returns the `count` rolls with the longest acks, longest first.
    pub fn worst_rolls(&self, count: usize) -> impl Iterator<Item = &RollMark> {
        let mut rolls = Vec::from_iter(&self.rolls);
        rolls.sort_by_key(|roll| Reverse(roll.longest_ack_us));
        rolls.into_iter().take(count)
    }

    /// Adds the marks of another share, which has seen other rolls but the same nodes.
    pub fn add(&mut self, other: Marks) {
        self.roll_count += other.roll_count;
        self.rolls.extend(other.rolls);
        self.notes.extend(other.notes);
        self.notes.sort();
        self.notes.dedup();
        for node in other.new_nodes {
            if self.new_nodes.iter().all(|known| known.name != node.name) {
                self.new_nodes.push(node);
            }
        }
        self.sort();
    }

    pub fn sort(&mut self) {
        self.rolls.sort_by(|a, b| a.at_s.total_cmp(&b.at_s));
        self.new_nodes.sort_by(|a, b| a.at_s.total_cmp(&b.at_s));
    }
}
