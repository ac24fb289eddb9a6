//! `roost device create`

use anyhow::{Context as _, ensure};
use clap::Args;
use roost::output::{self, Paint, outln};
use roost_model::{DeviceId, Identity};
use serde_json::{Value, json};

use super::credentials::CredentialArgs;
use super::login::LoginArgs;
use crate::cli::input::device_id;
use crate::service::{DeviceDraft, KeyKind, ServiceClient, TargetArgs};

/// Create devices; the hub generates their keys unless they are given
#[derive(Debug, Args)]
#[command(mut_arg("secondary_thumbprint", |arg| arg.requires("thumbprint")))]
pub(super) struct CreateArgs {
    /// The new devices
    #[arg(value_name = "DEVICE", required = true, value_parser = device_id)]
    devices: Vec<DeviceId>,

    /// Create them disabled: they cannot connect
    #[arg(long)]
    disabled: bool,

    /// The reason for their status; up to 128 characters
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    #[command(flatten)]
    credentials: CredentialArgs,

    /// Create IoT Edge devices
    #[arg(long)]
    edge: bool,

    /// The IoT Edge device that is their gateway
    #[arg(long, value_name = "DEVICE", value_parser = device_id)]
    parent: Option<DeviceId>,

    #[command(flatten)]
    login: LoginArgs,

    /// Print the identities as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl CreateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let authentication = self.credentials.authentication()?;
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.credentials.warn_without_ca(&client).await;
        let paint = Paint::stdout();
        let parent_scope = match &self.parent {
            Some(parent) => Some(scope_of(&client, parent).await?),
            None => None,
        };
        let has_certificate = authentication
            .as_ref()
            .is_some_and(|given| given["type"] != "sas");
        let login = self
            .login
            .prepare(&client, &self.devices, has_certificate)
            .await?;
        for id in self.devices {
            let draft = DeviceDraft {
                device_id: id.to_string(),
                status: if self.disabled { "disabled" } else { "enabled" },
                status_reason: self.reason.clone(),
                authentication: authentication.clone(),
                capabilities: self.edge.then(|| json!({"iotEdge": true})),
                device_scope: parent_scope.clone().filter(|_| !self.edge),
                parent_scopes: Vec::from_iter(parent_scope.clone()),
            };
            let device = client.create_device(&draft).await?;
            if let Some(login) = &login {
                login
                    .finish(&client, &id, device.document, self.json)
                    .await?;
                continue;
            }
            if self.json {
                outln!("{}", output::json(&device.document)?);
                continue;
            }
            outln!("{} {}", paint.good("created"), paint.name(&id));
            let identity = Identity {
                device: id,
                module: None,
            };
            let connection_string =
                device.connection_string(client.host(), &identity, KeyKind::Primary)?;
            if let Some(connection_string) = connection_string {
                outln!("  {connection_string}");
            }
        }
        Ok(())
    }
}

/// Returns an IoT Edge device's `deviceScope`, which its children use to refer to it.
pub(super) async fn scope_of(client: &ServiceClient, parent: &DeviceId) -> anyhow::Result<Value> {
    let found = client.identity(&Identity::device(parent.clone())).await;
    let mut document = found
        .with_context(|| format!("--parent {parent}"))?
        .document;
    ensure!(
        document["capabilities"]["iotEdge"] == true,
        "--parent {parent} is not an IoT Edge device: create a gateway with --edge"
    );
    Ok(document["deviceScope"].take())
}
