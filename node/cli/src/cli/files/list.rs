//! `roost files list`

use clap::Args;
use indicatif::HumanBytes;
use roost::output::{json, one_line, outln};

use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// List files by name, with the time of their upload and their size
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Only names that begin with this prefix, such as `camera-1/`
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,

    /// Print the files as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut page = client.list_files(&self.prefix, None).await?;
        if page.value.is_empty() && !self.json {
            eprintln!("there are no such files");
        } else if !self.json && style::is_terminal() {
            outln!("{:<20}  {:>11}  name", "modified", "size");
        }
        loop {
            if self.json {
                for file in page.items() {
                    outln!("{}", json(file)?);
                }
            } else {
                for file in &page.value {
                    let size = HumanBytes(file.size_in_bytes).to_string();
                    outln!(
                        "{}  {size:>11}  {}",
                        style::time(&file.last_modified),
                        one_line(&file.name)
                    );
                }
            }
            let Some(after) = &page.next else {
                return Ok(());
            };
            page = client.list_files(&self.prefix, Some(after)).await?;
        }
    }
}
