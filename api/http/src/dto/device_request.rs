//! The body of `PUT /devices/{id}`.

use roost_actors::client::IdentityDraft;
use roost_model::limits::{
    MAX_MANAGED_BY_CHARS, MAX_PARENT_SCOPES, MAX_SCOPE_CHARS, MAX_STATUS_REASON_CHARS,
};
use roost_model::text::tidy;
use roost_model::{DeviceId, EdgeScope, ErrorCode, Status};
use serde::Deserialize;

use super::{AuthenticationRequest, Capabilities};
use crate::error::ApiError;

/// A request to create or update a device. Read-only fields are accepted and ignored.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = DeviceUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeviceRequest {
    /// If present, must match the id in the path.
    pub(super) device_id: Option<String>,
    /// `enabled` (default) or `disabled`.
    pub(super) status: Option<String>,
    pub(super) status_reason: Option<String>,
    pub(crate) authentication: Option<AuthenticationRequest>,
    pub(super) capabilities: Option<Capabilities>,
    /// An Edge device's own scope, or for a leaf device the scope of its parent or free text.
    pub(super) device_scope: Option<String>,
    /// The scope of an Edge device's parent, at most one; ignored for a leaf device.
    pub(crate) parent_scopes: Option<Vec<String>>,
}

/// The validated fields of a [`DeviceRequest`], except its credentials.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DeviceFields {
    pub(crate) status: Status,
    pub(crate) status_reason: Option<String>,
    pub(crate) iot_edge: bool,
    pub(crate) device_scope: Option<String>,
    pub(crate) parent_scopes: Vec<String>,
}

impl DeviceRequest {
    /// Errors: ArgumentInvalid for the first field that is not allowed, InvalidDeviceScope for more than one parent.
    pub(crate) fn check(self, id: &DeviceId) -> Result<DeviceFields, ApiError> {
        check_id_matches("deviceId", self.device_id.as_deref(), id.as_str())?;
        let status_reason = self.status_reason.filter(|reason| {
            !reason.is_empty() && !roost_provisioning::is_reserved_status_reason(reason)
        });
        check_length(
            "statusReason",
            status_reason.as_deref(),
            MAX_STATUS_REASON_CHARS,
        )?;
        let mut device_scope = self.device_scope.filter(|scope| !scope.is_empty());
        check_length("deviceScope", device_scope.as_deref(), MAX_SCOPE_CHARS)?;
        let has_capabilities = self.capabilities.is_some();
        let iot_edge = self.capabilities.unwrap_or_default().iot_edge;
        let mut parent_scopes = self.parent_scopes.unwrap_or_default();
        // A document in which only `iotEdge` was changed still has the `deviceScope` of the other kind of device.
        let scope = device_scope
            .as_deref()
            .and_then(|text| EdgeScope::parse(text).ok());
        if !iot_edge {
            if has_capabilities && scope.is_some_and(|scope| scope.device == *id) {
                device_scope = parent_scopes.first().cloned();
                check_length("parentScopes", device_scope.as_deref(), MAX_SCOPE_CHARS)?;
            }
            parent_scopes.clear();
        } else if device_scope.as_ref() == parent_scopes.first() {
            device_scope = None;
        }
        if parent_scopes.len() > MAX_PARENT_SCOPES {
            let text = format!("parentScopes has more than {MAX_PARENT_SCOPES} entry");
            return Err(ApiError::new(ErrorCode::InvalidDeviceScope, text));
        }
        for scope in &parent_scopes {
            check_length("parentScopes", Some(scope), MAX_SCOPE_CHARS)?;
        }
        Ok(DeviceFields {
            status: status(self.status.as_deref())?,
            status_reason,
            iot_edge,
            device_scope,
            parent_scopes,
        })
    }
}

impl DeviceFields {
    pub(crate) fn write_to(self, draft: &mut IdentityDraft) {
        draft.status = self.status;
        draft.status_reason = self.status_reason;
        draft.iot_edge = self.iot_edge;
        draft.device_scope = self.device_scope;
        draft.parent_scopes = self.parent_scopes;
    }
}

