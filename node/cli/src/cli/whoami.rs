//! `roost whoami`

use clap::Args;
use roost::output::{one_line, outln, pretty_json};
use roost_admin::WhoAmI;

use super::input;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

const LABEL_WIDTH: usize = 10;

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
        let caller = ServiceClient::new(&self.target.resolve()?)?
            .whoami()
            .await?;
        if self.json {
            outln!("{}", pretty_json(&caller)?);
        } else {
            print(&caller);
        }
        Ok(())
    }
}

pub(super) fn print(caller: &WhoAmI) {
    let permissions = style::label("permissions", "rights");
    let width = if caller.rights.is_empty() {
        LABEL_WIDTH
    } else {
        LABEL_WIDTH.max(permissions.len() + 2)
    };
    for (label, value) in [
        ("hub", caller.hub.as_str()),
        ("policy", caller.policy.as_deref().unwrap_or_default()),
        ("name", caller.name.as_deref().unwrap_or_default()),
        ("issuer", caller.issuer.as_deref().unwrap_or_default()),
        ("subject", caller.subject.as_deref().unwrap_or_default()),
        ("groups", caller.groups.join(", ").as_str()),
        (permissions, caller.rights.as_str()),
        ("roles", caller.roles.join(", ").as_str()),
        (
            "customers",
            Vec::from_iter(caller.customers.keys().cloned())
                .join(", ")
                .as_str(),
        ),
    ] {
        print_field(&format!("{label:<width$}"), value);
    }
    if caller.subject.is_some() && caller.roles.is_empty() && caller.customers.is_empty() {
        input::warn("you have no role; the hub's owner gives one with `roost role grant`");
    }
}

/// Prints a value after its label, unless it is empty.
pub(super) fn print_field(label: &str, value: &str) {
    if !value.is_empty() {
        outln!("{label:<LABEL_WIDTH$}{}", one_line(value));
    }
}
