//! Checks the documents against the code, without a cluster.

mod schema;
mod settings;
