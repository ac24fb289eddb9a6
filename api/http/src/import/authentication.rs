//! Resolves the lines whose `authentication` has neither keys nor thumbprints, and so depends on the stored identity.

use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, HubClient};
use roost_model::{Authentication, ErrorCode, Identity, IdentityRecord, Precondition};

use crate::dto::ThumbprintChange;
use crate::error::ApiError;

/// Completes an operation with the stored thumbprints that its line keeps.
///
/// Errors: ArgumentNull if the identity would be `selfSigned` without a thumbprint.
pub(super) async fn change_thumbprints(
    hub: &HubClient,
    operation: &mut BulkOperation,
    change: ThumbprintChange,
) -> Result<(), ApiError> {
    let BulkOperation::Put {
        draft,
        mode,
        precondition,
        ..
    } = operation
    else {
        return Ok(());
    };
    let stored = match *mode {
        PutMode::Create => None,
        _ => read(hub, &draft.identity).await?,
    };
    if change.removes_primary != change.removes_secondary {
        // The removal is decided here, so the line must fail if an earlier line or another client writes first.
        match stored.as_ref().map(|record| record.etag) {
            Some(etag) if precondition.allows(Some(etag)) => {
                *precondition = Precondition::Matches(etag);
            }
            Some(_) => *precondition = Precondition::Never,
            None if *mode == PutMode::CreateOrUpdate => *mode = PutMode::Create,
            None => {}
        }
    }
    let Some(IdentityRecord {
        authentication: Authentication::SelfSigned(mut thumbprints),
        ..
    }) = stored
    else {
        if change.is_self_signed {
            return Err(ApiError::missing(
                "selfSigned needs primaryThumbprint or secondaryThumbprint",
            ));
        }
        return Ok(());
    };
    // If the identity is deleted meanwhile, it must not be created again with keys.
    *mode = PutMode::Update;
    if !change.removes_primary && !change.removes_secondary {
        return Ok(());
    }
    thumbprints.primary.take_if(|_| change.removes_primary);
    thumbprints.secondary.take_if(|_| change.removes_secondary);
    if thumbprints.primary.is_none() && thumbprints.secondary.is_none() {
        return Err(ApiError::missing(
            "no thumbprint would remain: give a new one or another authentication type, or disable the device",
        ));
    }
    draft.authentication = Some(Authentication::SelfSigned(thumbprints));
    Ok(())
}

/// Checks a line whose caller chose `sas` without giving keys, in a mode that generates none for an existing identity.
///
/// Errors: ArgumentNull if the identity exists and has no keys.
pub(super) async fn check_has_keys(
    hub: &HubClient,
    operation: &BulkOperation,
) -> Result<(), ApiError> {
    if let BulkOperation::Put {
        draft,
        mode: PutMode::CreateOrUpdate,
        ..
    } = operation
        && draft.authentication.is_none()
        && let Some(stored) = read(hub, &draft.identity).await?
        && !matches!(stored.authentication, Authentication::Sas(_))
    {
        return Err(ApiError::missing(
            r#"a change to sas needs primaryKey and secondaryKey, or "importMode":"update" to generate them"#,
        ));
    }
    Ok(())
}

async fn read(hub: &HubClient, identity: &Identity) -> Result<Option<IdentityRecord>, ApiError> {
    match hub.identity(identity).await {
        Ok(view) => Ok(Some(view.record)),
        Err(error)
            if matches!(
                error.code(),
                ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound
            ) =>
        {
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}
