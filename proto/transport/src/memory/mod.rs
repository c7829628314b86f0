//! In-memory stand-ins for QUIC, TCP and TLS, for the simulator (feature `sim`).
//!
//! The types have the methods of quinn's that Seamlog uses. Whatever a process sends becomes a
//! [`Packet`] in this thread's outbox, and the simulator decides if and when to deliver it. There
//! is no flow control. A *host* is a simulated machine, numbered by the last byte of its IPv4
//! address.

mod connection;
mod endpoint;
mod stream;

pub use connection::{Connection, Link, Packet};
pub(crate) use endpoint::listen;
pub use endpoint::{Endpoint, EndpointError, Incoming, client_endpoint, endpoint};
pub use stream::{RecvStream, SendStream};

use std::any::Any;
use std::cell::{Cell, RefCell};

/// What a `Runner` shows to the probe (the simulator's observer), beside its machine.
pub enum Seen<'a> {
    /// The machine is about to take this input.
    Input(&'a dyn Any),
    /// The machine has taken one or more inputs, and has done the work that follows from them.
    Stepped,
    /// The shell is about to carry out this effect. It is dropped if the probe returns false.
    Effect(&'a dyn Any),
}

/// An observer of all cores on this thread. Its first argument is the machine.
pub type Probe = Box<dyn FnMut(&dyn Any, Seen<'_>) -> bool>;

thread_local! {
    /// The host whose code is running. The simulator sets it.
    pub static CURRENT_HOST: Cell<usize> = const { Cell::new(0) };
    /// The packets that the simulator has not yet picked up, oldest first.
    pub static OUTBOX: RefCell<Vec<Packet>> = const { RefCell::new(Vec::new()) };
    pub static PROBE: RefCell<Probe> = RefCell::new(Box::new(|_, _| true));
}

pub(crate) fn probe(machine: &dyn Any, seen: Seen<'_>) -> bool {
    PROBE.with_borrow_mut(|probe| probe(machine, seen))
}
