//! Checks the models up to their bounds, and that they catch the known bugs.

mod healing;
mod rolls;
mod traps;
