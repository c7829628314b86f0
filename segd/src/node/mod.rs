//! The node loop, which owns the core, and what only it uses or feeds: the links to other nodes,
//! the load meter, the monitor of disk space, and traces.

pub mod links;
pub mod load;
pub mod node_loop;
pub mod space;
pub mod status;
pub mod traces;
