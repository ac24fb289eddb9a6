//! The statements on a table that has a row for each reading.

use std::collections::HashSet;

use roost_model::SequenceNumber;
use roost_model::routing::{RoutedMessage, RoutedReading};
use tokio_postgres::Error;
use tokio_postgres::types::{ToSql, Type};

use super::{INSERT_END, Table, column, properties_json, sequence};
use crate::forms::Properties;

pub(super) const KEY: &[&str] = &[
    "hub",
    "device_id",
    "measurement",
    "sensor",
    "time",
    "ordinal",
];

/// Joins each reading with its message.
const GIVEN: &str = "\
    (SELECT $1 AS hub, *, 'epoch'::timestamptz + millis * interval '1 millisecond' AS time \
     FROM unnest($2, $3, $4, $5, $6, $7, $8) WITH ORDINALITY \
        AS readings (sequence, measurement, sensor, millis, ordinal, value, unit, position) \
     JOIN unnest($9, $10, $11) AS messages (sequence, device_id, properties) USING (sequence) \
     ORDER BY position) AS given";

type Parameter = (Box<dyn ToSql + Send + Sync>, Type);

/// Returns the number of new rows. Of a batch's readings with one key, the first is stored.
pub(super) async fn insert(table: &Table, batch: &[RoutedMessage]) -> Result<u64, Error> {
    let key = KEY.join(", ");
    let statement = format!(
        "INSERT INTO {} ({key}, value, unit, properties) SELECT {key}, value, unit, properties::jsonb FROM {GIVEN} {INSERT_END}",
        table.name
    );
    let parameters = parameters(table, batch);
    table
        .client
        .execute_typed(&statement, &borrow(&parameters))
        .await
}

/// Returns the messages of which each reading has a row.
pub(super) async fn stored(
    table: &Table,
    batch: &[RoutedMessage],
) -> Result<HashSet<SequenceNumber>, Error> {
    let same = Vec::from_iter(
        KEY.iter()
            .map(|name| format!("stored.{name} = given.{name}")),
    )
    .join(" AND ");
    let statement = format!(
        "SELECT sequence FROM {GIVEN} GROUP BY sequence HAVING bool_and(EXISTS (SELECT FROM {} AS stored WHERE {same}))",
        table.name
    );
    let parameters = parameters(table, batch);
    let rows = table
        .client
        .query_typed(&statement, &borrow(&parameters))
        .await?;
    rows.iter()
        .map(|row| Ok(SequenceNumber(row.try_get::<_, i64>(0)?.cast_unsigned())))
        .collect()
}

fn parameters(table: &Table, batch: &[RoutedMessage]) -> [Parameter; 11] {
    let readings = batch.iter().flat_map(|message| {
        message
            .readings()
            .into_iter()
            .flatten()
            .map(move |it| (message, it))
    });
    let texts = |text: fn(&RoutedReading) -> &str| -> Parameter {
        let all = readings
            .clone()
            .map(|(_, it)| text(it).replace('\0', "\u{fffd}"));
        (Box::new(Vec::from_iter(all)), Type::TEXT_ARRAY)
    };
    let integers = |number: fn(&RoutedMessage, &RoutedReading) -> u64| -> Parameter {
        let all = readings
            .clone()
            .map(|(message, it)| number(message, it).cast_signed());
        (Box::new(Vec::from_iter(all)), Type::INT8_ARRAY)
    };
    [
        (Box::new(table.hub.clone()), Type::TEXT),
        integers(|message, _| message.sequence.get()),
        texts(|it| &it.measurement),
        texts(|it| &it.sensor),
        integers(|_, it| it.time.as_millis()),
        integers(|_, it| it.ordinal),
        (
            Box::new(Vec::from_iter(readings.clone().map(|(_, it)| it.value))),
            Type::FLOAT8_ARRAY,
        ),
        texts(|it| &it.unit),
        (Box::new(column(batch, sequence)), Type::INT8_ARRAY),
        (
            Box::new(column(batch, |it| it.sender.device.to_string())),
            Type::TEXT_ARRAY,
        ),
        (
            Box::new(column(batch, |it| properties_json(&Properties(it)))),
            Type::TEXT_ARRAY,
        ),
    ]
}

fn borrow(parameters: &[Parameter]) -> Vec<(&(dyn ToSql + Sync), Type)> {
    let all = parameters.iter();
    all.map(|(value, kind)| (&**value as &(dyn ToSql + Sync), kind.clone()))
        .collect()
}
