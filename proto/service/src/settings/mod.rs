//! Loads the settings file of a service, and reports all its mistakes at once.

mod args;
mod derived;
mod mistakes;
mod overrides;
mod paths;
mod retired;
mod shape;

pub use args::SettingsArgs;
pub use mistakes::Mistakes;
pub use overrides::{Override, insert, parse_value};
pub use retired::retired_keys;

use seamlog_transport::config::{ConfigError, position, read};
use seamlog_transport::telemetry::TelemetryError;
use serde::de::DeserializeOwned;
use std::path::Path;
use thiserror::Error;

/// Why a service cannot use its settings file.
#[derive(Debug, Error)]
pub enum SettingsError {
    #[error(transparent)]
    Unreadable(#[from] ConfigError),
    /// The service cannot warn, because the environment has a wrong log filter or format.
    #[error(transparent)]
    Log(#[from] TelemetryError),
    /// A service's settings have these mistakes. Each text has its place and its remedy.
    #[error(
        "correct these settings (docs/reference/settings.md explains each):\n{}",
        .0.join("\n")
    )]
    Mistakes(Vec<String>),
}

/// The settings file of a service. Each of its tables must deny unknown fields.
pub trait Settings: DeserializeOwned {
    /// A file with every required or derived key, also those of optional tables. Its values stand
    /// in for missing and malformed ones, so that the check can go on.
    const PLACEHOLDERS: &'static str;

    /// The keys that only earlier releases of this service have, such as `limits.input_queue`.
    const RETIRED: &'static [&'static str];

    /// The old and the new name of each key that this release has renamed within its table.
    const RENAMED: &'static [(&'static str, &'static str)] = &[];

    /// Returns the default of `limits.memory_bytes` for a process whose cgroup has no limit.
    fn default_memory_bytes() -> usize;

    /// Adds all that is wrong with the values. It may read files, but changes nothing, so it works
    /// beside a running service.
    fn check(&self, mistakes: &mut Mistakes);

    /// Adds the values that do not suit the defaults of other services. They never keep this one
    /// from starting, because it cannot know the others' settings.
    fn advise(&self, _mistakes: &mut Mistakes) {}
}

/// Reads and checks a service's settings. The error lists all mistakes, in the order of the file.
pub fn load_settings<T: Settings>(path: &Path) -> Result<T, SettingsError> {
    let (settings, mistakes) = examine::<T>(path, &[])?;
    mistakes.verdict(settings, path)
}

/// Returns the settings, which may contain stand-ins, and their mistakes.
fn examine<T: Settings>(
    path: &Path,
    overrides: &[Override],
) -> Result<(Option<T>, Mistakes), SettingsError> {
    let mut mistakes = Mistakes::new(read(path)?, overrides);
    let Some(mut given) = shape::parse_lines(&mut mistakes) else {
        return Ok((None, mistakes));
    };
    paths::anchor(&mut given, path, &mut mistakes);
    // A flag overrides the file, whichever of the two has the old name.
    mistakes.renamed = retired::rename::<T>(&mut given);
    for change in overrides {
        if let Err(why) = change.apply::<T>(&mut given) {
            mistakes.add(&change.key, why);
        }
    }
    mistakes.renamed.extend(retired::rename::<T>(&mut given));
    mistakes.retired = retired::take::<T>(&mut given);
    derived::fill::<T>(&mut given, &mut mistakes);
    let settings = shape::parse::<T>(given, &mut mistakes);
    if let Some(settings) = &settings {
        settings.check(&mut mistakes);
    }
    Ok((settings, mistakes))
}

fn placeholders<T: Settings>() -> toml::Table {
    T::PLACEHOLDERS.parse().expect("the placeholders are TOML")
}
