//! The records of a range's most recent rolls. They lie in [`Page`]s, so that a roll changes few of
//! their stored bytes.

use super::page::Page;
use crate::RollRecord;
use seamlog_wire::SegmentId;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

const PAGE_ROLLS: usize = 16;

/// Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct RecentRolls(VecDeque<Page<RollRecord>>);

impl RecentRolls {
    pub fn len(&self) -> usize {
        self.0.iter().map(|page| page.rows().len()).sum()
    }

    pub fn iter(&self) -> impl Iterator<Item = &RollRecord> {
        self.0.iter().flat_map(Page::rows)
    }

    /// Adds the newest roll, and forgets the oldest ones beyond `limit`.
    pub fn push(&mut self, roll: RollRecord, limit: usize) {
        let newest = self.0.pop_back_if(|page| page.rows().len() < PAGE_ROLLS);
        let mut newest = newest.unwrap_or_default();
        newest.rows_mut().push(roll);
        self.0.push_back(newest);
        while self.len() > limit {
            if self.0.pop_front_if(|page| page.rows().len() <= 1).is_none() {
                self.0[0].rows_mut().remove(0);
            }
        }
    }

    /// Returns the roll whose new segment is `next`.
    pub fn get_mut(&mut self, next: SegmentId) -> Option<&mut RollRecord> {
        self.0.iter_mut().rev().find_map(|page| {
            let at = page.rows().iter().rposition(|roll| roll.next == next)?;
            Some(&mut page.rows_mut()[at])
        })
    }
}
