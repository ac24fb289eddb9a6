//! The response of `GET /statistics/devices`.

use serde::Serialize;

/// How many devices the registry has.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = RegistryStatistics))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RegistryStatisticsDocument {
    pub(crate) total_device_count: u64,
    pub(crate) enabled_device_count: u64,
    pub(crate) disabled_device_count: u64,
}
