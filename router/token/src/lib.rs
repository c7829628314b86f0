//! Decides whether a token of an identity provider logs a client in, and as whom (ADR 121).
//!
//! [`check`] is a function of the token, the provider's keys and the time. `router-service` fetches
//! the keys. Nothing in a token makes a router dial anybody.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod check;
mod keys;
mod signature;
#[cfg(any(test, feature = "signer"))]
pub mod signer;
#[cfg(test)]
mod tests;

pub use check::{Holder, Rules, TokenError, check};
pub use keys::{Key, KeySet, NoKeys};
