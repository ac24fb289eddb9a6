//! Finds the fields that a line of an import omits, which an existing identity keeps.

use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, OmittedFields};
use roost_model::limits::MAX_SCOPE_CHARS;
use roost_model::{EdgeScope, Limits};

use super::ImportRequest;
use crate::dto::AuthenticationRequest;
use crate::dto::device_request::check_length;
use crate::error::ApiError;

impl ImportRequest {
    /// Like [`ImportRequest::operation`], for a line of an import. Also returns the fields that the line omits.
    pub(crate) fn merging_operation(
        mut self,
        limits: &Limits,
    ) -> Result<(BulkOperation, OmittedFields), ApiError> {
        if self.is_from_earlier_export() {
            return Ok((self.operation(limits)?, OmittedFields::default()));
        }
        let omitted = self.omitted_fields();
        // A line without the Edge flag is read as that of a leaf device, but the stored device may be an Edge device.
        let parents = self.parent_scopes.clone().flatten().unwrap_or_default();
        if self.iot_edge() != Some(true) && self.device_scope.is_none() {
            self.device_scope = Some(parents.first().cloned());
        }
        let mut operation = self.operation(limits)?;
        let BulkOperation::Put { draft, mode, .. } = &mut operation else {
            return Ok((operation, OmittedFields::default()));
        };
        if *mode == PutMode::Create {
            return Ok((operation, OmittedFields::default()));
        }
        if omitted.iot_edge {
            // Two entries are enough for an Edge device to be refused.
            draft.parent_scopes.extend(parents.into_iter().take(2));
            for scope in &draft.parent_scopes {
                check_length("parentScopes", Some(scope), MAX_SCOPE_CHARS)?;
            }
        }
        Ok((operation, omitted))
    }

    fn omitted_fields(&self) -> OmittedFields {
        let authentication = self.authentication.as_ref();
        let [primary_thumbprint, secondary_thumbprint] =
            authentication.map_or([false; 2], AuthenticationRequest::omitted_thumbprints);
        let thumbprints = OmittedFields {
            primary_thumbprint,
            secondary_thumbprint,
            ..OmittedFields::default()
        };
        if self.is_module() {
            return OmittedFields {
                managed_by: self.managed_by.is_none(),
                ..thumbprints
            };
        }
        OmittedFields {
            // Null is no status, and must not enable a device.
            status: self.status.is_none(),
            status_reason: self.status_reason.is_none(),
            iot_edge: self.iot_edge().is_none(),
            device_scope: self.device_scope.is_none() || self.has_own_scope(),
            parent_scopes: self.parent_scopes.is_none(),
            ..thumbprints
        }
    }

    /// Returns whether `deviceScope` is the device's own scope, which says nothing about its parent.
    fn has_own_scope(&self) -> bool {
        let scope = self.device_scope.as_ref().and_then(Option::as_deref);
        let scope = scope.and_then(|text| EdgeScope::parse(text).ok());
        scope.is_some_and(|scope| Some(scope.device.as_str()) == self.id.as_deref())
    }

    /// Returns whether the line has the shape in which releases before 0.5 export and restore an identity. They omit
    /// a parent or manager that it does not have, and write no `generationId`.
    fn is_from_earlier_export(&self) -> bool {
        let authentication = self.authentication.as_ref();
        self.generation_id.is_none()
            && self.etag.is_some()
            && self.status.is_some()
            && self.status_reason.is_some()
            && authentication.is_some_and(AuthenticationRequest::has_all_fields)
            && (self.is_module() || self.iot_edge().is_some())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::json;

    fn omitted(line: &Value) -> OmittedFields {
        let request: ImportRequest = json::read("the line", &line.to_string()).unwrap();
        request.merging_operation(&Limits::default()).unwrap().1
    }

    #[test]
    fn null_removes_a_reason_or_parent_and_keeps_a_status_or_edge_flag() {
        let nulls = omitted(&json!({
            "id": "d", "status": null, "capabilities": {}, "statusReason": null, "deviceScope": null,
            "parentScopes": null,
        }));
        let expected = OmittedFields {
            status: true,
            iot_edge: true,
            ..OmittedFields::default()
        };
        assert_eq!(nulls, expected);
        let absent = omitted(&json!({"id": "d"}));
        assert!(absent.status_reason && absent.device_scope && absent.parent_scopes);
        assert!(omitted(&json!({"id": "d", "importMode": "create"})).is_empty());
    }

    #[test]
    fn a_line_of_an_earlier_export_describes_the_whole_identity() {
        let mut line = json!({
            "id": "d", "eTag": "AAAAAAAAAAE=", "status": "enabled", "statusReason": null,
            "authentication": {"symmetricKey": {}, "x509Thumbprint": {}, "type": "none"},
            "capabilities": {"iotEdge": false},
        });
        assert!(omitted(&line).is_empty());
        line["generationId"] = "1".into();
        assert!(omitted(&line).device_scope);
    }
}
