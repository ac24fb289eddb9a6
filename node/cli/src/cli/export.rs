//! `roost export`

use std::path::{Path, PathBuf};

use clap::Args;
use roost::files::{self, Target};
use roost::output::{Paint, one_line, outln};

use crate::service::{ServiceClient, TargetArgs};
use crate::style;
use crate::transfer;

const EXAMPLES: &str = "\
Examples:
  roost export devices.txt
  roost export devices.txt --exclude-keys
  roost export - | gzip > devices.txt.gz

The file has one JSON document per line, in Azure IoT Hub's export format. It contains the keys of
all devices unless they are excluded, so it is readable by its owner only.";

/// Write all devices and modules to a file
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ExportArgs {
    /// The output file, which may be an earlier export; `-` is standard output
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Leave out keys and thumbprints
    #[arg(long)]
    exclude_keys: bool,

    /// Replace FILE even if it is not an export
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ExportArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        if !self.force {
            files::check_replaceable(&self.file, "an export", is_export)?;
        }
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let exported = transfer::export(&client, &self.file, self.exclude_keys).await?;
        let lines = style::count(exported.lines, "device", "devices and modules");
        let file = &self.file;
        let summary = format!("{lines} to {}", files::shown(file, "output"));
        match files::target(file) {
            // The devices may be on standard output.
            Ok(Target::Stream) => eprintln!("{} {summary}", Paint::stderr().good("exported")),
            _ => outln!("{} {summary}", Paint::stdout().good("exported")),
        }
        if let Some(omitted) = exported.left_out {
            let omitted = one_line(&omitted);
            eprintln!("without {omitted}: the connection string's policy lacks ServiceConnect");
        }
        Ok(())
    }
}

fn is_export(path: &Path) -> bool {
    files::starts_with_object(path, &["eTag"])
}
