//! `roost files …`

mod delete;
mod get;
mod list;
mod put;
mod status;
mod watch;

use clap::{Args, Subcommand};

const EXAMPLES: &str = "\
Examples:
  roost files watch                                 print uploads as devices finish them
  roost files list camera-1/                        a device's files begin with its id
  roost files get camera-1/logs/boot.txt            saves boot.txt
  roost files get camera-1/logs/boot.txt -          prints it
  roost files put fw.bin --as firmware/2.1
  roost files delete camera-1/logs/boot.txt
  roost files status                                totals, and the health of the replicas";

/// List, fetch and delete the files that devices have uploaded, and store files for them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct FilesArgs {
    #[command(subcommand)]
    command: FilesCommand,
}

#[derive(Debug, Subcommand)]
enum FilesCommand {
    List(list::ListArgs),
    Get(get::GetArgs),
    Put(put::PutArgs),
    Delete(delete::DeleteArgs),
    Watch(watch::WatchArgs),
    Status(status::StatusArgs),
}

impl FilesArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            FilesCommand::List(args) => args.execute().await,
            FilesCommand::Get(args) => args.execute().await,
            FilesCommand::Put(args) => args.execute().await,
            FilesCommand::Delete(args) => args.execute().await,
            FilesCommand::Watch(args) => args.execute().await,
            FilesCommand::Status(args) => args.execute().await,
        }
    }
}
