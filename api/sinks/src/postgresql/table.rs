//! The statements on an endpoint's table, whose columns are documented in `docs/guides/endpoints.md`.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use roost_actors::sink::Destination;
use roost_model::SequenceNumber;
use roost_model::routing::{RoutedMessage, escaped_units};
use serde::Serialize;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error};

use crate::forms::{Properties, SystemProperties, has_lone_surrogate, json_text};

/// The SQL after `INSERT INTO table`. It has no conflict target, which would require SELECT and that exact index.
const INSERT: &str = "\
    (hub, partition, sequence, enqueued_at, source, device_id, module_id, properties, system_properties, body, body_bytes) \
    SELECT $1, $2, sequence, to_timestamp(millis / 1000.0), source, device, module, \
        properties::jsonb, system::jsonb, body::jsonb, bytes \
    FROM unnest($3, $4, $5, $6, $7, $8, $9, $10, $11) \
        AS given (sequence, millis, source, device, module, properties, system, body, bytes) \
    ON CONFLICT DO NOTHING";
/// Finds the unique indexes in which distinct events can conflict: those with neither the event id nor a serial,
/// identity or UUID column. A partition's own indexes count too.
const OTHER_UNIQUE_INDEXES: &str = "\
    SELECT string_agg(indexrelid::regclass::text, ' or ') FROM pg_index i JOIN pg_class c ON c.oid = indexrelid \
    WHERE (indrelid = $1::regclass OR NOT relispartition AND indrelid IN (SELECT relid FROM pg_partition_tree($1::regclass))) \
    AND (indisunique OR indisexclusion) AND NOT (\
        SELECT count(*) FILTER (WHERE attname IN ('hub', 'partition', 'sequence')) = 3 \
            OR count(*) FILTER (WHERE attidentity <> '' OR attgenerated = '' AND pg_get_expr(adbin, adrelid) ~ 'nextval|uuid') > 0 \
        FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) \
        WHERE attrelid = i.indrelid AND attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]))";
/// The SQL after `SELECT sequence FROM table`.
const SELECT_STORED_SUFFIX: &str = "\
    WHERE hub = $1 AND partition = $2 AND sequence = ANY ($3) \
    AND enqueued_at BETWEEN to_timestamp($4 / 1000.0 - 1) AND to_timestamp($5 / 1000.0 + 1)";

pub(super) struct Table {
    client: Client,
    /// The table name, quoted for SQL.
    name: String,
    hub: String,
    partition: i32,
}

/// The column in which bodies are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyFormat {
    /// Stores a body in `body` if `jsonb` can hold it, and otherwise in `body_bytes`.
    AsJson,
    AsBytes,
}

impl Table {
    pub(super) fn new(client: Client, name: String, to: &Destination) -> Self {
        Self {
            client,
            name,
            hub: to.hub.to_string(),
            partition: to.partition.get().into(),
        }
    }

    /// Inserts a batch and returns the number of new rows.
    pub(super) async fn insert(
        &self,
        batch: &[RoutedMessage],
        body_format: BodyFormat,
    ) -> Result<u64, Error> {
        let json: Vec<Option<Cow<'_, str>>> = column(batch, |message| {
            json_text(message).filter(|text| {
                body_format == BodyFormat::AsJson && !has_nul(text) && !has_lone_surrogate(text)
            })
        });
        let bytes = batch
            .iter()
            .zip(&json)
            .map(|(message, json)| json.is_none().then_some(&message.event.body[..]));
        let parameters: [(&(dyn ToSql + Sync), Type); 11] = [
            (&self.hub, Type::TEXT),
            (&self.partition, Type::INT4),
            (&column(batch, sequence), Type::INT8_ARRAY),
            (&column(batch, millis), Type::INT8_ARRAY),
            (
                &column(batch, |message| message.kind().name()),
                Type::TEXT_ARRAY,
            ),
            (
                &column(batch, |message| message.sender.device.as_str()),
                Type::TEXT_ARRAY,
            ),
            (
                &column(batch, |message| {
                    message.sender.module.as_ref().map(|module| module.as_str())
                }),
                Type::TEXT_ARRAY,
            ),
            (
                &column(batch, |message| properties_json(&Properties(message))),
                Type::TEXT_ARRAY,
            ),
            (
                &column(batch, |message| properties_json(&SystemProperties(message))),
                Type::TEXT_ARRAY,
            ),
            (&json, Type::TEXT_ARRAY),
            (&bytes.collect::<Vec<_>>(), Type::BYTEA_ARRAY),
        ];
        let statement = format!("INSERT INTO {} {INSERT}", self.name);
        self.client.execute_typed(&statement, &parameters).await
    }

    /// Returns the names of the indexes that can cause a row to be skipped although it is not a duplicate.
    pub(super) async fn other_unique_index(&self) -> Result<Option<String>, Error> {
        let row = self
            .client
            .query_typed_one(OTHER_UNIQUE_INDEXES, &[(&self.name, Type::TEXT)])
            .await?;
        row.try_get(0)
    }

    /// Returns the sequence numbers in `batch` that exist in the table.
    pub(super) async fn stored(
        &self,
        batch: &[RoutedMessage],
    ) -> Result<HashSet<SequenceNumber>, Error> {
        let parameters: [(&(dyn ToSql + Sync), Type); 5] = [
            (&self.hub, Type::TEXT),
            (&self.partition, Type::INT4),
            (&column(batch, sequence), Type::INT8_ARRAY),
            (&batch.iter().map(millis).min(), Type::INT8),
            (&batch.iter().map(millis).max(), Type::INT8),
        ];
        let statement = format!(
            "SELECT sequence::int8 FROM {} {SELECT_STORED_SUFFIX}",
            self.name
        );
        let rows = self.client.query_typed(&statement, &parameters).await?;
        (rows.iter())
            .map(|row| Ok(SequenceNumber(row.try_get::<_, i64>(0)?.cast_unsigned())))
            .collect()
    }
}

fn column<'m, T>(batch: &'m [RoutedMessage], value: impl Fn(&'m RoutedMessage) -> T) -> Vec<T> {
    batch.iter().map(value).collect()
}

fn sequence(message: &RoutedMessage) -> i64 {
    message.sequence.get().cast_signed()
}

fn millis(message: &RoutedMessage) -> i64 {
    message.enqueued_at.as_millis().cast_signed()
}

/// Returns `true` if `json` contains an escaped NUL, which `jsonb` cannot store.
fn has_nul(json: &str) -> bool {
    escaped_units(json).any(|(_, unit)| unit == 0)
}

/// Serializes properties as JSON, replacing NUL with U+FFFD.
fn properties_json(properties: &impl Serialize) -> Option<String> {
    let json = serde_json::to_string(properties).ok()?;
    if !has_nul(&json) {
        return Some(json);
    }
    let all: BTreeMap<String, String> = serde_json::from_str(&json).ok()?;
    let replace_nul = |text: &str| text.replace('\0', "\u{fffd}");
    let sanitized: BTreeMap<_, _> = all
        .iter()
        .map(|(name, value)| (replace_nul(name), replace_nul(value)))
        .collect();
    serde_json::to_string(&sanitized).ok()
}
