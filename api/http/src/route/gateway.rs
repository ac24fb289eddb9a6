//! `/devices/{id}/modules/$edgeHub/…`: the requests that an IoT Edge gateway makes for itself and its descendants.
//!
//! The token of `$edgeHub` is verified before these handlers run. A request names a chain of ids from its target up to
//! the gateway, such as `leaf;child;top`, which must agree with the parents in the registry.
//!
//! Source: `Azure/iotedge`, `NestedDeviceScopeApiClient.cs`, `DeviceScopeApiClient.cs` and
//! `RegistryOnBehalfOfApiClient.cs`.

mod on_behalf;
mod scope;

use roost_model::{DeviceId, ErrorCode, Identity, ModuleId};

use super::row::routes;
use crate::call::Call;
use crate::error::ApiError;

routes! {
    POST "/devices/{id}/modules/$edgeHub/devicesAndModulesInTargetDeviceScope" Gateway => scope::list_of_target
        {bounds(Buffered, Registry, NoGrowth)},
    POST "/devices/{id}/modules/$edgeHub/getDeviceAndModuleOnBehalfOf"         Gateway => scope::get_on_behalf
        {bounds(Buffered, Registry, NoGrowth)},
    GET  "/devices/{id}/modules/$edgeHub/devicesAndModulesInDeviceScope"       Gateway => scope::list
        ["continuationToken"] {bounds(NoBody, Registry, NoGrowth)},
    GET  "/devices/{id}/modules/$edgeHub/deviceAndModuleInDeviceScope"         Gateway => scope::get
        ["targetDeviceId" "targetModuleId"] {bounds(NoBody, Registry, NoGrowth)},
    POST "/devices/{id}/modules/$edgeHub/getModulesOnTargetDevice"             Gateway => on_behalf::list
        {bounds(Buffered, Registry, NoGrowth)},
    POST "/devices/{id}/modules/$edgeHub/getModuleOnBehalfOf"                  Gateway => on_behalf::get
        {bounds(Buffered, Registry, NoGrowth)},
    PUT  "/devices/{id}/modules/$edgeHub/putModuleOnBehalfOf"                  Gateway => on_behalf::put
        {audit("create module"), audit_update("update module"), bounds(Buffered, Registry, Identities)},
    POST "/devices/{id}/modules/$edgeHub/deleteModuleOnBehalfOf"               Gateway => on_behalf::delete
        {audit("delete module"), bounds(Buffered, Registry, NoGrowth)},
}

/// Returns the first device of a chain, if it is the calling gateway or one of its descendants.
///
/// Errors: IotHubUnauthorized for a wrong chain, and for a device that is unknown or not below the gateway.
async fn authorize_target(call: &Call, chain: &str) -> Result<DeviceId, ApiError> {
    let first = chain.split(';').find(|id| !id.is_empty());
    let target = DeviceId::parse(first.unwrap_or_default());
    let target = target.map_err(|error| ApiError::invalid(format!("authChain: {error}")))?;
    check_descendant(call, &call.device_id()?, &target, Some(chain)).await?;
    Ok(target)
}

/// Errors: IotHubUnauthorized unless the target is the gateway or one of its descendants. The cause is only logged, so
/// that a gateway cannot probe for device ids.
async fn check_descendant(
    call: &Call,
    gateway: &DeviceId,
    target: &DeviceId,
    chain: Option<&str>,
) -> Result<(), ApiError> {
    let target = Identity::device(target.clone());
    match call.hub().verify_chain(gateway, &target, chain).await {
        Ok(()) => Ok(()),
        Err(error) if matches!(error.code().http_status(), 401 | 404) => {
            let text = "the gateway may not act for this device";
            Err(ApiError::new(ErrorCode::IotHubUnauthorized, text).because(error))
        }
        Err(error) => Err(error.into()),
    }
}

fn module_id(field: &str, text: &str) -> Result<ModuleId, ApiError> {
    ModuleId::parse(text).map_err(|error| ApiError::invalid(format!("{field}: {error}")))
}
