//! Registry operations on one identity.

use roost_model::{Authentication, ErrorCode, Status};
use roost_partition::operation::Output;
use roost_partition::{CreateIdentity, DeleteIdentity, EdgeKeys, NewIdentity, UpdateIdentity};

use super::{close_revoked, identity_view, with_code};
use crate::leader::Leadership;
use crate::leader::certificates::deleting_certificates;
use crate::leader::device_stream::revalidate_streams;
use crate::leader::gateway::{gateways_among, revoke_descendants};
use crate::leader::identity_quota::remaining_quota;
use crate::leader::revocation::revoke_module_sessions;
use crate::node::random::symmetric_keys;
use crate::wire::error::{Refused, storage_error};
use crate::wire::registry::{ChangeIdentity, IdentityDraft, IdentityView, RemoveIdentity};

/// Registers an identity. Missing keys are generated before the operation is proposed.
pub(crate) async fn create_identity(
    leadership: Leadership,
    draft: IdentityDraft,
) -> Result<IdentityView, Refused> {
    let reader = leadership.reader();
    if let Some(reason) = reader
        .refuses_new_id(&draft.identity)
        .map_err(storage_error)?
    {
        return Err(Refused::rejected(
            ErrorCode::ArgumentInvalid,
            reason.to_string(),
        ));
    }
    let authentication = match draft.authentication.clone() {
        Some(authentication) => authentication,
        None => Authentication::Sas(symmetric_keys()?),
    };
    let edge = edge_keys(&draft)?;
    let operation = CreateIdentity {
        draft: new_identity(draft, authentication, edge),
        limits: remaining_quota(&leadership).await,
    };
    let record = leadership.propose(operation).await?;
    Ok(IdentityView::new(*record, false, 0))
}

/// Updates an identity, and closes the sessions that the update revokes.
pub(crate) async fn update_identity(
    leadership: Leadership,
    request: ChangeIdentity,
) -> Result<IdentityView, Refused> {
    let ChangeIdentity {
        draft,
        precondition,
    } = request;
    let edge = edge_keys(&draft)?;
    let gateways = gateways_among(&leadership, [&draft.identity])?;
    let disabled = draft.status == Status::Disabled;
    let operation = UpdateIdentity {
        identity: draft.identity,
        precondition,
        status: draft.status,
        status_reason: draft.status_reason,
        authentication: draft.authentication,
        edge,
        device_scope: draft.device_scope,
        parent_scopes: draft.parent_scopes,
        managed_by: draft.managed_by,
    };
    let updated = leadership.propose(operation).await?;
    let code = if disabled {
        ErrorCode::DeviceDisabled
    } else {
        ErrorCode::IotHubUnauthorized
    };
    close_revoked(&leadership, with_code(updated.ended, code)).await;
    revalidate_streams(&leadership, vec![updated.record.identity.device.clone()]).await;
    revoke_module_sessions(&leadership, std::slice::from_ref(&updated.record)).await?;
    revoke_descendants(&leadership, gateways).await?;
    identity_view(leadership.reader(), updated.record)
}

/// Deletes an identity, including a device's modules, and closes their sessions.
pub(crate) async fn delete_identity(
    leadership: Leadership,
    request: RemoveIdentity,
) -> Result<(), Refused> {
    let RemoveIdentity {
        identity,
        precondition,
    } = request;
    let device = identity.device.clone();
    let gateways = gateways_among(&leadership, [&identity])?;
    let delete = DeleteIdentity {
        identity,
        precondition,
    };
    let operation = deleting_certificates(&leadership)(delete.into());
    let (Output::DeleteIdentity(deleted) | Output::DeleteWithCertificates(deleted)) =
        leadership.propose(operation).await?
    else {
        return Err(Refused::Unknown);
    };
    close_revoked(
        &leadership,
        with_code(deleted.ended, ErrorCode::DeviceNotFound),
    )
    .await;
    revalidate_streams(&leadership, vec![device]).await;
    revoke_descendants(&leadership, gateways).await
}

/// Generates keys for an Edge device's system modules. Returns `None` for other identities.
pub(crate) fn edge_keys(draft: &IdentityDraft) -> Result<Option<Box<EdgeKeys>>, Refused> {
    if !draft.iot_edge {
        return Ok(None);
    }
    Ok(Some(Box::new(EdgeKeys {
        agent: symmetric_keys()?,
        hub: symmetric_keys()?,
    })))
}

pub(crate) fn new_identity(
    draft: IdentityDraft,
    authentication: Authentication,
    edge: Option<Box<EdgeKeys>>,
) -> NewIdentity {
    NewIdentity {
        identity: draft.identity,
        status: draft.status,
        status_reason: draft.status_reason,
        authentication,
        edge,
        device_scope: draft.device_scope,
        parent_scopes: draft.parent_scopes,
        managed_by: draft.managed_by,
    }
}
