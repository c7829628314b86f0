//! The decisions of a node that compacts: it reads sealed segments, the *inputs*, and builds the
//! segments that replace them, the *outputs* (ADR 98).
//!
//! First a [`KeyMap`] notes the last offset of each new key. Then a [`Rewriter`] turns the entries
//! of the inputs into those of the outputs. The result depends only on the entries and on the
//! [`CompactionRules`](seamlog_wire::compaction::CompactionRules), so all compactors get the same.

mod key_map;
mod rewriter;

pub use key_map::{KeyHasher, KeyMap, max_keys};
pub use rewriter::Rewriter;

#[cfg(test)]
mod tests;
