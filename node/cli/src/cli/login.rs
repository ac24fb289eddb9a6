//! `roost login` and `roost logout`

use std::path::{self, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _};
use roost::clock;
use roost::output::{Paint, one_line, outln};
use roost_admin::WhoAmI;
use roost_admin::oidc::SignInIssuer;
use roost_model::HubName;
use roost_model::oidc::IssuerSettings;

use super::{input, whoami};
use crate::dev::DEFAULT_DATA;
use crate::service::{
    Credential, Login, Provider, Received, ServiceClient, ServiceError, TargetArgs, Tokens,
};

const LOGIN_EXAMPLES: &str = "\
Examples:
  roost login hub.example.com
  roost login hub.example.com --ca ca.pem --issuer staff

It prints a link to open in any browser. Later commands without a connection string act in your
name. The tokens are stored in roost/login.json below $XDG_CONFIG_HOME or ~/.config.";

const LOGOUT_EXAMPLES: &str = "\
Examples:
  roost logout

Copies of the tokens stay valid. `roost user block` makes the hub refuse them.";

/// Sign in to a hub through its identity provider
#[derive(Debug, Args)]
#[command(after_help = LOGIN_EXAMPLES)]
pub(super) struct LoginArgs {
    /// The hub's address
    #[arg(value_name = "HOST[:PORT]")]
    host: String,

    /// The hub's name, if HOST is only the address of a node
    #[arg(long, value_name = "NAME")]
    hub: Option<HubName>,

    /// The issuer, if the hub has several
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,

    /// The provider's client for the device flow [default: the issuer's]
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,

    /// The client's secret, if it has one
    #[arg(long, value_name = "@FILE")]
    client_secret: Option<String>,

    /// File of the hub's CA [default: the development cluster's, else the system's]
    #[arg(long, value_name = "FILE", env = "ROOST_CA", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    ca: Option<PathBuf>,

    /// Folder of a development cluster
    #[arg(long, value_name = "DIR", env = "ROOST_DATA", default_value = DEFAULT_DATA, value_parser = OsStringValueParser::new().map(PathBuf::from))]
    data: PathBuf,
}

/// Delete the tokens that `roost login` has stored
#[derive(Debug, Args)]
#[command(after_help = LOGOUT_EXAMPLES)]
pub(super) struct LogoutArgs {}

impl LoginArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        // Check that the tokens have a storage path before the user signs in.
        Login::path()?;
        let mut args = TargetArgs {
            context: std::env::var("ROOST_CONTEXT").ok(),
            connection_string: None,
            access_token: None,
            ca: self.ca.clone(),
            data: self.data.clone(),
            hub: self.hub.clone(),
            via: Some(self.host.clone()),
        };
        let mut target = args.resolve_anonymous()?;
        let hub = target.credential.hub().clone();
        let client = ServiceClient::new(&target)?;
        let issuers = client.get(&["admin", "sign-in"], &[]).await?.json().await?;
        let issuer = choose(issuers, self.issuer.as_deref())?;
        let provider = self.provider(&issuer)?;
        let tokens = run_device_flow(&provider, &issuer).await?;
        let token = tokens.access_token.clone();
        let login = Login {
            hub: hub.to_string(),
            address: target.hosts.first().unwrap_or(&self.host).clone(),
            ca: target.ca().map(path::absolute).transpose()?,
            provider,
            tokens,
        };
        target.credential = Credential::new_login(hub.clone(), login.clone());
        let caller = identify(&ServiceClient::new(&target)?, &token, &issuer).await;
        let caller =
            caller.context("the provider signed you in, but the hub did not accept its token")?;
        login.save().await?;
        outln!("{}", Paint::stdout().good("signed in"));
        whoami::print(&caller);
        if caller.roles.is_empty()
            && caller.customers.is_empty()
            && let Some(groups) = roost_edge::explain_token_groups(&token, settings(&issuer))
        {
            input::warn(&groups);
        }
        args.hub = None;
        args.via = None;
        if std::env::var_os("ROOST_CONNECTION_STRING").is_some_and(|value| !value.is_empty()) {
            input::warn("commands use ROOST_CONNECTION_STRING instead, until you unset it");
        } else if let Ok(Some((name, context))) = args.selected_context() {
            if context.connection_string.is_some() || context.hub != hub.as_str() {
                input::warn(&format!(
                    "commands use the context {name} instead; see `roost context --help`"
                ));
            }
        } else if args
            .resolve()
            .ok()
            .is_none_or(|default| default.credential.is_key())
        {
            input::warn(&format!(
                "commands here use the development cluster, unless you give --hub {hub}"
            ));
        }
        Ok(())
    }

    fn provider(&self, issuer: &SignInIssuer) -> anyhow::Result<Provider> {
        let token_endpoint = issuer.token_endpoint.clone();
        let client_secret = self.client_secret.as_deref().map(input::read_secret);
        Ok(Provider {
            token_endpoint: token_endpoint.context("the provider has no token endpoint")?,
            client_id: self.client_id.as_ref().unwrap_or(&issuer.client_id).clone(),
            client_secret: client_secret.transpose()?,
            ca_certificate: issuer.ca_certificate.clone(),
            groups_claim: issuer.groups_claim.clone(),
        })
    }
}

