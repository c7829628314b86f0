//! The console: a page for the browser, and the JSON behind it (ADR 75). `seam console` runs it.
//!
//! It is an ordinary client with the rights of its client file, or of each person who has logged
//! in. It asks the cluster only while a page is open.
//! The page's files are in `page/`, and the program contains them. The JSON serves
//! that page alone, so it may change with any release.

mod actions;
mod cluster;
mod console;
mod failure;
mod groups;
mod guard;
mod login;
mod oidc;
mod page;
mod people;
mod readings;
mod records;
mod server;
mod topics;

pub use console::{Options, StartError, TlsFiles};
pub use server::Server;
