//! The body of `POST /devices/query`.

use serde::Deserialize;

/// A query over twins.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = QuerySpecification))]
pub(crate) struct QueryRequest {
    /// At most 8,192 characters, such as `SELECT * FROM devices WHERE tags.site = 'north'`.
    pub(crate) query: Option<String>,
}
