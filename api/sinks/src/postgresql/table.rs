//! The statements on an endpoint's table, whose columns are documented in `docs/guides/endpoints.md`.

mod readings;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use roost_actors::sink::Destination;
use roost_model::SequenceNumber;
use roost_model::routing::{RoutedMessage, escaped_units};
use serde::Serialize;
use serde::de::IgnoredAny;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error};

use crate::forms::{Properties, SystemProperties, has_lone_surrogate, json_text};

/// The SQL after `INSERT INTO table`.
const INSERT: &str = "\
    (hub, partition, sequence, enqueued_at, source, device_id, module_id, properties, system_properties, body, body_bytes) \
    SELECT $1, $2, sequence, to_timestamp(millis / 1000.0), source, device, module, \
        properties::jsonb, system::jsonb, body::jsonb, bytes \
    FROM unnest($3, $4, $5, $6, $7, $8, $9, $10, $11) \
        AS given (sequence, millis, source, device, module, properties, system, body, bytes)";
/// The end of each INSERT. It has no conflict target, which would require SELECT and that exact index.
///
/// With `synchronous_commit = off`, the server would confirm rows that a crash can still lose. The condition always
/// holds, and changes that setting for this transaction.
const INSERT_END: &str = "\
    WHERE current_setting('synchronous_commit') <> 'off' OR set_config('synchronous_commit', 'local', true) <> '' \
    ON CONFLICT DO NOTHING";
/// Finds what can skip a row that is not a duplicate, in the table or one of its partitions:
///
/// - a unique index with neither all key columns, `$3`, nor a serial, identity or UUID column;
/// - a row trigger before or instead of INSERT, except that of TimescaleDB;
/// - whatever is behind a view or a foreign table.
///
/// The second column says whether the user can read the columns `$4` of all rows. Unless `$2` is true, only indexes are considered.
const OBSTACLES: &str = "\
    WITH tables AS (SELECT $1::regclass AS relid UNION SELECT relid FROM pg_partition_tree($1::regclass)) \
    SELECT string_agg(name, ' or '), $2 AND NOT row_security_active($1) AND (\
        SELECT bool_and(has_column_privilege($1, name, 'SELECT')) \
        FROM unnest($4) AS name) \
    FROM (\
        SELECT 'the unique index ' || indexrelid::regclass \
        FROM pg_index i JOIN tables ON relid = indrelid JOIN pg_class c ON c.oid = indexrelid \
        WHERE (indrelid = $1::regclass OR NOT relispartition) AND (indisunique OR indisexclusion) AND NOT (\
            SELECT count(*) FILTER (WHERE attname::text = ANY ($3)) = cardinality($3) \
                OR count(*) FILTER (WHERE attidentity <> '' OR attgenerated = '' AND pg_get_expr(adbin, adrelid) ~ 'nextval|uuid') > 0 \
            FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) \
            WHERE attrelid = i.indrelid AND attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1])) \
        UNION SELECT 'the trigger ' || tgname FROM pg_trigger JOIN tables ON relid = tgrelid \
        WHERE $2 AND pg_get_triggerdef(oid) ~ ' (BEFORE|INSTEAD OF) INSERT .* FOR EACH ROW ' \
            AND tgenabled <> 'D' AND tgname <> 'ts_insert_blocker' \
        UNION SELECT 'the table behind ' || relid FROM pg_class JOIN tables ON relid = oid \
        WHERE $2 AND relkind IN ('v', 'f')) AS found (name)";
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
    /// Whether it has a row for each reading, rather than for each message.
    has_readings: bool,
}

/// What a table's definition says about the rows that an INSERT skips.
pub(super) struct Obstacles {
    /// Names what can skip a row that is not a duplicate.
    pub(super) names: Option<String>,
    /// Whether [`Table::stored`] is permitted, and sees all rows.
    pub(super) is_readable: bool,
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
            has_readings: !to.endpoint.readings.is_empty(),
        }
    }

    /// Inserts a batch and returns the number of new rows.
    pub(super) async fn insert(
        &self,
        batch: &[RoutedMessage],
        body_format: BodyFormat,
    ) -> Result<u64, Error> {
        if self.has_readings {
            return readings::insert(self, batch).await;
        }
        let json: Vec<Option<Cow<'_, str>>> = column(batch, |message| {
            let is_json = |text: &String| serde_json::from_str::<IgnoredAny>(text).is_ok();
            let decoded = message
                .decoded_text()
                .map(|it| it.ok().filter(is_json).map(Cow::Owned));
            decoded
                .unwrap_or_else(|| json_text(message))
                .filter(|text| {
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
        let statement = format!("INSERT INTO {} {INSERT} {INSERT_END}", self.name);
        self.client.execute_typed(&statement, &parameters).await
    }

    /// Returns the columns that identify a row, and those that [`Table::stored`] reads.
    pub(super) fn key_columns(&self) -> (&'static [&'static str], &'static [&'static str]) {
        const EVENT: &[&str] = &["hub", "partition", "sequence", "enqueued_at"];
        if self.has_readings {
            (readings::KEY, readings::KEY)
        } else {
            (&EVENT[..3], EVENT)
        }
    }

    /// Reads the table's definition. Unless `is_thorough`, it looks only at indexes.
    pub(super) async fn obstacles(&self, is_thorough: bool) -> Result<Obstacles, Error> {
        let (key, read) = self.key_columns();
        let parameters: [(&(dyn ToSql + Sync), Type); 4] = [
            (&self.name, Type::TEXT),
            (&is_thorough, Type::BOOL),
            (&key, Type::TEXT_ARRAY),
            (&read, Type::TEXT_ARRAY),
        ];
        let row = self.client.query_typed_one(OBSTACLES, &parameters).await?;
        Ok(Obstacles {
            names: row.try_get(0)?,
            is_readable: row.try_get(1)?,
        })
    }

    /// Returns the sequence numbers in `batch` that exist in the table.
    pub(super) async fn stored(
        &self,
        batch: &[RoutedMessage],
    ) -> Result<HashSet<SequenceNumber>, Error> {
        if self.has_readings {
            return readings::stored(self, batch).await;
        }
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
