//! `roost files delete`

use anyhow::Context as _;
use clap::Args;
use roost::output::{Paint, outln};
use roost_model::file::FileName;

use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

/// Delete files from the hub; their copies in an object store stay there
#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The files' names, as `roost files list` prints them
    #[arg(value_name = "NAME", required = true)]
    names: Vec<FileName>,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl DeleteArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.confirm.ask_to_delete(&client, "file", &self.names)?;
        let paint = Paint::stdout();
        for name in &self.names {
            let deleted = client.delete(&["admin", "files", name.as_str()]).await;
            deleted.with_context(|| format!("cannot delete {name}"))?;
            outln!("{} {}", paint.good("deleted"), paint.name(name));
        }
        Ok(())
    }
}
