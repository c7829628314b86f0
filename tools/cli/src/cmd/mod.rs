//! The commands that use a cluster through the SDK, like any other client. Each command is a clap
//! type whose `run` method carries it out and prints the result.

pub mod access;
pub mod bucket;
pub mod cluster;
pub mod completion;
pub mod console;
pub mod consume;
mod finish_upgrade;
pub mod group;
mod hosts;
pub mod metad;
pub mod nodes;
pub mod observe;
mod position;
pub mod produce;
pub mod quota;
pub mod range;
pub mod ready;
mod record_json;
mod record_view;
pub mod roll;
pub mod routers;
mod scale;
mod sealed_loss;
pub mod status;
mod stdout_pipe;
pub mod topic;
mod topic_args;
mod topic_compact;
mod topic_defaults;
mod topic_view;
pub mod txn;
