//! `roost device …`

mod connection_string;
mod create;
pub(super) mod credentials;
mod delete;
mod list;
mod login;
mod regenerate_key;
mod revoke_certificates;
pub(super) mod show;
mod status;
mod subscriptions;
mod update;

use clap::{Args, Subcommand};

const EXAMPLES: &str = "\
Examples:
  roost device create thermostat-1             prints the device's connection string
  roost device create d1 d2 d3 --disabled
  roost device create lamp-1 --profile tasmota for plain MQTT; prints its password
  roost device set-profile lamp-1 device
  roost device password lamp-1 --key secondary
  roost device subscriptions lamp-1
  roost device list
  roost device list --where \"tags.site = 'north'\"
  roost device show thermostat-1 --json
  roost device connection-string thermostat-1
  roost device regenerate-key thermostat-1 --key secondary
  roost device revoke-certificates thermostat-1
  roost device disable thermostat-1 --reason stolen
  roost device enable thermostat-1
  roost device update thermostat-1 --parent gateway-1
  roost device delete thermostat-1             closes its connection on any node";

/// Manage device identities
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DeviceArgs {
    #[command(subcommand)]
    command: DeviceCommand,
}

#[derive(Debug, Subcommand)]
enum DeviceCommand {
    Create(create::CreateArgs),
    Show(show::ShowArgs),
    List(list::ListArgs),
    Update(update::UpdateArgs),
    Delete(delete::DeleteArgs),
    /// Close and refuse the connections of devices; their twins, keys and retained messages stay
    Disable(status::StatusArgs),
    /// Let disabled devices connect again
    Enable(status::StatusArgs),
    ConnectionString(connection_string::ConnectionStringArgs),
    RegenerateKey(regenerate_key::RegenerateKeyArgs),
    RevokeCertificates(revoke_certificates::RevokeCertificatesArgs),
    SetProfile(login::SetProfileArgs),
    Password(login::PasswordArgs),
    Subscriptions(subscriptions::SubscriptionsArgs),
}

impl DeviceArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            DeviceCommand::Create(args) => args.execute().await,
            DeviceCommand::Show(args) => args.execute().await,
            DeviceCommand::List(args) => args.execute().await,
            DeviceCommand::Update(args) => args.execute().await,
            DeviceCommand::Delete(args) => args.execute().await,
            DeviceCommand::Disable(args) => args.execute("disabled").await,
            DeviceCommand::Enable(args) => args.execute("enabled").await,
            DeviceCommand::ConnectionString(args) => args.execute().await,
            DeviceCommand::RegenerateKey(args) => args.execute().await,
            DeviceCommand::RevokeCertificates(args) => args.execute().await,
            DeviceCommand::SetProfile(args) => args.execute().await,
            DeviceCommand::Password(args) => args.execute().await,
            DeviceCommand::Subscriptions(args) => args.execute().await,
        }
    }
}
