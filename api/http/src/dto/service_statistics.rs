//! The response of `GET /statistics/service`.

use serde::Serialize;

/// How many devices are connected.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ServiceStatistics))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceStatisticsDocument {
    pub(crate) connected_device_count: u64,
}
