//! What operators do with a Seamlog cluster, as a library: judge its health, take samples, explain
//! rolls, flush or adopt the bucket, and check, drain or remove nodes. The `seam` command adds
//! arguments and printing.
//!
//! ```no_run
//! # async fn example() -> Result<(), seam_ops::OpsError> {
//! let config = seamlog::ClientConfig::load("client.toml")?;
//! let survey = seam_ops::health::Survey::take(&config).await?;
//! for finding in &survey.findings {
//!     println!("{}: {}", finding.code, finding.summary);
//! }
//! # Ok(()) }
//! ```
//!
//! The crate uses only the SDK, so it works on any cluster. A server can call it too: its futures
//! are `Send`, and it prints nothing without [`Progress::on_stderr`] or [`activity::enable`].

pub mod activity;
pub mod bucket;
pub mod copies_view;
pub mod drain;
pub mod ends;
mod error;
pub mod health;
pub mod nodes;
mod progress;
pub mod reach;
pub mod removal;
pub mod roll;
pub mod sample;
pub mod scale;

pub use error::OpsError;
pub use progress::Progress;

/// Compiles only if a server can run each operation in a task.
#[cfg(test)]
fn _futures_are_send(client: &seamlog::Client, sampler: &mut sample::Sampler, check: nodes::Check) {
    fn is_send(_: impl Send) {}
    let admin = &client.operator();
    let progress = &Progress::silent();
    is_send(health::Survey::take(client.config()));
    is_send(sample::Sampler::connect(client.config(), None));
    is_send(sampler.take());
    is_send(check.run(admin, "", progress));
    is_send(bucket::adopt(
        admin,
        false,
        std::time::Duration::ZERO,
        progress,
    ));
    is_send(bucket::flush(admin, std::time::Duration::ZERO, progress));
    is_send(drain::run(admin, &[], progress));
    is_send(removal::order(admin, &[]));
    is_send(removal::wait(admin, &[], progress));
    is_send(scale::Target::default().plan(admin));
    is_send(scale::Plan::default().run(admin, progress));
    is_send(roll::wait(admin, "", &[], std::time::Duration::ZERO));
}