/// Validates a module's `managedBy`. SDKs send an empty string for none.
pub(super) fn managed_by(text: Option<String>) -> Result<Option<String>, ApiError> {
    let owner = text.filter(|text| !text.is_empty());
    check_length("managedBy", owner.as_deref(), MAX_MANAGED_BY_CHARS)?;
    Ok(owner)
}

/// Checks that the id in the body, if present, matches the path.
pub(super) fn check_id_matches(name: &str, body: Option<&str>, path: &str) -> Result<(), ApiError> {
    match body {
        Some(body) if body != path => Err(ApiError::invalid(format!(
            "{name} in the body is not the id in the path"
        ))),
        _ => Ok(()),
    }
}

pub(super) fn check_length(name: &str, text: Option<&str>, limit: usize) -> Result<(), ApiError> {
    match text {
        Some(text) if text.chars().count() > limit => Err(ApiError::invalid(format!(
            "{name} is longer than {limit} characters"
        ))),
        _ => Ok(()),
    }
}

pub(super) fn status(text: Option<&str>) -> Result<Status, ApiError> {
    let Some(text) = text.map(tidy) else {
        return Ok(Status::Enabled);
    };
    let unknown = || ApiError::unknown_value("status", text, &["enabled", "disabled"]);
    Status::parse(text).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use roost_model::limits::MAX_SCOPE_CHARS;
    use roost_model::{DeviceId, Status};

    use super::DeviceRequest;
    use crate::json;

    fn check(json: &str) -> Result<super::DeviceFields, crate::error::ApiError> {
        let request: DeviceRequest = json::UnknownFields::Ignore.read("the body", json)?;
        request.check(&DeviceId::parse("dev1").unwrap())
    }

    #[test]
    fn an_empty_document_is_an_enabled_device() {
        let fields = check("{}").unwrap();
        assert_eq!(fields.status, Status::Enabled);
        assert!(!fields.iot_edge);
    }

    #[test]
    fn read_only_and_unknown_fields_are_ignored() {
        let json = r#"{"deviceId":"dev1","etag":"x","generationId":7,"attributes":{"a":[1]},
            "connectionState":"Connected","cloudToDeviceMessageCount":3}"#;
        check(json).unwrap();
        let fields = check(r#"{"deviceId":"dev1","state":"disabled"}"#).unwrap();
        assert_eq!(fields.status, Status::Enabled);
    }

    #[test]
    fn an_id_that_differs_from_the_path_is_refused() {
        assert_eq!(
            check(r#"{"deviceId":"DEV1"}"#).unwrap_err().code().number,
            400_004
        );
    }

    #[test]
    fn status_is_case_insensitive_and_unknown_values_are_refused() {
        assert_eq!(
            check(r#"{"status":"Disabled"}"#).unwrap().status,
            Status::Disabled
        );
        assert_eq!(check(r#"{"status":null}"#).unwrap().status, Status::Enabled);
        assert!(check(r#"{"status":"off"}"#).is_err());
    }

    #[test]
    fn a_status_reason_has_128_characters_at_most() {
        let reason = |n| format!(r#"{{"statusReason":"{}"}}"#, "ü".repeat(n));
        check(&reason(128)).unwrap();
        assert!(check(&reason(129)).is_err());
    }

    #[test]
    fn scope_length_is_limited() {
        let scope = |n| "s".repeat(n);
        for (n, fits) in [(MAX_SCOPE_CHARS, true), (MAX_SCOPE_CHARS + 1, false)] {
            let own = format!(r#"{{"deviceScope":"{}"}}"#, scope(n));
            assert_eq!(check(&own).is_ok(), fits);
            let parent = format!(
                r#"{{"capabilities":{{"iotEdge":true}},"parentScopes":["{}"]}}"#,
                scope(n)
            );
            assert_eq!(check(&parent).is_ok(), fits);
        }
    }

    proptest! {
        #[test]
        fn any_text_is_either_a_request_or_an_error(text in ".{0,200}") {
            let _ = serde_json::from_str::<DeviceRequest>(&text);
        }
    }
}
