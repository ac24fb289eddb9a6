//! `roost role …`

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::oidc::{LimitedGrantResult, RoleGrant};

use super::{input, user};
use crate::service::{Received, ServiceClient, TargetArgs};

const PATH: &[&str] = &["admin", "roles"];

const EXAMPLES: &str = "\
Examples:
  roost role grant reader --issuer staff --group support
  roost role grant owner --issuer staff --subject 6f1c0a52
  roost role grant reader --issuer staff --group /acme --customer acme
  roost role list
  roost role revoke reader --issuer staff --group support

Roles add up. A change is applied on all nodes when the command exits.";

/// Give roles to the users and groups of an issuer
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RoleArgs {
    #[command(subcommand)]
    command: RoleCommand,
}

#[derive(Debug, Subcommand)]
enum RoleCommand {
    /// Give a role to a group or a user
    Grant(GrantArgs),
    /// Remove a grant, and close the streams and tunnels that depend on it
    Revoke(GrantArgs),
    /// List the grants
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
struct GrantArgs {
    /// reader, consumer, twin-contributor, registry-contributor, contributor, tunnel-user or owner
    role: String,
    /// The issuer of the user's tokens
    #[arg(long, value_name = "NAME")]
    issuer: String,
    /// A value of the issuer's groups claim
    #[arg(long, required_unless_present = "subject", conflicts_with = "subject")]
    group: Option<String>,
    /// The `sub` claim of one user, as `roost user list` shows it
    #[arg(long)]
    subject: Option<String>,
    /// Only for the devices with this value in the tag `customer`; may be repeated
    #[arg(long, value_name = "NAME")]
    customer: Vec<String>,
    #[command(flatten)]
    target: TargetArgs,
}

impl RoleArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            RoleCommand::Grant(args) => {
                let client = ServiceClient::new(&args.target.resolve()?)?;
                let response = client.send_json(Method::POST, PATH, &args.grant()).await?;
                let mut result = LimitedGrantResult::default();
                if !args.customer.is_empty() {
                    result = response.json().await?;
                }
                let count = result
                    .devices
                    .map(|count| format!("; devices: {count}"))
                    .unwrap_or_default();
                outln!(
                    "{} {}{count}",
                    Paint::stdout().good("granted"),
                    args.describe()
                );
                result.warnings.iter().for_each(|it| input::warn(it));
                if let Some(subject) = &args.subject
                    && let Some(warning) = user::check_subject(&client, &args.issuer, subject).await
                {
                    input::warn(&warning);
                }
            }
            RoleCommand::Revoke(args) => {
                let client = ServiceClient::new(&args.target.resolve()?)?;
                let mut query = vec![("role", &args.role), ("issuer", &args.issuer)];
                query.extend(args.group.iter().map(|it| ("group", it)));
                query.extend(args.subject.iter().map(|it| ("subject", it)));
                query.extend(args.customer.iter().map(|it| ("customer", it)));
                client.delete_matching(PATH, &query).await?;
                outln!("{} {}", Paint::stdout().good("revoked"), args.describe());
            }
            RoleCommand::List { json, target } => list(&target, json).await?,
        }
        Ok(())
    }
}

impl GrantArgs {
    fn grant(&self) -> RoleGrant {
        RoleGrant {
            role: self.role.clone(),
            issuer: self.issuer.clone(),
            group: self.group.clone(),
            subject: self.subject.clone(),
            customers: Some(self.customer.clone()).filter(|it| !it.is_empty()),
        }
    }

    fn describe(&self) -> String {
        match self.customer.as_slice() {
            [] => self.role.clone(),
            customers => format!("{} for {}", self.role, customers.join(", ")),
        }
    }
}

async fn list(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    let grants: Received<Vec<RoleGrant>> = client.get(PATH, &[]).await?.json().await?;
    if json {
        outln!("{}", pretty_json(&grants)?);
        return Ok(());
    }
    let mut table = Table::new(["role", "issuer", "group", "subject", "customers"]);
    for grant in grants.iter() {
        table.row([
            grant.role.clone(),
            grant.issuer.clone(),
            grant.group.clone().unwrap_or_default(),
            grant.subject.clone().unwrap_or_default(),
            grant
                .customers
                .as_ref()
                .map_or_else(|| "(whole hub)".to_owned(), |it| it.join(", ")),
        ]);
    }
    out!("{table}");
    Ok(())
}
