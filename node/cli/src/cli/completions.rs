//! `roost completions`

use clap::Args;
use clap_complete::Shell;
use roost::output::out;

const EXAMPLES: &str = "\
Examples:
  roost completions bash > ~/.local/share/bash-completion/completions/roost
  roost completions zsh > ~/.zfunc/_roost
  roost completions fish > ~/.config/fish/completions/roost.fish";

/// Print a shell completion script
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CompletionsArgs {
    shell: Shell,
}

impl CompletionsArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let mut command = super::command_line();
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut command, "roost", &mut script);
        out!("{}", String::from_utf8_lossy(&script));
        Ok(())
    }
}
