//! The bounds of each table, and the check that an operator can cap every kind of stored row.

use roost_model::codec;
use roost_model::document::{Ceilings, DocumentKind};
use roost_model::kv::Keyspace;
use roost_model::limits::{MAX_CONFIGURABLE_MESSAGE_BYTES, MAX_HUB_SETTINGS_BYTES};
use roost_model::quota::{Quota, RowBounds};
use roost_model::throttle::OperationClass::{Connect, Job, Message, Registry, Telemetry, Twin};

const SMALL: usize = 64 << 10;
const LARGE: usize = 2 * MAX_CONFIGURABLE_MESSAGE_BYTES;
const LOG_ENTRY: usize = 10 << 20;

/// Returns the bounds of the kinds of rows in a table, apart from key-value entries and documents.
fn declared(table: &str) -> Vec<RowBounds> {
    let rows = |max_bytes, rate, setting: &'static str| {
        RowBounds::new(max_bytes, rate, Quota::Setting(setting))
    };
    match table {
        "partition" => vec![
            rows(SMALL, Some(Telemetry), "retention.partition_size"),
            rows(SMALL, None, "files.max_total_size"),
            rows(SMALL, None, "backup.max_slots"),
            rows(LOG_ENTRY, Some(Job), "jobs.max_active_jobs"),
            rows(LOG_ENTRY, Some(Job), "jobs.job_history_seconds"),
            rows(LOG_ENTRY, Some(Twin), "jobs.max_configurations"),
            // The state of the partition and its routes, and file notifications.
            RowBounds::new(LARGE, None, Quota::Fixed),
        ],
        "identity" => vec![rows(SMALL, Some(Registry), "limits.max_identities")],
        "session" => vec![rows(LARGE, Some(Connect), "throttle.max_connections")],
        "event" => vec![rows(LOG_ENTRY, Some(Telemetry), "retention.partition_size")],
        "checkpoint" => vec![rows(SMALL, None, "limits.max_consumer_groups")],
        "meta" => vec![RowBounds::new(MAX_HUB_SETTINGS_BYTES, None, Quota::Fixed)],
        "twin" => vec![rows(LARGE, Some(Twin), "limits.max_identities")],
        "queue" | "queue_expiry" => vec![
            rows(LARGE, Some(Message), "limits.max_devicebound_messages"),
            rows(LARGE, Some(Message), "limits.max_dead_letters"),
        ],
        "feedback" => vec![rows(SMALL, Some(Message), "limits.max_feedback_records")],
        "index" => vec![rows(LARGE, Some(Twin), "limits.max_indexed_paths")],
        _ => panic!("the table {table} declares no bounds"),
    }
}

/// Returns all variants of an enum without fields.
fn variants<T: bincode::Decode<()>>() -> impl Iterator<Item = T> {
    (0..u8::MAX).map_while(|tag| codec::decode(1, &[1, tag]).ok().map(|(_, variant)| variant))
}

#[test]
fn every_kind_of_stored_row_has_a_size_limit_and_a_quota_that_can_be_capped() {
    let tables = super::tables()
        .into_iter()
        .flat_map(|table| declared(table.name));
    let keyspaces = variants::<Keyspace>().map(Keyspace::bounds);
    let documents = variants::<DocumentKind>().map(DocumentKind::bounds);
    for bounds in tables.chain(keyspaces).chain(documents) {
        assert!((1..=LOG_ENTRY).contains(&bounds.max_bytes), "{bounds:?}");
        match bounds.quota {
            Quota::Setting(setting) => {
                // `null` removes a ceiling. `changed` fails if the setting cannot have one.
                let removal = [(setting.to_owned(), Default::default())];
                Ceilings::default()
                    .changed(&removal.into_iter().collect())
                    .unwrap();
            }
            Quota::IndexOf(other) => assert!(!matches!(other.bounds().quota, Quota::IndexOf(_))),
            _ => {}
        }
    }
}
