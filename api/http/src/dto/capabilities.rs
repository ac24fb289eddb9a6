//! The field `capabilities` of a device.

use serde::{Deserialize, Serialize};

/// The capabilities of a device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Capabilities {
    /// Whether it runs the Edge runtime and can be the parent of other devices.
    #[serde(default)]
    pub(crate) iot_edge: bool,
}