impl LogoutArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        if Login::delete().await? {
            outln!("{}", Paint::stdout().good("signed out"));
        } else {
            outln!("not signed in");
        }
        Ok(())
    }
}

/// Asks the hub who the user is. The hub gives no reason for refusing a token, so this looks for one in the token.
async fn identify(
    client: &ServiceClient,
    token: &str,
    issuer: &SignInIssuer,
) -> anyhow::Result<Received<WhoAmI>> {
    client.whoami().await.map_err(|error| {
        let now = clock::after(Duration::ZERO);
        match roost_edge::explain_refused_token(token, settings(issuer), now) {
            Some(reason) => anyhow!("{}", one_line(&reason)),
            None => error.into(),
        }
    })
}

fn settings(issuer: &SignInIssuer) -> IssuerSettings {
    let mut settings = IssuerSettings::new(issuer.url.clone(), issuer.audience.clone());
    settings.groups_claim = issuer.groups_claim.clone().unwrap_or(settings.groups_claim);
    settings
}

/// Returns the issuer named `requested`, or the only one.
fn choose(mut issuers: Vec<SignInIssuer>, requested: Option<&str>) -> anyhow::Result<SignInIssuer> {
    if issuers.is_empty() {
        bail!(
            "this hub has no issuer with a client id; its owner adds one with `roost issuer set`"
        );
    }
    let names = Vec::from_iter(issuers.iter().map(|issuer| issuer.name.as_str())).join(", ");
    issuers.retain(|issuer| requested.is_none_or(|name| issuer.name == name));
    match issuers.pop() {
        Some(issuer) if issuers.is_empty() => Ok(issuer),
        _ => bail!("give --issuer with one of this hub's issuers: {names}"),
    }
}

async fn run_device_flow(provider: &Provider, issuer: &SignInIssuer) -> anyhow::Result<Tokens> {
    let endpoint = issuer.device_authorization_endpoint.as_deref().context(
        "the provider does not offer the device flow; get a token with its own tools, and give --token",
    )?;
    let pending = provider.authorize_device(endpoint, &issuer.scope, &issuer.audience);
    let pending = pending.await.map_err(with_advice)?;
    let link = pending.link();
    let link = link.context("the provider's response has no verification_uri")?;
    outln!("Open {}", one_line(link));
    outln!("and confirm the code {}", one_line(&pending.user_code));
    Ok(provider.wait_for_approval(&pending).await?)
}

/// Adds the option to change to a provider's refusal to start the device flow (RFC 6749, §5.2).
fn with_advice(error: ServiceError) -> anyhow::Error {
    let ServiceError::ProviderRefused { code, .. } = &error else {
        return error.into();
    };
    let advice = match code.as_str() {
        "invalid_client" | "unauthorized_client" => {
            "check --client-id, give --client-secret if the client has one, and allow it the device flow"
        }
        "invalid_scope" => "correct --scope in `roost issuer set`",
        _ => return error.into(),
    };
    anyhow!("{error}; {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_client_or_scope_names_its_option() {
        let explain = |code: &str| {
            let (code, description) = (code.to_owned(), String::new());
            with_advice(ServiceError::ProviderRefused { code, description }).to_string()
        };
        assert!(explain("invalid_client").contains("--client-secret"));
        assert!(explain("invalid_scope").contains("--scope"));
        assert!(!explain("access_denied").contains("--"));
    }

    #[test]
    fn an_issuer_must_be_named_if_the_hub_has_several() {
        let chosen = |names: &[&str], requested: Option<&str>| {
            let issuers = names.iter().map(|name| SignInIssuer {
                name: (*name).to_owned(),
                ..SignInIssuer::default()
            });
            choose(issuers.collect(), requested)
                .map_or_else(|error| error.to_string(), |selected| selected.name)
        };
        assert_eq!(chosen(&["a"], None), "a");
        assert_eq!(chosen(&["a", "b"], Some("a")), "a");
        assert!(chosen(&["a", "b"], None).ends_with("issuers: a, b"));
        assert!(chosen(&["a"], Some("b")).ends_with("issuers: a"));
        assert!(chosen(&[], None).contains("roost issuer set"));
    }
}
