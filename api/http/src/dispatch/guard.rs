//! Authorizes the caller of a route.

use std::fmt;

use actix_web::http::header;
use actix_web::{HttpMessage, HttpRequest};
use futures::future::LocalBoxFuture;
use roost_actors::auth::AuthError;
use roost_edge::{Credential, Edge, Principal, Refusal};
use roost_model::customer::OwnDevices;
use roost_model::oidc::ID_TOKEN_HEADER;
use roost_model::{
    Actions, DeviceId, ErrorCode, Identity, ModuleId, Permissions, Role, SasToken, Status,
};
use roost_service::prelude::*;

use super::expiry::PresentedToken;
use crate::audit::Record;
use crate::call::Call;
use crate::certificate;
use crate::error::ApiError;
use crate::params::Params;
use crate::route::{Access, Reach, Route};
use crate::router::{self, Match};

/// Checks that the caller may perform the action that the route requires. A device that manages its own modules
/// is authenticated by its device credential instead.
pub(super) async fn guard(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Result<Option<Principal>, ApiError> {
    if matches!(found.route.access, Access::Device | Access::Gateway) {
        check_token_endpoint(request, found, edge)?;
    }
    if found.route.access == Access::Gateway {
        return authorize_gateway(request, found, edge).await.map(|()| None);
    }
    let Some(needed) = found.route.access.actions() else {
        return Ok(None);
    };
    let authorization = authorization(request);
    if is_module_owner(request, found.route.access) {
        check_token_endpoint(request, found, edge)?;
        authorize_module_owner(request, found, edge).await?;
        return Ok(None);
    }
    let resource = router::resource(found.route.template, &found.params);
    let signed_in = request.extensions().get::<Principal>().cloned();
    let principal = match (found.route.access, signed_in) {
        (Access::Operator, _) => {
            return Ok(Some(edge.authorize_operator(
                authorization,
                &resource,
                Permissions::ALL,
            )?));
        }
        (_, Some(principal)) => principal,
        (_, None) => {
            if let Some(loading) = authorization.and_then(|token| edge.load_signing_key(token)) {
                loading.await?;
            }
            let principal = edge.authorize_actions(authorization, &resource, Actions::NONE)?;
            let id_token = request.headers().get(ID_TOKEN_HEADER);
            match authorization.zip(id_token.and_then(|token| token.to_str().ok())) {
                Some((access, id)) => Box::pin(edge.add_id_token(principal, access, id)).await?,
                None => principal,
            }
        }
    };
    // Record the caller first, so that the audit log names it even if permission is denied.
    Record::set_caller(request, Some(&principal), "");
    let other_right = found.route.other_right();
    if let Some(right) = other_right.filter(|right| principal.permissions.contains(*right))
        && !principal.permissions.allows_all(needed)
    {
        return Ok(Some(principal.relying_on_right(right)));
    }
    if found.route.reach().is_some() && !principal.permissions.allows_all(needed) {
        if let Some(limited) = principal.limited_to(needed) {
            return Ok(Some(limited));
        }
        let cause = needed
            .iter()
            .map(|it| format!("this needs the role {}", Role::least_for(it)));
        if let Some(refusal) = principal.beyond_customers(&String::from_iter(cause)) {
            return Err(refusal.into());
        }
    }
    Ok(Some(principal.require(needed)?))
}

/// Returns the devices of a route with [`Reach::OwnDevice`], if they all belong to the customers of a limited request.
pub(super) async fn own_devices(call: &Call, route: &Route) -> Result<OwnDevices, ApiError> {
    let Some(customers) = call
        .customers()
        .filter(|_| route.reach() == Some(Reach::OwnDevice))
    else {
        return Ok(OwnDevices::new());
    };
    let in_query = call
        .query
        .all("device")
        .filter(|_| route.query.contains(&"device"));
    let ids = Some(call.params.get("id"))
        .filter(|it| !it.is_empty())
        .into_iter()
        .chain(in_query);
    let devices: Result<Vec<_>, _> = ids.map(DeviceId::parse).collect();
    let devices = devices.map_err(|error| ApiError::invalid(error.to_string()))?;
    if devices.is_empty() {
        call.require_whole_hub("this request must name a device")?;
    }
    Ok(call.hub().require_own_devices(customers, devices).await?)
}

/// Returns a future that repeats [`guard`], if the caller is a gateway or a module's device. The handlers of other
/// devices' routes check the credential themselves.
pub(super) fn device_check(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Option<LocalBoxFuture<'static, Result<(), ApiError>>> {
    let access = found.route.access;
    if access != Access::Gateway && !is_module_owner(request, access) {
        return None;
    }
    let (request, found, edge) = (request.clone(), found.clone(), edge.clone());
    Some(Box::pin(async move {
        guard(&request, &found, &edge).await.map(drop)
    }))
}

/// Checks that a device's credential was not revoked while its request waited. The token may have expired meanwhile.
pub(super) async fn revalidate_device(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
    token: &PresentedToken,
    device: &Identity,
) -> Result<(), ApiError> {
    let Some(token) = token.expired_since_arrival(edge) else {
        return guard(request, found, edge).await.map(drop);
    };
    let signer = match found.route.access {
        Access::Gateway => edge_hub(device.device.clone())?,
        _ => device.clone(),
    };
    let checked = async {
        edge.token_signer(&signer, token).await?;
        match edge.client().identity(device).await?.record.status {
            Status::Enabled => Ok(()),
            Status::Disabled => Err(Refusal::new(
                ErrorCode::DeviceDisabled,
                format!("{device} is disabled"),
            )),
        }
    };
    checked.await.map_err(conceal_unknown_identity)
}

/// Returns whether a device calls a route for its modules with its own credential.
pub(super) fn is_module_owner(request: &HttpRequest, access: Access) -> bool {
    access.is_for_module_owners() && is_device_credential(request, authorization(request))
}

/// Refuses a token that is limited to another endpoint of a device or module. All other checks are made by the leader
/// of the identity's partition.
fn check_token_endpoint(request: &HttpRequest, found: &Match, edge: &Edge) -> Result<(), ApiError> {
    let resource = router::resource(found.route.template, &found.params);
    let token = authorization(request).and_then(|token| SasToken::parse(token).ok());
    if token.is_none_or(|token| token.allows_endpoint_of(&resource)) {
        return Ok(());
    }
    let refusal = Refusal::from(AuthError::OtherResource);
    if let Some(identity) = identity(&found.params) {
        edge.note_claim(&identity, &refusal);
        certificate::record_refusal(request, edge, &identity, &refusal);
    }
    Err(refusal.into())
}

/// Returns whether a credential is a device's own: a certificate, or a token that names no policy.
fn is_device_credential(request: &HttpRequest, authorization: Option<&str>) -> bool {
    match authorization.filter(|token| !token.trim().is_empty()) {
        Some(token) => SasToken::parse(token).is_ok_and(|token| token.policy().is_none()),
        None => certificate::client_chain(request).is_some(),
    }
}

async fn authorize_module_owner(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Result<(), ApiError> {
    let device = DeviceId::parse(found.params.get("id"));
    let device = device.map_err(|error| ApiError::invalid(error.to_string()))?;
    let credential = certificate::credential(request)?;
    let verified = edge.client().verify_module_owner(&device, credential);
    verified.await.map_err(|error| match error.code() {
        // Return the same error for both, so that a wrong credential cannot probe for device ids.
        ErrorCode::IotHubUnauthorized | ErrorCode::DeviceNotFound => not_accepted(error),
        _ => error.into(),
    })
}

/// Checks the token of a gateway's `$edgeHub`. A policy's token is not accepted: DeviceConnect does not permit reading
/// keys.
async fn authorize_gateway(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Result<(), ApiError> {
    let token = authorization(request).filter(|token| is_device_credential(request, Some(token)));
    let token = token.ok_or_else(|| not_accepted("the request has no token of $edgeHub"))?;
    let device = DeviceId::parse(found.params.get("id"));
    let device = device.map_err(|error| ApiError::invalid(error.to_string()))?;
    let host = edge.hub();
    let credential = Credential::Sas(token.to_owned());
    let gateway = edge_hub(device)?;
    edge.admit(gateway.clone(), host.as_str(), credential)
        .await
        .inspect_err(|refusal| certificate::record_refusal(request, edge, &gateway, refusal))
        .map_err(conceal_unknown_identity)
}

fn edge_hub(gateway: DeviceId) -> Result<Identity, ApiError> {
    let module = ModuleId::parse("$edgeHub").map_err(ApiError::internal)?;
    Ok(Identity::module(gateway, module))
}

fn conceal_unknown_identity(refusal: Refusal) -> ApiError {
    match refusal.code().http_status() {
        404 => not_accepted(refusal),
        _ => refusal.into(),
    }
}

fn not_accepted(reason: impl fmt::Display) -> ApiError {
    let text = "the credentials were not accepted";
    ApiError::new(ErrorCode::IotHubUnauthorized, text).because(reason)
}

pub(super) fn authorization(request: &HttpRequest) -> Option<&str> {
    request.headers().get(header::AUTHORIZATION)?.to_str().ok()
}

/// Returns the device or module in the path of a device's route.
pub(super) fn identity(params: &Params) -> Option<Identity> {
    let device = DeviceId::parse(params.get("id")).ok()?;
    Some(match params.get("mid") {
        "" => Identity::device(device),
        module => Identity::module(device, ModuleId::parse(module).ok()?),
    })
}
