//! `roost device regenerate-key`

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use roost::output::{Paint, one_line, outln, pretty_json};
use roost_model::{DeviceId, Identity, SymmetricKey};
use serde_json::{Value, json};

use super::credentials::CredentialChange;
use super::login::remove_passwords;
use crate::cli::confirm::Confirm;
use crate::cli::identity::IdentityArgs;
use crate::service::{ServiceClient, TargetArgs};

/// Replace a device's keys, or swap the two; connections that use a replaced key are closed
#[derive(Debug, Args)]
pub(super) struct RegenerateKeyArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// The key to replace
    #[arg(long, value_enum)]
    key: KeySelection,

    /// Print the new keys as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum KeySelection {
    Primary,
    Secondary,
    /// Both keys, and those of a device's modules; also removes its MQTT passwords
    Both,
    /// Exchange the primary and secondary keys
    Swap,
}

impl RegenerateKeyArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let identity = self.identity.identity();
        if let Some(keys) = self.key.replaced() {
            self.confirm.ask(&format!(
                "Replace {keys} of {identity} in {}?",
                client.host()
            ))?;
        }
        let keys = client.regenerate_keys(&identity, self.key.policy()).await?;
        if matches!(self.key, KeySelection::Both) && !identity.is_module() {
            regenerate_module_keys(&client, &identity.device).await?;
            remove_passwords(&client, &identity.device).await?;
        }
        if self.json {
            outln!("{}", pretty_json(&keys)?);
            return Ok(());
        }
        let paint = Paint::stdout();
        outln!("{} {}", paint.good("regenerated"), paint.name(&identity));
        let both = [("primary", "primaryKey"), ("secondary", "secondaryKey")];
        let new_keys = match self.key {
            KeySelection::Primary => &both[..1],
            KeySelection::Secondary => &both[1..],
            KeySelection::Both => &both,
            KeySelection::Swap => &[],
        };
        for &(label, field) in new_keys {
            let Some(key) = keys.get(field).and_then(Value::as_str) else {
                bail!("the hub's response lacks {field}");
            };
            let key =
                SymmetricKey::from_base64(key).context("the hub's response contains no key")?;
            let connection_string = roost_model::ConnectionString::identity(
                client.host().clone(),
                identity.clone(),
                key,
            );
            outln!("  {label:<12}{connection_string}");
        }
        Ok(())
    }
}

/// Gives new keys to each module that has keys or thumbprints, because whoever had the device's key could read or choose
/// them.
pub(super) async fn regenerate_module_keys(
    client: &ServiceClient,
    device: &DeviceId,
) -> anyhow::Result<()> {
    let replace = async {
        for mut module in client.modules(device).await? {
            if matches!(module.authentication(), "sas" | "selfSigned") {
                let identity = Identity::module(device.clone(), module.text("moduleId").parse()?);
                CredentialChange::GenerateKeys.apply(&mut module.document)?;
                client.update_identity(&identity, &module).await?;
                eprintln!(
                    "replaced the keys of the module {}",
                    one_line(&identity.to_string())
                );
            }
        }
        anyhow::Ok(())
    };
    replace.await.with_context(|| {
        format!("the old keys of {device}'s modules may still work; `roost module update --generate-keys` replaces them")
    })
}

impl KeySelection {
    /// Names the keys that stop working.
    fn replaced(self) -> Option<&'static str> {
        match self {
            Self::Primary => Some("the primary key"),
            Self::Secondary => Some("the secondary key"),
            Self::Both => Some("both keys"),
            Self::Swap => None,
        }
    }

    /// Returns the value of the `policyKey` field.
    fn policy(self) -> Value {
        json!(match self {
            Self::Primary => "primaryKey",
            Self::Secondary => "secondaryKey",
            Self::Both => "both",
            Self::Swap => "swap",
        })
    }
}
