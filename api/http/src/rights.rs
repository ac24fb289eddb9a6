//! The permissions that a registry operation needs besides RegistryWrite.

use roost_actors::PutMode;
use roost_actors::client::BulkOperation;
use roost_model::ErrorCode;
use roost_model::twin::{SectionChange, TwinUpdate};

use crate::error::ApiError;

/// Lets an operation change a twin only if its caller may do so at `/twins` as well.
///
/// IoT Hub asks for ServiceConnect to change desired properties, and for RegistryWrite to change identities (its
/// guides "Get started with device twins" and "Schedule jobs on multiple devices").
///
/// Errors: IotHubUnauthorizedAccess.
pub(crate) fn check_twin(operation: &BulkOperation, can_write_twins: bool) -> Result<(), ApiError> {
    if can_write_twins || !changes_twin(operation) {
        return Ok(());
    }
    let text = "tags and properties need a policy with ServiceConnect as well, or the role \
        twin-contributor: use such a credential, or omit them; to import an export without its twins, \
        filter it with jq -c 'del(.tags, .properties, .twinETag)'";
    Err(ApiError::new(ErrorCode::IotHubUnauthorizedAccess, text))
}

fn changes_twin(operation: &BulkOperation) -> bool {
    match operation {
        BulkOperation::UpdateTwin { .. } => true,
        BulkOperation::Delete { .. } => false,
        // SDKs send empty twin sections even if the user has set none.
        BulkOperation::Put { mode, twin, .. } => twin
            .as_ref()
            .is_some_and(|twin| *mode != PutMode::Create || !is_blank(&twin.update)),
    }
}

fn is_blank(update: &TwinUpdate) -> bool {
    let sections = [&update.tags, &update.desired, &update.reported];
    sections
        .into_iter()
        .flatten()
        .all(|section| matches!(section, SectionChange::Replace(section) if section.is_empty()))
}

#[cfg(test)]
mod tests {
    use roost_model::Limits;

    use super::check_twin;
    use crate::dto::ImportRequest;
    use crate::json;

    fn code(line: &str, can_write_twins: bool) -> Option<u32> {
        let request: ImportRequest = json::read("the line", line).unwrap();
        let operation = request.operation(&Limits::default()).unwrap();
        let checked = check_twin(&operation, can_write_twins);
        checked.err().map(|error| error.code().number)
    }

    #[test]
    fn changing_a_twin_needs_the_permission_of_the_twin_routes() {
        for line in [
            r#"{"id":"d","importMode":"updateTwin","tags":{"a":1}}"#,
            r#"{"id":"d","importMode":"updateTwin"}"#,
            r#"{"id":"d","importMode":"create","tags":{"a":1}}"#,
            r#"{"id":"d","properties":{"desired":{"a":1}}}"#,
            r#"{"id":"d","properties":{"reported":{"a":1}}}"#,
            r#"{"id":"d","importMode":"update","tags":{}}"#,
        ] {
            assert_eq!(code(line, false), Some(401_002), "{line}");
            assert_eq!(code(line, true), None, "{line}");
        }
    }

    #[test]
    fn operations_without_a_twin_need_no_twin_permission() {
        for line in [
            r#"{"id":"d"}"#,
            r#"{"id":"d","importMode":"update","tags":null,"properties":{}}"#,
            r#"{"id":"d","importMode":"delete","tags":{"a":1}}"#,
            r#"{"id":"d","importMode":"create","tags":{},"properties":{"desired":{},"reported":{}}}"#,
        ] {
            assert_eq!(code(line, false), None, "{line}");
        }
    }
}
