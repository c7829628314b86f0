//! `seam completion`: prints a shell's completion script.

use crate::output::Out;
use anyhow::Result;
use clap::{Args, Command};
use clap_complete::{Shell, generate};

/// Print completions for a shell.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam completion bash > ~/.local/share/bash-completion/completions/seam
  seam completion zsh > \"${fpath[1]}/_seam\"
  seam completion fish > ~/.config/fish/completions/seam.fish")]
pub struct ShellCompletion {
    shell: Shell,
}

impl ShellCompletion {
    /// Prints the script that completes the command line `seam`.
    pub fn run(self, mut seam: Command, out: &mut Out) -> Result<()> {
        let mut script = Vec::new();
        generate(self.shell, &mut seam, "seam", &mut script);
        out.bytes_line(script.trim_ascii_end())
    }
}
