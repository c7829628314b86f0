//! Checks the documents against the code, without a cluster.

mod keys;
mod old_settings;
mod quoted_commands;
mod schema;
mod search;
mod settings;
