//! The query parameters that the lists of open and of cleared alarms share.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roost_model::DeviceId;

use crate::error::ApiError;
use crate::query::Query;

/// Selects a page of alarms.
#[derive(Debug)]
pub(super) struct Filter<'q> {
    pub(super) rule: Option<&'q str>,
    pub(super) device: Option<DeviceId>,
    /// Empty for all devices.
    pub(super) device_prefix: &'q str,
    pub(super) limit: usize,
    cursor: Option<&'q str>,
}

impl<'q> Filter<'q> {
    pub(super) fn parse(query: &'q Query) -> Result<Self, ApiError> {
        let device = query.get("device")?.map(DeviceId::parse).transpose();
        let device_prefix = query.get("devicePrefix")?.unwrap_or_default();
        if !device_prefix.is_empty() && query.get("device")?.is_some() {
            return Err(ApiError::invalid("give either device or devicePrefix"));
        }
        Ok(Self {
            device_prefix,
            rule: query.get("rule")?,
            device: device.map_err(|error| ApiError::invalid(format!("device: {error}")))?,
            limit: query.number("max", 1..=1000, 100)? as usize,
            cursor: query.get("cursor")?,
        })
    }

    /// Returns the position in the request's cursor, as `parse` reads it.
    pub(super) fn position<T>(
        &self,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        let Some(cursor) = self.cursor else {
            return Ok(None);
        };
        let bytes = URL_SAFE_NO_PAD.decode(cursor).ok();
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        let position = text.and_then(|text| parse(text.strip_prefix(&self.prefix())?));
        position
            .map(Some)
            .ok_or_else(|| ApiError::invalid("cursor is not valid for this list of alarms"))
    }

    /// Returns the cursor for a position.
    pub(super) fn cursor(&self, position: &str) -> String {
        URL_SAFE_NO_PAD.encode(self.prefix() + position)
    }

    /// A cursor begins with the filter, so that it cannot be used with a different filter.
    fn prefix(&self) -> String {
        let device = self
            .device
            .as_ref()
            .map_or(self.device_prefix, DeviceId::as_str);
        format!("{}/{device}/", self.rule.unwrap_or_default())
    }
}
