//! The flags that give a service its settings, and its wait for a certificate that comes late.

use super::{Mistakes, Override, Settings, SettingsError, examine};
use std::path::PathBuf;
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The flags that all services share.
#[derive(Clone, Debug, clap::Args)]
pub struct SettingsArgs {
    /// The settings file (TOML). docs/reference/settings.md explains each key.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Use this value in place of the file's, as in limits.memory_bytes=1GiB. You can repeat the
    /// flag; the last value for a key counts.
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<Override>,
    /// List all mistakes in the settings, and exit with 1 if there are any. Changes nothing.
    #[arg(long)]
    pub check_config: bool,
}

impl SettingsArgs {
    /// Reads and checks the settings. The error lists all mistakes, in the order of the file.
    pub fn load<T: Settings>(&self) -> Result<T, SettingsError> {
        let (settings, mistakes) = self.examine::<T>()?;
        mistakes.verdict(settings, &self.config)
    }

    /// Carries out `--check-config`: prints that there are no mistakes, or fails. Unlike a start,
    /// it also fails for what [`Settings::advise`] finds.
    pub fn check<T: Settings>(&self) -> Result<(), SettingsError> {
        let (settings, mut mistakes) = self.examine::<T>()?;
        if let Some(settings) = &settings {
            settings.advise(&mut mistakes);
        }
        mistakes.verdict(settings, &self.config)?;
        println!("{} has no mistakes", self.config.display());
        Ok(())
    }

    /// Like [`SettingsArgs::load`]. But if a file of `[tls]` is missing and nothing else is wrong,
    /// it blocks until the files are usable. SIGTERM or SIGINT ends the process meanwhile.
    pub fn load_or_wait<T: Settings>(&self) -> anyhow::Result<T> {
        let mut logged: Option<String> = None;
        loop {
            let (settings, mistakes) = self.examine::<T>()?;
            // The files arrive one by one, so a wait also outlasts files that are half written.
            let may_wait = mistakes.lacks_tls_file || logged.is_some();
            let Some(why) = mistakes.only_about_tls_files().filter(|_| may_wait) else {
                return Ok(mistakes.verdict(settings, &self.config)?);
            };
            if logged.is_none() {
                crate::start::exit_on_signal_until_started()?;
            }
            if logged.as_ref() != Some(&why) {
                seamlog_transport::telemetry::log_early(|| {
                    tracing::warn!(%why, "this process is waiting for the certificate");
                })?;
                logged = Some(why);
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    fn examine<T: Settings>(&self) -> Result<(Option<T>, Mistakes), SettingsError> {
        examine(&self.config, &self.set)
    }
}
