//! `roost device update`

use anyhow::{Context as _, ensure};
use clap::Args;
use roost::output::{self, Paint, outln};
use roost_model::{DeviceId, Identity};
use serde_json::{Value, json};

use super::create::scope_of;
use super::credentials::{CredentialChange, CredentialChangeArgs, replaces_all};
use super::login::remove_passwords;
use super::regenerate_key::regenerate_module_keys;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};

/// Change the status, credentials or parent of devices; all other fields stay
///
/// If none of a device's old credentials remains valid, its modules get new keys too. --generate-keys also removes
/// its MQTT passwords.
#[derive(Debug, Args)]
pub(super) struct UpdateArgs {
    /// The devices
    #[arg(value_name = "DEVICE", required = true, value_parser = device_id)]
    devices: Vec<DeviceId>,

    /// Whether they may connect
    #[arg(long, value_parser = ["enabled", "disabled"])]
    status: Option<String>,

    /// The reason for their status; up to 128 characters, or empty to remove it
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    #[command(flatten)]
    credentials: CredentialChangeArgs,

    /// Make them IoT Edge devices
    #[arg(long)]
    edge: bool,

    /// Make them ordinary devices
    #[arg(long, conflicts_with = "edge")]
    no_edge: bool,

    /// The IoT Edge device that is their gateway
    #[arg(long, value_name = "DEVICE", value_parser = device_id)]
    parent: Option<DeviceId>,

    /// Remove them from their gateway
    #[arg(long, conflicts_with = "parent")]
    no_parent: bool,

    /// Print the identities as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl UpdateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let credentials = self.credentials.read()?;
        ensure!(
            self.status.is_some()
                || self.reason.is_some()
                || self.changes_scopes()
                || !credentials.is_empty(),
            "nothing to change: `roost device update --help` lists the options"
        );
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.credentials.warn_without_ca(&client).await;
        let parent_scope = match &self.parent {
            Some(parent) => Some(scope_of(&client, parent).await?),
            None => None,
        };
        let paint = Paint::stdout();
        for id in &self.devices {
            let error_context = || format!("cannot update {id}");
            let identity = Identity::device(id.clone());
            let mut device = client
                .identity(&identity)
                .await
                .with_context(error_context)?;
            let before = device.document["authentication"].clone();
            self.apply(&mut device.document, parent_scope.as_ref());
            credentials
                .apply(&mut device.document)
                .with_context(error_context)?;
            let updated = client
                .update_identity(&identity, &device)
                .await
                .with_context(error_context)?;
            if self.json {
                outln!("{}", output::json(&updated.document)?);
            } else {
                outln!("{} {}", paint.good("updated"), paint.name(id));
            }
            if replaces_all(&device.document["authentication"], &before) {
                regenerate_module_keys(&client, id).await?;
            }
            if matches!(credentials, CredentialChange::GenerateKeys) {
                remove_passwords(&client, id).await?;
            }
        }
        Ok(())
    }

    fn changes_scopes(&self) -> bool {
        self.edge || self.no_edge || self.parent.is_some() || self.no_parent
    }

    fn apply(&self, document: &mut Value, parent_scope: Option<&Value>) {
        for (field, value) in [("status", &self.status), ("statusReason", &self.reason)] {
            if let Some(value) = value {
                document[field] = json!(value);
            }
        }
        if !self.changes_scopes() {
            return;
        }
        if self.edge || self.no_edge {
            document["capabilities"]["iotEdge"] = json!(self.edge);
        }
        if parent_scope.is_some() || self.no_parent {
            document["parentScopes"] = json!(parent_scope.as_slice());
        }
        // The hub assigns an Edge device's scope. Any other device has its parent's.
        document["deviceScope"] = if document["capabilities"]["iotEdge"] == true {
            Value::Null
        } else {
            document["parentScopes"][0].clone()
        };
    }
}
