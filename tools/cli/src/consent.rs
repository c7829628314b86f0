//! Asks before a command destroys something. Without a terminal, it requires `--yes`.

use crate::advice;
use anyhow::{Result, ensure};
use clap::Args;
use std::io::{IsTerminal, stderr, stdin};

#[derive(Clone, Copy, Debug, Args)]
pub struct Consent {
    /// Do not ask before something is destroyed. Required for that without a terminal.
    #[arg(long, short)]
    yes: bool,
}

impl Consent {
    /// Fails unless the user agrees to `deed`, such as `delete the topic events`.
    pub fn ask(self, deed: &str) -> Result<()> {
        if self.yes {
            return Ok(());
        }
        let mut answer = String::new();
        if stdin().is_terminal() && stderr().is_terminal() {
            seam_ops::activity::clear();
            eprint!("This will {deed}. Type yes: ");
            stdin().read_line(&mut answer)?;
            seam_ops::activity::set("waiting for metad's leader");
        }
        ensure!(
            matches!(answer.trim(), "yes" | "y"),
            "nothing was changed; to {deed}, run `{}`",
            advice::rerun_with("--yes")
        );
        Ok(())
    }
}
