//! `roost device connection-string`

use anyhow::{Context, anyhow};
use clap::Args;
use roost::output::outln;
use roost_model::{Action, HubName};

use crate::cli::identity::IdentityArgs;
use crate::service::{KeyKind, ServiceClient, TargetArgs};

/// Print the connection string that a device or module uses
#[derive(Debug, Args)]
pub(super) struct ConnectionStringArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// The key to use
    #[arg(long, value_enum, default_value_t = KeyKind::Primary)]
    key: KeyKind,

    /// The host to put in the connection string, for example another node's address
    #[arg(long, value_name = "HOST", value_parser = HubName::parse)]
    host: Option<HubName>,

    #[command(flatten)]
    target: TargetArgs,
}

impl ConnectionStringArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let identity = self.identity.identity();
        let device = client.identity(&identity).await?;
        let host = self.host.as_ref().unwrap_or(client.host());
        let connection_string = device
            .connection_string(host, &identity, self.key)
            .context("the hub's response contains an invalid key")?
            .ok_or_else(|| match device.authentication() {
                "sas" => anyhow!("reading keys needs {}; a key that can obtain a certificate needs RegistryWrite", Action::ReadKeys.requirement()),
                other => anyhow!("{identity} has no key: it uses {other}"),
            })?;
        outln!("{connection_string}");
        Ok(())
    }
}
