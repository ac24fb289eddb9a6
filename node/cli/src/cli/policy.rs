//! `roost policy …`

mod create;
mod recover;
mod rotate_key;
mod show;

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::{PolicyDocument, PolicyRequest};

use super::confirm::Confirm;
use crate::service::{KeyKind, Received, ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost policy list
  roost policy create dashboards --rights ServiceConnect
  roost policy create grafana --role reader        read-only, without devices' keys
  roost policy create acme-portal --role reader --customer acme
  roost policy show dashboards --keys              its connection strings
  roost policy rotate-key dashboards secondary     then move its users, then rotate primary
  roost policy update dashboards --rights ServiceConnect,RegistryRead
  roost policy delete dashboards
  roost policy recover --config node.toml          as root on a node, when the key is lost
  roost policy recover --config node.toml --cluster

Permissions: RegistryRead, RegistryWrite (includes RegistryRead), ServiceConnect, DeviceConnect.
Roles: reader, consumer, twin-contributor, registry-contributor, contributor, tunnel-user, owner.
Permissions and roles add up. An update replaces both.
A change is applied on all nodes when the command exits. It closes device connections that were
opened with a replaced or deleted key.";

const BOTH_KEYS: &[KeyKind] = &[KeyKind::Primary, KeyKind::Secondary];

/// Manage shared access policies and their keys
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct PolicyArgs {
    #[command(subcommand)]
    command: PolicyCommand,
}

#[derive(Debug, Subcommand)]
enum PolicyCommand {
    List(ListArgs),
    Show(show::ShowArgs),
    Create(create::CreateArgs),
    Update(create::UpdateArgs),
    Delete(DeleteArgs),
    RotateKey(rotate_key::RotateKeyArgs),
    Recover(recover::RecoverArgs),
}

/// List the policies
#[derive(Debug, Args)]
struct ListArgs {
    /// Print them as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

/// Delete a policy
#[derive(Debug, Args)]
struct DeleteArgs {
    /// The policy
    name: String,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl PolicyArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            PolicyCommand::List(args) => args.execute().await,
            PolicyCommand::Show(args) => args.execute().await,
            PolicyCommand::Create(args) => args.execute().await,
            PolicyCommand::Update(args) => args.execute().await,
            PolicyCommand::Delete(args) => args.execute().await,
            PolicyCommand::Recover(args) => args.execute(),
            PolicyCommand::RotateKey(args) => args.execute().await,
        }
    }
}

impl ListArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let policies = list(&client).await?;
        if self.json {
            outln!("{}", pretty_json(&policies)?);
            return Ok(());
        }
        let mut table = Table::new(["policy", style::label("permissions", "rights")]);
        for policy in policies.iter() {
            table.row([policy.key_name.clone(), permissions(policy)]);
        }
        out!("{table}");
        Ok(())
    }
}

impl DeleteArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.confirm
            .ask_to_delete(&client, "policy", &[&self.name])?;
        client.delete(&["admin", "policies", &self.name]).await?;
        outln!("{} {}", Paint::stdout().good("deleted"), self.name);
        Ok(())
    }
}

async fn list(client: &ServiceClient) -> anyhow::Result<Received<Vec<PolicyDocument>>> {
    Ok(client
        .get(&["admin", "policies"], &[])
        .await?
        .json()
        .await?)
}

async fn put(
    client: &ServiceClient,
    name: &str,
    body: PolicyRequest,
) -> anyhow::Result<PolicyDocument> {
    let path = ["admin", "policies", name];
    Ok(client
        .send_json(Method::PUT, &path, &body)
        .await?
        .json()
        .await?)
}

/// Lists a policy's permissions and roles.
fn permissions(policy: &PolicyDocument) -> String {
    let rights = Some(policy.rights.clone()).filter(|rights| !rights.is_empty());
    let roles = policy.roles.iter().map(|role| format!("role {role}"));
    let all = Vec::from_iter(rights.into_iter().chain(roles)).join(", ");
    match policy.customers.as_slice() {
        [] => all,
        customers => format!("{all}, for the devices of {}", customers.join(", ")),
    }
}

/// Prints a policy with the connection strings of these of its keys.
fn print(client: &ServiceClient, policy: &PolicyDocument, keys: &[KeyKind]) {
    let paint = Paint::stdout();
    outln!("{}", paint.strong(&policy.key_name));
    let label = style::label("permissions", "rights");
    let width = if style::is_terminal() { 13 } else { 11 };
    outln!("  {label:<width$}{}", one_line(&permissions(policy)));
    for kind in keys {
        let (label, key) = match kind {
            KeyKind::Primary => ("primary", &policy.primary_key),
            KeyKind::Secondary => ("secondary", &policy.secondary_key),
        };
        let Some(key) = key else { continue };
        let host = client.host();
        let name = &policy.key_name;
        let connection_string =
            format!("HostName={host};SharedAccessKeyName={name};SharedAccessKey={key}");
        outln!("  {label:<width$}{}", one_line(&connection_string));
    }
}
