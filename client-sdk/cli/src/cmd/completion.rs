//! `seam completion`: prints a shell's completion script.

use crate::args::Cli;
use crate::output::Out;
use anyhow::Result;
use clap::{Args, CommandFactory};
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
    pub fn run(self, out: &mut Out) -> Result<()> {
        let mut script = Vec::new();
        generate(self.shell, &mut Cli::command(), "seam", &mut script);
        out.bytes_line(script.trim_ascii_end())
    }
}
