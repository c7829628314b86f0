//! The node's side of the control plane: its identity, its session with metad, and the backup of
//! metad that it keeps.

pub mod data_dir;
pub mod disk_restart;
pub mod identity;
pub mod inventory;
pub mod meta_backup;
pub mod metad;
pub mod registration;
