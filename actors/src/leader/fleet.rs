//! Serves the latest values of a partition's devices, and frees their cache when nobody reads it.

use std::time::Duration;

use roost_model::body::Decoders;
use roost_model::telemetry::{DecoderPreview, MeasurementPreview};
use roost_model::{ErrorCode, Level, Timestamp};
use roost_partition::{FleetTable, PartitionError, Reader};
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, timeout};

use super::{Leadership, ServeAtLeader};
use crate::wire::error::Refused;
use crate::wire::fleet::{ListVaryingFields, PreviewDecoder, PreviewMeasurement, ReadSensors};
use crate::wire::request::Answer;

/// How long one request reads messages. The next one continues.
const READ_TIME: Duration = Duration::from_millis(600);
/// How long a preview reads messages. Its sample is smaller if that does not suffice.
const PREVIEW_TIME: Duration = Duration::from_secs(2);
const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);

#[derive(Debug, Default)]
pub(super) struct FleetCache {
    table: Mutex<FleetTable>,
    used: Notify,
}

/// Leader task: empties the cache after a time without requests.
pub(super) async fn expire_cache(leadership: Leadership) {
    let cache = &leadership.state.fleet;
    loop {
        cache.used.notified().await;
        while timeout(IDLE_TIMEOUT, cache.used.notified()).await.is_ok() {}
        let table = std::mem::take(&mut *cache.table.lock().await);
        // Freeing a large table takes too long for this thread.
        let _ = leadership
            .read(move |_| {
                drop(table);
                Ok(())
            })
            .await;
    }
}

impl ServeAtLeader for ReadSensors {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership
            .use_customer_index(self.0.customers.get())
            .await?;
        let deadline = Instant::now() + READ_TIME;
        let mut page = with_table(leadership, move |table, reader, now| {
            table.query(reader, (&self.0, &self.1), now, &|| {
                Instant::now() < deadline
            })
        })
        .await?;
        if leadership.level() < Level::V0_8 {
            let values = page
                .rows
                .items
                .iter_mut()
                .flat_map(|(_, it)| &mut it.row.values);
            values.flatten().for_each(|value| value.invalid.0.clear());
        }
        Ok(page)
    }
}

impl ServeAtLeader for ListVaryingFields {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        with_table(leadership, move |table, reader, now| {
            table.varying_fields(reader, &self.0, now)
        })
        .await
    }
}

impl ServeAtLeader for PreviewMeasurement {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let deadline = Instant::now() + PREVIEW_TIME;
        let mut preview = with_table(leadership, move |table, reader, now| {
            let (query, decoders) = (&self.0, table.definitions.decoders.clone());
            let mut preview = MeasurementPreview::new(query);
            table.sample(reader, &query.condition, now, |device, messages| {
                preview.add_device(query, device, messages, &decoders);
                Instant::now() < deadline
            })?;
            Ok(preview)
        })
        .await?;
        if leadership.level() < Level::V0_8 {
            preview.remove_findings();
        }
        Ok(preview)
    }
}

impl ServeAtLeader for PreviewDecoder {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let decoders = Decoders::compile(&[(String::new(), *self.0)].into())
            .map_err(|reason| Refused::rejected(ErrorCode::ArgumentInvalid, reason))?;
        let deadline = Instant::now() + PREVIEW_TIME;
        with_table(leadership, move |table, reader, now| {
            let (mut preview, current) = (
                DecoderPreview::default(),
                table.definitions.decoders.clone(),
            );
            table.sample(reader, "", now, |_, messages| {
                messages
                    .iter()
                    .for_each(|(_, record)| preview.add(record, &decoders, &current));
                Instant::now() < deadline
            })?;
            Ok(preview)
        })
        .await
    }
}

/// Runs `read` on the cached table, which an error discards.
async fn with_table<T: Send + 'static>(
    leadership: &Leadership,
    read: impl FnOnce(&mut FleetTable, &Reader, Timestamp) -> Result<T, PartitionError> + Send + 'static,
) -> Result<T, Refused> {
    leadership.barrier().await?;
    let cache = &leadership.state.fleet;
    cache.used.notify_one();
    let mut cached = cache.table.lock().await;
    let (mut table, now) = (std::mem::take(&mut *cached), leadership.now());
    table.definitions = leadership.context.definitions();
    let result;
    (result, *cached) = leadership
        .read(move |reader| Ok((read(&mut table, reader, now)?, table)))
        .await?;
    Ok(result)
}
