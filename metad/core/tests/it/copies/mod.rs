//! Tests of repairs, moves and checks, with fake nodes that keep copies and obey orders.

mod bucket;
mod bucket_health;
mod checks;
mod compaction;
mod evidence;
mod fake_bucket;
mod fleet;
mod holes;
mod hosts;
mod journals;
mod merges;
mod moves;
mod repairs;
mod spares;
mod waits;
mod zones;
