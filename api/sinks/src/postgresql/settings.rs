//! The settings of a PostgreSQL endpoint.

use roost_model::routing::Endpoint;
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode};

use crate::dial::Server;
use crate::invalid::{InvalidSetting, first_url, invalid};
use crate::tls::Tls;

const DEFAULT_PORT: u16 = 5432;

pub(crate) struct Settings {
    pub(super) server: Server,
    pub(super) tls: Tls,
    pub(super) config: Config,
    /// The table name, quoted for SQL.
    pub(super) table: String,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let url = first_url(endpoint)?;
        let mut config = Config::new();
        config
            .user(endpoint.username.as_deref().unwrap_or_default())
            .application_name("roost")
            .ssl_mode(SslMode::Require);
        if let Some(database) = url.path().strip_prefix('/').filter(|name| !name.is_empty()) {
            config.dbname(percent_encoding::percent_decode_str(database).decode_utf8_lossy());
        }
        if let Some(password) = &endpoint.password {
            config.password(password.expose());
        }
        for (name, value) in url.query_pairs() {
            apply(&mut config, &name, &value)?;
        }
        Ok(Self {
            server: Server::of(&url, DEFAULT_PORT),
            tls: Tls::parse(endpoint)?,
            config,
            table: quoted_table(endpoint.table.as_deref().unwrap_or_default())?,
        })
    }
}

/// Applies a URL parameter. TLS always verifies the server's certificate and name. `connect_timeout` is ignored,
/// because the route worker has its own timeout.
fn apply(config: &mut Config, name: &str, value: &str) -> Result<(), InvalidSetting> {
    match (name, value) {
        ("sslmode", "disable") => config.ssl_mode(SslMode::Disable),
        ("sslmode", "allow" | "prefer") => config.ssl_mode(SslMode::Prefer),
        ("sslmode", "require" | "verify-ca" | "verify-full") => config.ssl_mode(SslMode::Require),
        ("channel_binding", "disable") => config.channel_binding(ChannelBinding::Disable),
        ("channel_binding", "prefer") => config.channel_binding(ChannelBinding::Prefer),
        ("channel_binding", "require") => config.channel_binding(ChannelBinding::Require),
        ("application_name", _) => config.application_name(value),
        ("connect_timeout", _) => config,
        ("sslmode" | "channel_binding", _) => {
            return Err(invalid(
                "url",
                format!("unknown {name} {value:.64}: expected disable, prefer or require"),
            ));
        }
        _ => {
            let known = "sslmode, channel_binding, application_name or connect_timeout";
            return Err(invalid(
                "url",
                format!("unknown parameter {name:.64}: expected {known}"),
            ));
        }
    };
    Ok(())
}

/// Quotes `schema.table` or `table`. As in SQL, each part is folded to lower case unless it is in double quotes.
fn quoted_table(table: &str) -> Result<String, InvalidSetting> {
    let quote = |part: &str| {
        let exact = part
            .strip_prefix('"')
            .and_then(|part| part.strip_suffix('"'));
        let name = exact.map_or_else(|| part.to_ascii_lowercase(), str::to_owned);
        let is_plain = |character: char| character.is_alphanumeric() || "_$-".contains(character);
        (!name.is_empty() && name.chars().all(is_plain)).then(|| format!("\"{name}\""))
    };
    match table.split('.').map(quote).collect::<Option<Vec<_>>>() {
        Some(quoted) if quoted.len() <= 2 => Ok(quoted.join(".")),
        _ => Err(invalid(
            "table",
            "expected name or schema.name, of letters, digits and _$-",
        )),
    }
}
