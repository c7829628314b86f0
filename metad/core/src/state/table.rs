//! The map of all segments, built to hold millions. Records with neighboring ids share a [`Page`].

use super::page::Page;
use super::records::SegmentRecord;
use super::terse_page;
use bytes::Bytes;
use seamlog_wire::{SegmentId, codec};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::ops::{Bound, Index, RangeBounds};

/// The number of ids that share a page. It is part of the snapshot format.
const PAGE_IDS: u64 = 64;

/// An ordered map. Its methods mean what those of `BTreeMap` mean.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SegmentTable {
    /// The key is a segment id divided by [`PAGE_IDS`]. No page is empty.
    pages: BTreeMap<u64, SegmentPage>,
    /// The number of segments in all pages.
    len: usize,
    /// Whether a snapshot gets [terse pages](terse_page), which need format level 5.
    pub(super) is_terse: bool,
}

/// In id order, without spare capacity.
type SegmentPage = Page<(SegmentId, SegmentRecord)>;

impl SegmentPage {
    fn position(&self, id: &SegmentId) -> Result<usize, usize> {
        self.rows().binary_search_by_key(id, |(id, _)| *id)
    }
}

fn page_of(id: &SegmentId) -> u64 {
    id.0 / PAGE_IDS
}

impl SegmentTable {
    pub fn len(&self) -> usize {
        self.len
    }

    /// Has the next snapshot store all pages anew, so that all members store the same bytes.
    pub(super) fn make_terse(&mut self) {
        if !std::mem::replace(&mut self.is_terse, true) {
            self.pages.values_mut().for_each(|it| _ = it.rows_mut());
        }
    }

    pub fn get(&self, id: &SegmentId) -> Option<&SegmentRecord> {
        let page = self.pages.get(&page_of(id))?;
        Some(&page.rows()[page.position(id).ok()?].1)
    }

    pub fn contains_key(&self, id: &SegmentId) -> bool {
        self.get(id).is_some()
    }

    pub fn get_mut(&mut self, id: &SegmentId) -> Option<&mut SegmentRecord> {
        let page = self.pages.get_mut(&page_of(id))?;
        let at = page.position(id).ok()?;
        Some(&mut page.rows_mut()[at].1)
    }

    /// Adds a segment. Panics if it exists.
    pub fn insert(&mut self, id: SegmentId, record: SegmentRecord) {
        let page = self.pages.entry(page_of(&id)).or_default();
        let at = page.position(&id).expect_err("a segment is created once");
        let rows = page.rows_mut();
        rows.reserve_exact(1);
        rows.insert(at, (id, record));
        self.len += 1;
    }

    pub fn remove(&mut self, id: &SegmentId) -> Option<SegmentRecord> {
        let page = self.pages.get_mut(&page_of(id))?;
        let at = page.position(id).ok()?;
        let rows = page.rows_mut();
        let (_, record) = rows.remove(at);
        rows.shrink_to_fit();
        if rows.is_empty() {
            self.pages.remove(&page_of(id));
        }
        self.len -= 1;
        Some(record)
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&SegmentId, &SegmentRecord)> {
        self.range(..)
    }

    pub fn range(
        &self,
        ids: impl RangeBounds<SegmentId>,
    ) -> impl DoubleEndedIterator<Item = (&SegmentId, &SegmentRecord)> {
        let page = |bound: Bound<&SegmentId>| match bound {
            Bound::Included(id) | Bound::Excluded(id) => Bound::Included(page_of(id)),
            Bound::Unbounded => Bound::Unbounded,
        };
        let pages = self
            .pages
            .range((page(ids.start_bound()), page(ids.end_bound())));
        pages.flat_map(move |(_, page)| {
            let start = ids.start_bound();
            let end = ids.end_bound();
            let from = page
                .rows()
                .partition_point(|(id, _)| !(start, Bound::Unbounded).contains(id));
            let to = page
                .rows()
                .partition_point(|(id, _)| (Bound::Unbounded, end).contains(id));
            page.rows()[from..to]
                .iter()
                .map(|(id, record)| (id, record))
        })
    }
}

