//! A disk that can be made to fail, for tests of what must survive it: a file system in user space
//! over a plain directory.
//!
//! It knows what was really synced. On command it loses power (what was not synced is gone, all of
//! it or any part), lies (a sync that did nothing says that it is done), fails, is slow, or is
//! full. Everything else it passes on, a sync too, so that a healthy one costs about what the disk
//! below costs.
//!
//! | module | what it is |
//! | --- | --- |
//! | `unsynced` | of one file, what a power cut takes back |
//! | `names` | names made, removed and changed since their directory was synced |
//! | `disk` | the files and names of one disk, and the power cut |
//! | `faults` | how it misbehaves now |
//! | `mount` | the same as a file system, through FUSE |
//! | `control` | the commands, one a line, over a socket |
//!
//! It is as strict as POSIX lets a disk be: a file that was synced in a directory that was not is
//! gone after a power cut. It holds what Seamlog's services ask of a disk and no more: no links, no
//! directories renamed or removed. Test tooling: no service depends on it.

pub mod control;
pub mod disk;
pub mod faults;
pub mod mount;
mod names;
mod unsynced;
