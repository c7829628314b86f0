//! `seam top` and `seam metrics`. Both take samples of the cluster as an ordinary client, because
//! only a client can read a group's commits.

mod metrics;
mod screen;
mod top;
mod view;

pub use metrics::Metrics;
pub use top::Top;
