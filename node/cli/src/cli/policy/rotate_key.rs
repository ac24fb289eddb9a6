//! `roost policy rotate-key`

use clap::Args;
use reqwest::Method;
use roost::output::one_line;
use roost_admin::PolicyDocument;

use super::print;
use crate::cli::confirm::Confirm;
use crate::service::{KeyKind, ServiceClient, TargetArgs};

/// Replace one key of a policy by a new one
///
/// Clients with the old key are refused. In a development cluster, rotate only the secondary key of iothubowner:
/// `roost` commands use the primary key that `roost dev` has saved.
#[derive(Debug, Args)]
pub(super) struct RotateKeyArgs {
    /// The policy
    name: String,

    /// The key to replace
    #[arg(value_enum)]
    key: KeyKind,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl RotateKeyArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let key = match self.key {
            KeyKind::Primary => "primary",
            KeyKind::Secondary => "secondary",
        };
        self.confirm.ask(&format!(
            "Replace the {key} key of the policy {} in {}?",
            one_line(&self.name),
            client.host()
        ))?;
        let path = ["admin", "policies", &self.name, "keys", key, "regenerate"];
        let response = client.send_bytes(Method::POST, &path, Vec::new()).await?;
        let policy: PolicyDocument = response.json().await?;
        print(&client, &policy, &[self.key]);
        Ok(())
    }
}
