//! `roost manual`

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use roost::output::outln;

const EXAMPLES: &str = "\
Examples:
  roost manual ~/.local/share/man/man1 && man roost-device-create";

/// Write the manual pages of all commands
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ManualArgs {
    /// The output folder, which is created if needed
    folder: PathBuf,
}

impl ManualArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let error_context = || format!("cannot write into {}", self.folder.display());
        std::fs::create_dir_all(&self.folder).with_context(error_context)?;
        clap_mangen::generate_to(super::command_line(), &self.folder)
            .with_context(error_context)?;
        outln!("manual pages are in {}", self.folder.display());
        Ok(())
    }
}
