//! Checks the body of `PUT /admin/policies/{name}`.

use roost_admin::PolicyRequest;
use roost_model::{Permissions, Role, SymmetricKey};
use roost_service::PolicyDraft;

use crate::error::ApiError;

/// Validates a policy. Errors: ArgumentNull without rights or roles, ArgumentInvalid for an invalid field.
pub(crate) fn check_policy(request: PolicyRequest, name: &str) -> Result<PolicyDraft, ApiError> {
    if request.key_name.is_some_and(|given| given != name) {
        return Err(ApiError::invalid("keyName is not the name in the path"));
    }
    if request.rights.is_none() && request.roles.is_none() {
        return Err(ApiError::missing(
            "rights is required, unless roles is given",
        ));
    }
    let rights = Permissions::parse(&request.rights.unwrap_or_default());
    let mut permissions = rights.map_err(|error| ApiError::invalid(error.to_string()))?;
    for role in request.roles.iter().flatten() {
        let role = role
            .parse::<Role>()
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        permissions = permissions.union(role.into());
    }
    Ok(PolicyDraft {
        name: name.to_owned(),
        permissions,
        primary: key("primaryKey", request.primary_key)?,
        secondary: key("secondaryKey", request.secondary_key)?,
    })
}

fn key(field: &str, text: Option<String>) -> Result<Option<SymmetricKey>, ApiError> {
    text.filter(|text| !text.is_empty())
        .map(|text| SymmetricKey::from_base64(&text))
        .transpose()
        .map_err(|error| ApiError::invalid(format!("{field}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(json: &str) -> Result<PolicyDraft, u32> {
        let request: PolicyRequest = serde_json::from_str(json).unwrap();
        check_policy(request, "p").map_err(|error| error.code().number)
    }

    #[test]
    fn a_policy_requires_rights_and_keys_are_optional() {
        let draft = check(r#"{"rights": "ServiceConnect, registrywrite"}"#).unwrap();
        let expected = Permissions::SERVICE_CONNECT.union(Permissions::REGISTRY_WRITE);
        assert_eq!((draft.permissions, draft.primary), (expected, None));
        let key = SymmetricKey::from_bytes(vec![7; 16]).unwrap();
        let with_key = format!(
            r#"{{"keyName": "p", "rights": "", "primaryKey": "{}"}}"#,
            key.to_base64()
        );
        assert_eq!(check(&with_key).unwrap().primary, Some(key));
    }

    #[test]
    fn an_invalid_request_is_refused() {
        assert_eq!(check("{}"), Err(400_005));
        assert_eq!(check(r#"{"roles": ["admin"]}"#), Err(400_004));
        assert_eq!(check(r#"{"rights": "Everything"}"#), Err(400_004));
        assert_eq!(check(r#"{"rights": "", "keyName": "q"}"#), Err(400_004));
        assert_eq!(
            check(r#"{"rights": "", "primaryKey": "c2hvcnQ="}"#),
            Err(400_004)
        );
    }
}
