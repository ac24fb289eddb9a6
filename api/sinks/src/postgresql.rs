//! PostgreSQL and TimescaleDB: one statement for each batch, which passes over rows that are there.

use std::borrow::Cow;

use futures::future::BoxFuture;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Endpoint, Failure, FailureKind, RoutedMessage};
use tokio::task::JoinSet;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, Error, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;
use url::Url;

use crate::batching::Halving;
use crate::dial::{Dialer, Server, first_url};
use crate::failure::{describe, misconfigured, transient};
use crate::forms::{Properties, SystemProperties, json_text};
use crate::tls;

const DEFAULT_PORT: u16 = 5432;
const BATCH_ROWS: usize = 5000;
/// What follows `INSERT INTO table`. The table stands in `docs/guides/endpoints.md`.
const INSERT: &str = "\
    (hub, partition, sequence, enqueued_at, source, device_id, module_id, properties, system_properties, body, body_bytes) \
    SELECT $1::text, $2::int4, sequence, to_timestamp(millis / 1000.0), source, device, module, \
        properties::jsonb, system::jsonb, body::jsonb, bytes \
    FROM unnest($3::int8[], $4::int8[], $5::text[], $6::text[], $7::text[], $8::text[], $9::text[], $10::text[], $11::bytea[]) \
        AS given (sequence, millis, source, device, module, properties, system, body, bytes) \
    ON CONFLICT DO NOTHING";

struct Postgres {
    client: Client,
    insert: Statement,
    hub: String,
    partition: i32,
    batches: Halving,
    /// Dropping it closes the connection, even in the middle of a statement.
    _connection: JoinSet<Result<(), Error>>,
}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    ssl_mode(&first_url(endpoint)?)
        .and(quoted_table(endpoint))
        .map(drop)
}

/// Whatever is not `disable` verifies the server's certificate and name.
fn ssl_mode(url: &Url) -> Result<SslMode, String> {
    url.query_pairs()
        .try_fold(SslMode::Require, |_, (name, value)| {
            match (&*name, &*value) {
                ("sslmode", "disable") => Ok(SslMode::Disable),
                ("sslmode", "require" | "verify-ca" | "verify-full") => Ok(SslMode::Require),
                _ => Err(
                    "url may have sslmode=disable or sslmode=verify-full, and no other parameter"
                        .into(),
                ),
            }
        })
}

/// `schema.table` or `table`; folded to lower case as SQL does, unless a part is in double quotes.
fn quoted_table(endpoint: &Endpoint) -> Result<String, String> {
    let parts: Vec<_> = endpoint
        .table
        .as_deref()
        .unwrap_or_default()
        .split('.')
        .collect();
    let quote = |part: &&str| {
        let exact = part
            .strip_prefix('"')
            .and_then(|part| part.strip_suffix('"'));
        let name = exact.map_or_else(|| part.to_ascii_lowercase(), str::to_owned);
        let is_plain = |sign: char| sign.is_alphanumeric() || "_$-".contains(sign);
        (!name.is_empty() && name.chars().all(is_plain)).then(|| format!("\"{name}\""))
    };
    match parts.iter().map(quote).collect::<Option<Vec<_>>>() {
        Some(quoted) if quoted.len() <= 2 => Ok(quoted.join(".")),
        _ => Err("table is a name or schema.name, of letters, digits and signs of _$-".into()),
    }
}

