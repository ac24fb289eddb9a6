//! `roost issuer …`

use std::path::PathBuf;

use anyhow::{anyhow, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::oidc::{Issuer, IssuerUpdate, TokenTest, TokenTestResult};
use roost_model::error_code::ReasonCode;
use roost_model::oidc::IssuerSettings;
use roost_model::text::tidy;

use super::confirm::Confirm;
use super::input;
use super::whoami::print_field;
use crate::service::{Received, ServiceClient, ServiceError, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost issuer set staff --url https://id.example.com --audience https://hub.example.com --client-id roost
  roost issuer list
  roost issuer test @token.jwt         its claims and roles, or why it is refused
  roost issuer delete staff

An issuer's users can do nothing until `roost role grant` gives them a role. For the dashboard,
register https://DASHBOARD/ui/oidc/HUB/ISSUER/callback as a redirect URI at the provider.";

/// Manage the OpenID Connect providers whose tokens the hub accepts
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct IssuerArgs {
    #[command(subcommand)]
    command: IssuerCommand,
}

#[derive(Debug, Subcommand)]
enum IssuerCommand {
    Set(SetArgs),
    /// List the issuers
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete an issuer with its grants and blocks, and end its users' sessions
    Delete {
        /// The issuer
        name: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
    Test(TestArgs),
}

/// Add an issuer or replace its settings, and fetch its signing keys
#[derive(Debug, Args)]
struct SetArgs {
    /// The issuer's name in this hub
    name: String,
    /// The `iss` claim of its tokens
    #[arg(long)]
    url: String,
    /// The `aud` claim of access tokens for this hub; it must differ from the client id, unless ID tokens are allowed
    #[arg(long, value_name = "AUD")]
    audience: String,
    /// The client with which people sign in to the dashboard and with `roost login`
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// The client's secret, if it has one; '' removes it [default: the stored one]
    #[arg(long, value_name = "@FILE", requires = "client_id")]
    client_secret: Option<String>,
    /// The scopes that a sign-in asks for [default: openid profile]
    #[arg(long, value_name = "SCOPES", requires = "client_id")]
    scope: Option<String>,
    /// The claim with a user's groups, or a path such as realm_access.roles [default: groups]
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// The CA of the provider's server, in PEM [default: each node's system CAs]
    #[arg(long, value_name = "FILE")]
    issuer_ca: Option<PathBuf>,
    /// Accept ID tokens with the audience, and an audience that equals the client id, as Authentik needs
    #[arg(long)]
    allow_id_tokens: bool,
    #[command(flatten)]
    target: TargetArgs,
}

/// Show a token's claims and roles, or which setting to change; fails if the hub refuses the token
#[derive(Debug, Args)]
struct TestArgs {
    /// The token to test, or a file with it; `-` is standard input
    #[arg(value_name = "@TOKEN")]
    jwt: String,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl IssuerArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            IssuerCommand::Set(args) => args.execute().await,
            IssuerCommand::Test(args) => args.execute().await,
            IssuerCommand::List { json, target } => list(&target, json).await,
            IssuerCommand::Delete {
                name,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "issuer", &[&name])?;
                client.delete(&["admin", "issuers", &name]).await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
                Ok(())
            }
        }
    }
}

impl SetArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let secret = self.client_secret.as_deref().map(input::read_secret);
        let update = IssuerUpdate {
            url: Some(self.url),
            audience: Some(self.audience),
            client_id: self.client_id,
            client_secret: secret.transpose()?,
            scope: self.scope,
            groups_claim: self.groups_claim,
            ca_certificate: self.issuer_ca.as_deref().map(files::read).transpose()?,
            allow_id_tokens: self.allow_id_tokens.then_some(true),
        };
        let path = ["admin", "issuers", &self.name];
        let response = client.send_json(Method::PUT, &path, &update).await;
        let issuer: Issuer = response.map_err(with_advice)?.json().await?;
        outln!("{} {}", Paint::stdout().good("set"), self.name);
        print_field("keys", &issuer.key_ids.join(", "));
        for warning in &issuer.warnings {
            input::warn(&one_line(warning));
        }
        if issuer.client_id.is_some() {
            let path = format!("/ui/oidc/{}/{}/callback", client.host(), self.name);
            eprintln!(
                "For the dashboard, the provider must accept the redirect URI DASHBOARD_URL{path}"
            );
        }
        Ok(())
    }
}

/// Adds the option to change to an error that the hub met while it read the provider's metadata.
fn with_advice(error: ServiceError) -> anyhow::Error {
    match error.refusal().and_then(|refusal| refusal.reason) {
        Some(ReasonCode::IssuerUrlIsMetadata) => {
            let path = IssuerSettings::METADATA_PATH;
            anyhow!("{error}; give --url without {path}")
        }
        Some(ReasonCode::UntrustedProvider) => {
            anyhow!("{error}; give the provider's CA with --issuer-ca")
        }
        _ => error.into(),
    }
}

impl TestArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let test = TokenTest {
            token: tidy(&files::secret(&self.jwt)?).to_owned(),
        };
        let response = client
            .send_json(Method::POST, &["admin", "token-test"], &test)
            .await?;
        let result: Received<TokenTestResult> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&result)?);
        } else {
            if let Some(claims) = &result.claims {
                outln!("{}", pretty_json(claims)?);
            }
            print_field("issuer", result.issuer.as_deref().unwrap_or_default());
            print_field("subject", result.subject.as_deref().unwrap_or_default());
            print_field("groups", &result.groups.join(", "));
            print_field("roles", &result.roles.join(", "));
            for warning in &result.warnings {
                input::warn(warning);
            }
        }
        let reason = one_line(result.reason.as_deref().unwrap_or_default());
        ensure!(result.accepted, "the hub refuses this token: {reason}");
        Ok(())
    }
}

async fn list(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    let issuers: Received<Vec<Issuer>> =
        client.get(&["admin", "issuers"], &[]).await?.json().await?;
    if json {
        outln!("{}", pretty_json(&issuers)?);
        return Ok(());
    }
    let mut table = Table::new(["issuer", "url", "audience", "client id", "keys"]);
    for issuer in issuers.iter() {
        table.row([
            issuer.name.clone(),
            issuer.url.clone(),
            issuer.audience.clone(),
            issuer.client_id.clone().unwrap_or_default(),
            issuer.key_ids.len().to_string(),
        ]);
    }
    out!("{table}");
    Ok(())
}
