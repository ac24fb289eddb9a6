//! `roost device show`

mod connection;
mod details;

use anyhow::Context as _;
use clap::Args;
use roost::output::{Paint, one_line, out, outln, pretty_json};
use roost_admin::MqttLogin;
use roost_admin::monitor::Connection;
use roost_model::Identity;

use crate::cli::identity::IdentityArgs;
use crate::cli::keys::KeyFilter;
use crate::service::{KeyKind, Received, ServiceClient, ServiceError, TargetArgs};
use crate::style;
use connection::{connection_line, disconnect_line, error_line, history_table};

/// Show a device or module, with its recent errors and its last connections
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    #[command(flatten)]
    options: ShowOptions,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ShowOptions {
    /// Show its connection strings; --json has the keys by default
    #[arg(long, conflicts_with = "no_keys")]
    keys: bool,

    #[command(flatten)]
    filter: KeyFilter,

    /// Print the whole identity as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        self.options.show(self.identity.identity()).await
    }
}

impl ShowOptions {
    pub(in crate::cli) async fn show(self, identity: Identity) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut device = client.identity(&identity).await?;
        self.filter.apply(&mut device.document);
        let connection = client.connection(&identity).await?;
        let login = match mqtt_login(&client, &identity).await {
            Err(error) if error.is_limited_to_customers() => None,
            login => login?,
        };
        if self.json {
            if let Some(document) = device.document.as_object_mut() {
                document.insert("connection".to_owned(), connection);
                if let Some(login) = login {
                    document.insert("mqtt".to_owned(), serde_json::to_value(login)?);
                }
            }
            outln!("{}", pretty_json(&device.document)?);
            return Ok(());
        }
        let cause = connection["lastDisconnect"]["cause"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        let connection: Connection = serde_json::from_value(connection)
            .context("the hub's response cannot be parsed; try --json")?;
        let connected = connection_line(&connection);
        let disconnected = disconnect_line(&connection);
        let errors = Vec::from_iter(connection.trouble.iter().map(error_line));
        let profile = login.as_ref().and_then(|login| login.profile.as_deref());
        let last_activity = style::time(device.text("lastActivityTime"));
        let details = details::read(&client, &identity, &device).await;
        let paint = Paint::stdout();
        outln!("{}", paint.strong(&identity));
        let mut lines = vec![
            ("status", device.text("status")),
            ("reason", device.text("statusReason")),
            ("connection", connected.as_str()),
        ];
        lines.extend(errors.iter().map(|line| ("trouble", line.as_str())));
        lines.extend([
            ("last ended", disconnected.as_str()),
            ("cause", cause.as_str()),
            ("last activity", last_activity.as_str()),
        ]);
        lines.extend(details.iter().map(|(label, text)| (*label, text.as_str())));
        lines.extend([
            ("authentication", device.authentication()),
            ("profile", profile.unwrap_or_default()),
            ("MQTT password", login.as_deref().map_or("", passwords)),
            ("generation", device.text("generationId")),
            ("etag", device.text("etag")),
        ]);
        for (label, text) in lines {
            if !text.is_empty() {
                outln!("  {label:<16}{}", one_line(text));
            }
        }
        for (label, kind) in [
            ("primary", KeyKind::Primary),
            ("secondary", KeyKind::Secondary),
        ] {
            if let Some(connection_string) =
                device.connection_string(client.host(), &identity, kind)?
            {
                if self.keys {
                    outln!("  {label:<16}{connection_string}");
                } else {
                    outln!("  {label:<16}{}", paint.faint("hidden; --keys shows it"));
                }
            }
        }
        if !connection.history.is_empty() {
            out!("\n{}", history_table(&connection.history).indented(2));
        }
        Ok(())
    }
}

/// Reads the MQTT login. Returns `None` for a module, or a device without one.
pub(super) async fn mqtt_login(
    client: &ServiceClient,
    identity: &Identity,
) -> Result<Option<Received<MqttLogin>>, ServiceError> {
    if identity.module.is_some() {
        return Ok(None);
    }
    let path = ["devices", identity.device.as_str(), "mqtt"];
    let login: Received<MqttLogin> = client.get(&path, &[]).await?.json().await?;
    let is_set = login.profile.is_some() || login.primary_password || login.secondary_password;
    Ok(is_set.then_some(login))
}

fn passwords(login: &MqttLogin) -> &'static str {
    match (login.primary_password, login.secondary_password) {
        (true, true) => "primary and secondary",
        (true, false) => "primary",
        (false, true) => "secondary",
        (false, false) => "none",
    }
}
