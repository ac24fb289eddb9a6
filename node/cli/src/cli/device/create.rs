//! `roost device create`

use anyhow::{Context as _, ensure};
use clap::Args;
use roost::output::{self, Paint, say};
use roost_model::{DeviceId, Identity, tidy_thumbprint};
use serde_json::{Value, json};

use super::login::LoginArgs;
use crate::cli::input::{self, device_id};
use crate::service::{DeviceDraft, KeyKind, ServiceClient, TargetArgs};

/// Create devices; the hub generates their keys unless they are given
#[derive(Debug, Args)]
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

    /// Their primary key, 16 to 64 bytes as base64, or a file with it; `-` is standard input. Other users of this
    /// machine can read command lines
    #[arg(long, value_name = "KEY", requires = "secondary_key")]
    primary_key: Option<String>,

    /// Their secondary key, or a file with it
    #[arg(long, value_name = "KEY", requires = "primary_key")]
    secondary_key: Option<String>,

    /// Authenticate them by a certificate with this SHA-1 or SHA-256 thumbprint, in hexadecimal
    #[arg(long, value_name = "HEX", conflicts_with = "primary_key", value_parser = tidy_thumbprint)]
    thumbprint: Option<String>,

    /// The thumbprint of a second accepted certificate
    #[arg(long, value_name = "HEX", requires = "thumbprint", value_parser = tidy_thumbprint)]
    secondary_thumbprint: Option<String>,

    /// Authenticate them by a certificate from one of the hub's CAs (`roost ca`)
    #[arg(long, conflicts_with_all = ["primary_key", "thumbprint"])]
    x509_ca: bool,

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
        let authentication = self.authentication()?;
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let paint = Paint::stdout();
        let parent_scope = match &self.parent {
            Some(parent) => Some(scope_of(&client, parent).await?),
            None => None,
        };
        let has_certificate = self.x509_ca || self.thumbprint.is_some();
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
                say!("{}", output::json(&device.document)?);
                continue;
            }
            say!("{} {}", paint.good("created"), paint.name(&id));
            let identity = Identity {
                device: id,
                module: None,
            };
            let own = device.connection_string(client.host(), &identity, KeyKind::Primary)?;
            if let Some(own) = own {
                say!("  {own}");
            }
        }
        Ok(())
    }

    /// Returns the `authentication` field, or `None` to let the hub generate keys.
    fn authentication(&self) -> anyhow::Result<Option<Value>> {
        Ok(match (&self.primary_key, &self.secondary_key) {
            (Some(primary), Some(secondary)) => {
                let primary = input::key("--primary-key", primary)?;
                let secondary = input::key("--secondary-key", secondary)?;
                Some(DeviceDraft::keys(&primary, &secondary))
            }
            _ if self.x509_ca => Some(json!({ "type": "certificateAuthority" })),
            _ => self.thumbprint.as_ref().map(|primary| {
                json!({
                    "type": "selfSigned",
                    "x509Thumbprint": {
                        "primaryThumbprint": primary,
                        "secondaryThumbprint": self.secondary_thumbprint,
                    },
                })
            }),
        })
    }
}

/// Returns the scope by which children name an IoT Edge device.
async fn scope_of(client: &ServiceClient, parent: &DeviceId) -> anyhow::Result<Value> {
    let found = client.identity(&Identity::device(parent.clone())).await;
    let mut document = found
        .with_context(|| format!("--parent {parent}"))?
        .document;
    ensure!(
        document["capabilities"]["iotEdge"] == true,
        "--parent {parent} is no IoT Edge device: create a gateway with --edge"
    );
    Ok(document["deviceScope"].take())
}
