//! `roost whoami`

use clap::Args;
use roost::output::{one_line, outln, pretty_json};
use roost_admin::WhoAmI;

use super::input;
use crate::service::{Received, ServiceClient, ServiceError, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost whoami
  roost whoami --json                               also lists the allowed actions
  roost whoami --hub hub.example.com --token @token.jwt";

/// Show the user or policy that commands act as, and its roles
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct WhoamiArgs {
    /// Print it as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl WhoamiArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let caller = fetch(&ServiceClient::new(&self.target.resolve()?)?).await?;
        if self.json {
            outln!("{}", pretty_json(&caller)?);
        } else {
            print(&caller);
        }
        Ok(())
    }
}

pub(super) async fn fetch(client: &ServiceClient) -> Result<Received<WhoAmI>, ServiceError> {
    client.get(&["admin", "whoami"], &[]).await?.json().await
}

pub(super) fn print(caller: &WhoAmI) {
    print_field("hub", &caller.hub);
    print_field("policy", caller.policy.as_deref().unwrap_or_default());
    print_field("name", caller.name.as_deref().unwrap_or_default());
    print_field("issuer", caller.issuer.as_deref().unwrap_or_default());
    print_field("subject", caller.subject.as_deref().unwrap_or_default());
    print_field("groups", &caller.groups.join(", "));
    print_field("rights", &caller.rights);
    print_field("roles", &caller.roles.join(", "));
    if caller.subject.is_some() && caller.roles.is_empty() {
        input::warn("you have no role; the hub's owner gives one with `roost role grant`");
    }
}

/// Prints a value after its label, unless it is empty.
pub(super) fn print_field(label: &str, value: &str) {
    if !value.is_empty() {
        outln!("{label:<10}{}", one_line(value));
    }
}
