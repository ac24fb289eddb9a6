//! The keys and values of the entries in [`Keyspace::Summary`].
//!
//! ```text
//! key   = Keep::id u64 BE, device, 0, generation u64 BE, length of the sensor u16 BE, sensor, row u32 BE
//! value = a zstd frame with a SummaryRow
//! ```

use roost_model::kv::{Key, Keyspace};
use roost_model::telemetry::SummaryRow;
use roost_model::{DeviceId, Generation, Timestamp};

use crate::error::PartitionError;
use crate::zstd_contexts::{self, Checksum};

/// More than the encoding of any row takes.
const MAX_ROW_BYTES: usize = 32 << 10;

/// One sensor of one generation of a device.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Series {
    pub(crate) id: Timestamp,
    pub(crate) device: DeviceId,
    pub(crate) generation: Generation,
    pub(crate) sensor: String,
}

impl Series {
    pub(crate) fn key(&self, row: u32) -> Key {
        let mut key = device_prefix(self.id, &self.device);
        key.bytes.extend(self.generation.get().to_be_bytes());
        key.bytes.extend((self.sensor.len() as u16).to_be_bytes());
        key.bytes.extend(self.sensor.as_bytes());
        key.bytes.extend(row.to_be_bytes());
        key
    }

    /// Returns a key that follows all rows.
    pub(crate) fn end(&self) -> Key {
        self.key(u32::MAX)
    }

    /// Returns the series and the row of a key's bytes.
    pub(crate) fn parse(key: &[u8]) -> Result<(Self, u32), PartitionError> {
        let parts = || {
            let (id, rest) = key.split_first_chunk()?;
            let (device, rest) = rest.split_at(rest.iter().position(|it| *it == 0)?);
            let (generation, rest) = rest[1..].split_first_chunk()?;
            let (length, rest) = rest.split_first_chunk()?;
            let (sensor, row) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
            let series = Self {
                id: Timestamp(u64::from_be_bytes(*id)),
                device: DeviceId::parse(str::from_utf8(device).ok()?).ok()?,
                generation: Generation(u64::from_be_bytes(*generation)),
                sensor: str::from_utf8(sensor).ok()?.to_owned(),
            };
            Some((series, u32::from_be_bytes(row.try_into().ok()?))).filter(|it| it.1 < u32::MAX)
        };
        parts().ok_or_else(|| PartitionError::row("summary", "its key is invalid"))
    }
}

pub(crate) fn prefix(id: Timestamp) -> Key {
    Key::new(Keyspace::Summary, id.0.to_be_bytes())
}

pub(crate) fn device_prefix(id: Timestamp, device: &DeviceId) -> Key {
    let mut key = prefix(id);
    key.bytes.extend(device.as_str().bytes().chain([0]));
    key
}

pub(crate) fn encode(row: &SummaryRow) -> Result<Vec<u8>, PartitionError> {
    zstd_contexts::compress(
        &row.encode(),
        zstd::DEFAULT_COMPRESSION_LEVEL,
        Checksum::Without,
    )
    .map_err(|error| PartitionError::row("summary", error))
}

pub(crate) fn decode(value: &[u8]) -> Result<SummaryRow, PartitionError> {
    let bytes = zstd_contexts::decompress(value, MAX_ROW_BYTES)
        .map_err(|error| PartitionError::row("summary", error))?;
    SummaryRow::decode(&bytes).map_err(|error| PartitionError::row("summary", error))
}
