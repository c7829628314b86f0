//! Loads the settings file of a service, and reports all its mistakes at once.

mod mistakes;
mod shape;

pub use mistakes::Mistakes;

use seam_transport::config::{ConfigError, position, read};
use serde::de::DeserializeOwned;
use std::path::Path;
use thiserror::Error;

/// Why a service cannot use its settings file.
#[derive(Debug, Error)]
pub enum SettingsError {
    #[error(transparent)]
    Unreadable(#[from] ConfigError),
    /// A service's settings have these mistakes. Each text has its place and its remedy.
    #[error(
        "correct these settings (docs/reference/settings.md explains each):\n{}",
        .0.join("\n")
    )]
    Mistakes(Vec<String>),
}

/// The settings file of a service. Each of its tables must deny unknown fields.
pub trait Settings: DeserializeOwned {
    /// A file with every required key, also those of optional tables. Its values stand in for
    /// missing and malformed ones, so that the check can go on.
    const PLACEHOLDERS: &'static str;

    /// Adds all that is wrong with the values. It may read files, but changes nothing, so it works
    /// beside a running service.
    fn check(&self, mistakes: &mut Mistakes);

    /// Adds the values that do not suit the defaults of other services. They never keep this one
    /// from starting, because it cannot know the others' settings.
    fn advise(&self, _mistakes: &mut Mistakes) {}
}

/// Reads and checks a service's settings. The error lists all mistakes, in the order of the file.
pub fn load_settings<T: Settings>(path: &Path) -> Result<T, SettingsError> {
    load_with(path, T::check)
}

/// Like [`load_settings`], for `--check-config`: also fails for what [`Settings::advise`] finds.
pub fn check_settings<T: Settings>(path: &Path) -> Result<(), SettingsError> {
    let checked = load_with::<T>(path, |settings, mistakes| {
        settings.check(mistakes);
        settings.advise(mistakes);
    });
    checked.map(drop)
}

fn load_with<T: Settings>(path: &Path, check: fn(&T, &mut Mistakes)) -> Result<T, SettingsError> {
    let mut mistakes = Mistakes::new(read(path)?);
    let settings = shape::parse::<T>(&mut mistakes);
    let settings = settings.inspect(|settings| check(settings, &mut mistakes));
    let lines = mistakes.into_lines(path);
    settings
        .filter(|_| lines.is_empty())
        .ok_or(SettingsError::Mistakes(lines))
}
