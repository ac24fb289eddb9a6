//! The options that set the credentials of devices and modules.

use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use roost_admin::ConnectionInfo;
use roost_model::tidy_thumbprint;
use serde_json::{Value, json};

use crate::cli::input;
use crate::service::{DeviceDraft, ServiceClient};

#[derive(Debug, Args)]
pub(in crate::cli) struct CredentialArgs {
    /// The primary key, 16 to 64 bytes as base64, or a file with it; `-` is standard input. Prefer a file: other users
    /// of this machine can read command lines
    #[arg(long, value_name = "KEY", requires = "secondary_key")]
    primary_key: Option<String>,

    /// The secondary key, or a file with it
    #[arg(long, value_name = "KEY", requires = "primary_key")]
    secondary_key: Option<String>,

    /// Authenticate with a certificate that has this SHA-1 or SHA-256 thumbprint, in hexadecimal
    #[arg(long, value_name = "HEX", conflicts_with = "primary_key", value_parser = tidy_thumbprint)]
    thumbprint: Option<String>,

    /// The thumbprint of a second accepted certificate
    #[arg(long, value_name = "HEX", value_parser = tidy_thumbprint)]
    secondary_thumbprint: Option<String>,

    /// Authenticate with a certificate from one of the hub's CAs (`roost ca`)
    #[arg(long, conflicts_with_all = ["primary_key", "thumbprint"])]
    x509_ca: bool,
}

#[derive(Debug, Args)]
#[command(mut_arg("secondary_thumbprint", |arg| arg.conflicts_with_all(["primary_key", "secondary_key", "x509_ca"])))]
#[command(mut_arg("secondary_key", |arg| arg.conflicts_with_all(["thumbprint", "x509_ca"])))]
pub(in crate::cli) struct CredentialChangeArgs {
    #[command(flatten)]
    given: CredentialArgs,

    /// Stop accepting the second certificate
    #[arg(long, conflicts_with_all = ["primary_key", "secondary_key", "secondary_thumbprint", "x509_ca"])]
    no_secondary_thumbprint: bool,

    /// Authenticate with two new random keys; a device's modules get new keys too
    #[arg(long, conflicts_with_all = ["primary_key", "secondary_key", "thumbprint", "secondary_thumbprint", "no_secondary_thumbprint", "x509_ca"])]
    generate_keys: bool,
}

/// A change to the credentials of existing identities.
pub(in crate::cli) enum CredentialChange {
    Keep,
    GenerateKeys,
    /// Replaces the whole `authentication` field.
    Replace(Value),
    /// `None` keeps a thumbprint, and null removes it.
    Thumbprints {
        primary: Option<Value>,
        secondary: Option<Value>,
    },
}

impl CredentialArgs {
    /// Warns if the credential needs a CA, and the hub trusts none. Prints nothing if the hub cannot be asked.
    pub(in crate::cli) async fn warn_without_ca(&self, client: &ServiceClient) {
        if !self.x509_ca {
            return;
        }
        let Ok(response) = client.get(&["admin", "connection-info"], &[]).await else {
            return;
        };
        let Ok(info) = response.json::<ConnectionInfo>().await else {
            return;
        };
        let problem = match (info.device_cas, info.verified_device_cas) {
            (0, _) => "the hub has no CA: register one with `roost ca add`",
            (_, 0) => "no CA of the hub is verified: run `roost ca verify`",
            _ => return,
        };
        input::warn(&format!("certificates are refused while {problem}"));
    }

    /// Returns the `authentication` field, or `None` to let the hub generate keys.
    pub(in crate::cli) fn authentication(&self) -> anyhow::Result<Option<Value>> {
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

impl CredentialChangeArgs {
    /// See [`CredentialArgs::warn_without_ca`].
    pub(in crate::cli) async fn warn_without_ca(&self, client: &ServiceClient) {
        self.given.warn_without_ca(client).await;
    }

    /// Returns the requested change, reading any keys that are given as files.
    pub(in crate::cli) fn read(&self) -> anyhow::Result<CredentialChange> {
        if self.generate_keys {
            return Ok(CredentialChange::GenerateKeys);
        }
        let primary = self.given.thumbprint.as_deref().map(Value::from);
        let secondary = self.given.secondary_thumbprint.as_deref().map(Value::from);
        let secondary = secondary.or(self.no_secondary_thumbprint.then_some(Value::Null));
        if primary.is_some() || secondary.is_some() {
            return Ok(CredentialChange::Thumbprints { primary, secondary });
        }
        Ok(self
            .given
            .authentication()?
            .map_or(CredentialChange::Keep, CredentialChange::Replace))
    }
}

/// Returns whether the `authentication` field `new` accepts none of the credentials in `old`. Null keeps them all.
pub(super) fn replaces_all(new: &Value, old: &Value) -> bool {
    let credentials = |authentication: &Value| {
        let pairs = ["symmetricKey", "x509Thumbprint"].map(|pair| authentication[pair].as_object());
        let texts = pairs.into_iter().flatten().flat_map(|pair| pair.values());
        let kind = authentication["type"]
            .as_str()
            .filter(|kind| *kind == "certificateAuthority");
        Vec::from_iter(
            texts
                .filter_map(Value::as_str)
                .chain(kind)
                .map(str::to_ascii_uppercase),
        )
    };
    let kept = credentials(new);
    !new.is_null() && !credentials(old).iter().any(|old| kept.contains(old))
}

impl CredentialChange {
    pub(in crate::cli) fn is_empty(&self) -> bool {
        matches!(self, Self::Keep)
    }

    /// Changes the `authentication` field of an identity's document.
    pub(in crate::cli) fn apply(&self, document: &mut Value) -> anyhow::Result<()> {
        let before = document["authentication"].take();
        document["authentication"] = match self {
            // The hub then keeps the credentials, which the caller may not be able to read.
            Self::Keep => Value::Null,
            Self::Replace(authentication) => authentication.clone(),
            Self::GenerateKeys => {
                let key = || STANDARD.encode(rand::random::<[u8; 32]>());
                json!({"type": "sas", "symmetricKey": {"primaryKey": key(), "secondaryKey": key()}})
            }
            Self::Thumbprints { primary, secondary } => {
                let old = &before["x509Thumbprint"];
                let primary = primary.as_ref().unwrap_or(&old["primaryThumbprint"]);
                let secondary = secondary.as_ref().unwrap_or(&old["secondaryThumbprint"]);
                ensure!(
                    primary.is_string(),
                    "it has no primary thumbprint: give --thumbprint too"
                );
                json!({
                    "type": "selfSigned",
                    "x509Thumbprint": {"primaryThumbprint": primary, "secondaryThumbprint": secondary},
                })
            }
        };
        Ok(())
    }
}
