//! Decides what each principal may do, and counts what it uses: the policy (ACLs, users and
//! quotas), byte rates, pools of memory and threads, and evictions when memory runs out. The other
//! parts get a `Client`, or a `Grant` and a `Meter` for one stream.

pub mod access_report;
pub mod charges;
pub mod client;
pub mod credential;
mod eviction;
pub mod grant;
pub mod issuer;
pub mod meter;
pub mod policy_age;
mod policy_cache;
pub mod pools;
pub mod quotas;
pub mod shares;
pub mod state;
pub mod unpack;