impl Index<&SegmentId> for SegmentTable {
    type Output = SegmentRecord;

    fn index(&self, id: &SegmentId) -> &SegmentRecord {
        self.get(id).expect("the segment exists")
    }
}

impl Serialize for SegmentTable {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let encode = |rows: &[_]| match self.is_terse {
            true => terse_page::store(rows),
            false => codec::store_compressed(rows),
        };
        to.collect_seq(self.pages.values().map(|page| page.stored(encode)))
    }
}

impl<'de> Deserialize<'de> for SegmentTable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut table = SegmentTable::default();
        for stored in Vec::<Bytes>::deserialize(from)? {
            let rows = terse_page::load(&stored).map_err(D::Error::custom)?;
            let page = SegmentPage::with_stored(rows, stored);
            let ordered = page
                .rows()
                .is_sorted_by(|(a, _), (b, _)| a < b && page_of(a) == page_of(b));
            let number = page.rows().first().map(|(id, _)| page_of(id));
            let number = number.filter(|number| ordered && !table.pages.contains_key(number));
            let number = number.ok_or_else(|| D::Error::custom("a page has the wrong segments"))?;
            table.len += page.rows().len();
            table.pages.insert(number, page);
        }
        Ok(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use seamlog_golden::{Golden, sample};

    fn table_of(ids: &[u64]) -> SegmentTable {
        let mut table = SegmentTable::default();
        ids.iter()
            .for_each(|id| table.insert(SegmentId(*id), sample()));
        table
    }

    #[test]
    fn ranges_cross_pages_and_keep_their_bounds() {
        let table = table_of(&[200, 1, 63, 62, 64, 201]);
        let found = table.range(SegmentId(63)..SegmentId(201)).rev();
        assert_eq!(Vec::from_iter(found.map(|(id, _)| id.0)), [200, 64, 63]);
    }

    #[test]
    fn a_change_reaches_the_next_snapshot_but_no_earlier_clone() {
        let ids = [1, 2, 64, 128, 192];
        let mut table = table_of(&ids);
        let stored = codec::store(&table);
        let clone = table.clone();
        table.remove(&SegmentId(1));
        table.insert(SegmentId(65), sample());
        table.get_mut(&SegmentId(128)).expect("inserted").bytes += 1;
        table.remove(&SegmentId(192));
        assert_eq!(codec::load(&codec::store(&table)), Ok(table));
        assert_eq!((codec::store(&clone), clone), (stored, table_of(&ids)));
    }

    /// Returns a table whose segments 1 and 64 are offloaded, and whose segment 2 is not.
    fn terse_table() -> SegmentTable {
        let mut table = table_of(&[2]);
        for id in [1, 64] {
            table.insert(SegmentId(id), terse_page::sample_record());
        }
        table.make_terse();
        table
    }

    #[test]
    fn a_terse_table_loses_nothing_and_stores_no_page_of_before() {
        let mut table = terse_table();
        let terse = codec::store(&table);
        let mut loaded: SegmentTable = codec::load(&terse).expect("it was stored");
        assert!(loaded.iter().eq(table.iter()));
        loaded.make_terse();
        assert_eq!(codec::store(&loaded), terse);

        table = terse_table();
        table.is_terse = false;
        assert!(codec::store(&table).len() > terse.len() + 300);
        table.make_terse();
        assert_eq!(codec::store(&table), terse);
    }

    #[test]
    fn golden_snapshot() {
        let terse: SegmentTable = codec::load(&codec::store(&terse_table())).expect("it is sound");
        Golden::new("snapshot")
            .with_empty(&["segments", "history", "changes"])
            .stored::<crate::RollRecord>("RollRecord")
            .stored::<crate::Meta>("Meta")
            .stored::<SegmentRecord>("SegmentRecord")
            .stored_value("SegmentTable", "", &table_of(&[1, 63]))
            .stored_value("SegmentTable", "terse", &terse)
            .check();
    }
}
