//! Checks the models up to their bounds, and that they catch the known bugs.

mod rolls;
mod small;
mod traps;
