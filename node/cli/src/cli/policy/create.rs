//! `roost policy create` and `roost policy update`

use anyhow::bail;
use clap::Args;
use roost_admin::PolicyRequest;
use roost_model::{Permissions, Role};

use super::{BOTH_KEYS, list, print, put};
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};

/// Create a policy; the hub generates its keys
#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    #[command(flatten)]
    policy: Rights,
}

/// Change what a policy allows; its keys stay
#[derive(Debug, Args)]
pub(super) struct UpdateArgs {
    #[command(flatten)]
    policy: Rights,
}

#[derive(Debug, Args)]
struct Rights {
    /// The policy: letters, digits, `-`, `.` and `_`
    name: String,

    /// Its permissions, comma-separated
    #[arg(long, value_name = "RIGHTS", required_unless_present_any = ["role", "customer"], value_delimiter = ',', value_parser = right)]
    rights: Vec<String>,

    /// Its roles, comma-separated or repeated: reader, consumer, twin-contributor, registry-contributor, contributor,
    /// tunnel-user, owner
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    role: Vec<Role>,

    /// Limit it to the devices with this value in the tag `customer`; may be repeated. An update without it keeps them
    #[arg(long, value_name = "NAME", requires = "role")]
    customer: Vec<String>,

    #[command(flatten)]
    target: TargetArgs,
}

impl CreateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        self.policy.execute(false).await
    }
}

impl UpdateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        self.policy.execute(true).await
    }
}

impl Rights {
    async fn execute(self, must_exist: bool) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let policies = list(&client).await?;
        let found = policies.iter().any(|policy| policy.key_name == self.name);
        match (found, must_exist) {
            (true, false) => bail!("there is a policy named {} already", self.name),
            (false, true) => bail!("there is no policy named {}", self.name),
            _ => {}
        }
        let roles = Vec::from_iter(self.role.iter().map(Role::to_string));
        let request = PolicyRequest {
            rights: Some(self.rights.join(", ")),
            roles: (!roles.is_empty()).then_some(roles),
            customers: (!self.customer.is_empty()).then_some(self.customer),
            ..PolicyRequest::default()
        };
        let keys = if must_exist { &[] } else { BOTH_KEYS };
        let policy = put(&client, &self.name, request).await?;
        print(&client, &policy, keys);
        policy.warnings.iter().for_each(|it| input::warn(it));
        Ok(())
    }
}

fn right(text: &str) -> Result<String, String> {
    match Permissions::parse(text) {
        Ok(permissions) if !permissions.is_empty() => Ok(text.to_owned()),
        _ => Err("one of RegistryRead, RegistryWrite, ServiceConnect, DeviceConnect".to_owned()),
    }
}
