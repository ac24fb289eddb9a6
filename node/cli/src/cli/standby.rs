//! `roost standby …`

mod confirm;
mod create;
mod demote;
mod peer;
mod promote;
mod remove;
mod set;
mod status;

use clap::{Args, Subcommand};

const EXAMPLES: &str = "\
Examples, with the cluster key of the standby's cluster:
  roost standby create --from owner.key --from-via 10.0.0.1,10.0.0.2,10.0.0.3
  roost standby status hub.example.com             would a failover work now?
  roost standby promote hub.example.com            planned: loses nothing, swaps the roles
  roost standby promote hub.example.com --force    the primary is lost; asks first
  roost standby set hub.example.com --peer-via 10.0.0.4,10.0.0.5 --peer-ca ca.pem

At the primary:
  roost standby remove hub.example.com             stop keeping the log for the standby
  roost standby demote --via 10.0.0.1              stop serving, as the hub's owner
  roost standby confirm --via 10.0.0.1             serve after a start without the standby

A standby is a copy of a hub in a second cluster. It replays the primary's log and serves no client
until it is promoted. Both sites have the same name, so after a failover you point that name at the
new primary. See docs/operations/standby.md.";

/// Keep a copy of a hub in a second cluster, and fail over to it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct StandbyArgs {
    #[command(subcommand)]
    command: StandbyCommand,
}

#[derive(Debug, Subcommand)]
enum StandbyCommand {
    Create(create::Args),
    Status(status::StatusArgs),
    Promote(promote::PromoteArgs),
    Set(set::SetArgs),
    Remove(remove::RemoveArgs),
    Demote(demote::DemoteArgs),
    Confirm(confirm::ConfirmArgs),
}

impl StandbyArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            StandbyCommand::Create(args) => args.execute().await,
            StandbyCommand::Status(args) => args.execute().await,
            StandbyCommand::Promote(args) => args.execute().await,
            StandbyCommand::Set(args) => args.execute().await,
            StandbyCommand::Remove(args) => args.execute().await,
            StandbyCommand::Demote(args) => args.execute().await,
            StandbyCommand::Confirm(args) => args.execute().await,
        }
    }
}
