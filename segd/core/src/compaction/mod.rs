//! The decisions of a node that builds the outputs of a pass of compaction (ADR 98).
//!
//! First a [`KeyMap`] notes the last offset of each new key. Then a [`Rewriter`] turns the entries
//! of the inputs into those of the outputs. The result depends only on the entries and on the
//! [`PassRules`](seamlog_wire::compaction::PassRules), so all builders get the same.

mod key_map;
mod rewriter;

pub use key_map::{KeyHasher, KeyMap, max_keys};
pub use rewriter::Rewriter;

#[cfg(test)]
mod tests;
