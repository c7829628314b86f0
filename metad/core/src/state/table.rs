//! The map of all segments, built to hold millions.
//!
//! Records lie in pages of neighboring ids. A clone shares the pages until one side changes them,
//! so the shell can copy the state cheaply and read the copy without a lock. Each page keeps its
//! stored form until it changes, so a snapshot encodes only what changed since the last one.

use super::records::SegmentRecord;
use bytes::Bytes;
use seam_wire::{SegmentId, codec};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Index, RangeBounds};
use std::sync::{Arc, OnceLock};

/// The number of ids that share a page. It is part of the snapshot format.
const PAGE_IDS: u64 = 64;

/// An ordered map. Its methods mean what those of `BTreeMap` mean.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SegmentTable {
    /// No page is empty.
    pages: BTreeMap<u64, Arc<Page>>,
    len: usize,
}

#[derive(Clone, Debug, Default)]
struct Page {
    /// In id order, without spare capacity.
    rows: Vec<(SegmentId, SegmentRecord)>,
    /// `rows` as a snapshot holds them. Compression removes the repeated field names.
    stored: OnceLock<Bytes>,
}

impl PartialEq for Page {
    fn eq(&self, other: &Page) -> bool {
        self.rows == other.rows
    }
}

impl Eq for Page {}

impl Hash for Page {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.rows.hash(state);
    }
}

impl Page {
    fn position(&self, id: &SegmentId) -> Result<usize, usize> {
        self.rows.binary_search_by_key(id, |(id, _)| *id)
    }

    /// Copies the page if it is shared, and forgets its stored form.
    fn rows_mut(self: &mut Arc<Page>) -> &mut Vec<(SegmentId, SegmentRecord)> {
        let page = Arc::make_mut(self);
        page.stored.take();
        &mut page.rows
    }

    fn stored(&self) -> &Bytes {
        self.stored
            .get_or_init(|| codec::store_compressed(&self.rows).into())
    }
}

fn page_of(id: &SegmentId) -> u64 {
    id.0 / PAGE_IDS
}

impl SegmentTable {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, id: &SegmentId) -> Option<&SegmentRecord> {
        let page = self.pages.get(&page_of(id))?;
        Some(&page.rows[page.position(id).ok()?].1)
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
            let (start, end) = (ids.start_bound(), ids.end_bound());
            let from = page
                .rows
                .partition_point(|(id, _)| !(start, Bound::Unbounded).contains(id));
            let to = page
                .rows
                .partition_point(|(id, _)| (Bound::Unbounded, end).contains(id));
            page.rows[from..to].iter().map(|(id, record)| (id, record))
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
        to.collect_seq(self.pages.values().map(|page| page.stored()))
    }
}

impl<'de> Deserialize<'de> for SegmentTable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut table = SegmentTable::default();
        for stored in Vec::<Bytes>::deserialize(from)? {
            let page = Page {
                rows: codec::load_compressed(&stored).map_err(D::Error::custom)?,
                stored: stored.into(),
            };
            let ordered = page
                .rows
                .is_sorted_by(|(a, _), (b, _)| a < b && page_of(a) == page_of(b));
            let number = page.rows.first().map(|(id, _)| page_of(id));
            let number = number.filter(|number| ordered && !table.pages.contains_key(number));
            let number = number.ok_or_else(|| D::Error::custom("a page has the wrong segments"))?;
            table.len += page.rows.len();
            table.pages.insert(number, Arc::new(page));
        }
        Ok(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use seam_golden::{Golden, sample};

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
        let (stored, clone) = (codec::store(&table), table.clone());
        table.remove(&SegmentId(1));
        table.insert(SegmentId(65), sample());
        table.get_mut(&SegmentId(128)).expect("inserted").bytes += 1;
        table.remove(&SegmentId(192));
        assert_eq!(codec::load(&codec::store(&table)), Ok(table));
        assert_eq!((codec::store(&clone), clone), (stored, table_of(&ids)));
    }

    #[test]
    fn golden_snapshot() {
        Golden::new("snapshot")
            .with_empty("segments")
            .stored::<crate::Meta>("Meta")
            .stored::<SegmentRecord>("SegmentRecord")
            .stored_value("SegmentTable", "", &table_of(&[1, 63]))
            .check();
    }
}
