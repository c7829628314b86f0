//! Checks the documents against the code, without a cluster.

mod quoted_commands;
mod schema;
mod settings;
