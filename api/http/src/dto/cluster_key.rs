//! The answer of `POST /admin/cluster/key`.

use serde::Serialize;
use utoipa::ToSchema;

/// A new cluster key.
#[derive(Serialize, ToSchema)]
#[schema(as = ClusterKey)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterKeyDocument {
    /// With `SharedAccessKeyName=clusteroperator`.
    pub(crate) connection_string: String,
}