pub(crate) async fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let endpoint = &to.endpoint;
    let url = first_url(endpoint).map_err(misconfigured)?;
    let mut config = Config::new();
    config
        .user(endpoint.username.as_deref().unwrap_or_default())
        .application_name("roost")
        .ssl_mode(ssl_mode(&url).map_err(misconfigured)?);
    if let Some(database) = url.path().strip_prefix('/').filter(|name| !name.is_empty()) {
        config.dbname(percent_encoding::percent_decode_str(database).decode_utf8_lossy());
    }
    if let Some(password) = &endpoint.password {
        config.password(password.expose());
    }
    let server = Server::of(&url, DEFAULT_PORT);
    let mut secure = MakeRustlsConnect::new(tls::client_config(endpoint).map_err(misconfigured)?);
    let secure =
        MakeTlsConnect::<tokio::net::TcpStream>::make_tls_connect(&mut secure, &server.host);
    let connected = config
        .connect_raw(dialer.connect(&server).await?, secure.map_err(transient)?)
        .await;
    let (client, connection) = connected.map_err(|error| failure(&error))?;
    let _connection = JoinSet::from_iter([connection]);
    let insert = format!(
        "INSERT INTO {} {INSERT}",
        quoted_table(endpoint).map_err(misconfigured)?
    );
    Ok(Box::new(Postgres {
        insert: client
            .prepare(&insert)
            .await
            .map_err(|error| failure(&error))?,
        client,
        hub: to.hub.to_string(),
        partition: to.partition.get().into(),
        batches: Halving::new(BATCH_ROWS),
        _connection,
    }))
}

impl Postgres {
    async fn insert(&self, batch: &[RoutedMessage]) -> Result<u64, Error> {
        fn column<'m, T>(
            batch: &'m [RoutedMessage],
            value: impl Fn(&'m RoutedMessage) -> T,
        ) -> Vec<T> {
            batch.iter().map(value).collect()
        }
        // `jsonb` cannot hold the character zero; such a body is kept as bytes.
        let bodies: Vec<Option<Cow<'_, str>>> = column(batch, |one| {
            json_text(one).filter(|text| !text.contains(r"\u0000"))
        });
        let bytes = batch
            .iter()
            .zip(&bodies)
            .map(|(one, json)| json.is_none().then_some(&one.event.body[..]));
        let parameters: [&(dyn ToSql + Sync); 11] = [
            &self.hub,
            &self.partition,
            &column(batch, |one| one.sequence.get().cast_signed()),
            &column(batch, |one| one.enqueued_at.as_millis().cast_signed()),
            &column(batch, |one| one.source.name()),
            &column(batch, |one| one.sender.device.as_str()),
            &column(batch, |one| {
                one.sender.module.as_ref().map(|module| module.as_str())
            }),
            &column(batch, |one| serde_json::to_string(&Properties(one)).ok()),
            &column(batch, |one| {
                serde_json::to_string(&SystemProperties(one)).ok()
            }),
            &bodies,
            &bytes.collect::<Vec<_>>(),
        ];
        self.client.execute(&self.insert, &parameters).await
    }
}

impl Sink for Postgres {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let batch = self.batches.batch(messages);
            let verdict = match self.insert(batch).await {
                Ok(_) => Verdict::Accepted,
                Err(error) if is_about_a_row(&error) => Verdict::Refused(reason(&error)),
                Err(error) => return Err(failure(&error)),
            };
            Ok(self.batches.settle(batch.len(), verdict))
        })
    }
}

/// Data exceptions, violated constraints and exceeded limits (PostgreSQL manual, appendix A). A check violation
/// without a constraint is a missing partition of the table, which its operator can still create.
fn is_about_a_row(error: &Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        let lacks_partition =
            *error.code() == SqlState::CHECK_VIOLATION && error.constraint().is_none();
        ["22", "23", "54"]
            .iter()
            .any(|class| error.code().code().starts_with(class))
            && !lacks_partition
    })
}

/// Without the detail, which repeats the row.
fn reason(error: &Error) -> String {
    match error.as_db_error() {
        Some(error) => format!("{} (SQLSTATE {})", error.message(), error.code().code()),
        None => describe(error).replace(
            "server does not support TLS",
            "the server has no TLS; ?sslmode=disable does without",
        ),
    }
}

fn failure(error: &Error) -> Failure {
    let kind = match error.code().map(SqlState::code) {
        Some("28000" | "28P01" | "42501") => FailureKind::Unauthorized,
        Some("3D000" | "3F000" | "42P01" | "42703") => FailureKind::NotFound,
        Some("53300") => FailureKind::Throttled,
        _ => FailureKind::Transient,
    };
    Failure::new(kind, reason(error))
}
