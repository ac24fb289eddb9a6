//! Resolves the chain of parents from a device to a gateway. The chain that a client claims is never trusted; it is
//! compared with the resolved one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use roost_model::{
    Authentication, DeviceId, EdgeScope, ErrorCode, GatewayGrant, GatewayProof, Identity,
    IdentityRecord,
};

use crate::node::Context;
use crate::wire::error::HubError;
use crate::wire::gateway::{GatewayView, ReadGateway};

/// The maximum number of gateways above a device, both when its parent is set and when it connects. IoT Edge itself
/// supports five.
pub(crate) const MAX_GATEWAYS: usize = 8;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads and caches Edge devices. Every method fails with 503001 if a device's partition has no leader.
pub(crate) struct Gateways<'a> {
    context: &'a Arc<Context>,
    cache: HashMap<DeviceId, Option<GatewayView>>,
}

impl<'a> Gateways<'a> {
    pub(crate) fn new(context: &'a Arc<Context>) -> Self {
        Self {
            context,
            cache: HashMap::new(),
        }
    }

    /// Returns the device if it is an enabled Edge device.
    pub(crate) async fn get(&mut self, id: &DeviceId) -> Result<Option<&GatewayView>, HubError> {
        if !self.cache.contains_key(id) {
            let partition = self
                .context
                .try_partition_of(&Identity::device(id.clone()))?;
            let view = super::leader(
                self.context,
                partition,
                ReadGateway(id.clone()),
                READ_TIMEOUT,
            )
            .await?;
            self.cache.insert(id.clone(), view);
        }
        Ok(self.cache.get(id).and_then(Option::as_ref))
    }

    async fn get_by_scope(&mut self, scope: &str) -> Result<Option<&GatewayView>, HubError> {
        let Ok(parsed) = EdgeScope::parse(scope) else {
            return Ok(None);
        };
        let view = self.get(&parsed.device).await?;
        Ok(view.filter(|view| view.device.device_scope.as_deref() == Some(scope)))
    }

    /// Returns the scopes from `device` up to `gateway`, which may be the device itself.
    ///
    /// # Errors
    /// 401003 unless a chain of enabled Edge devices leads to `gateway`.
    pub(crate) async fn scopes_up_to(
        &mut self,
        device: &IdentityRecord,
        gateway: &DeviceId,
    ) -> Result<Vec<String>, HubError> {
        let mut next = if device.identity.device == *gateway {
            device.device_scope.clone().filter(|_| device.iot_edge)
        } else {
            device.parent_scopes.first().cloned()
        };
        let mut scopes = Vec::new();
        while let Some(scope) = next.filter(|_| scopes.len() < MAX_GATEWAYS) {
            let Some(view) = self.get_by_scope(&scope).await? else {
                break;
            };
            scopes.push(scope);
            if view.device.identity.device == *gateway {
                return Ok(scopes);
            }
            next = view.device.parent_scopes.first().cloned();
        }
        Err(not_descendant_error(&device.identity, gateway))
    }

    /// Returns whether the grant's chain of gateways is intact and the top gateway's proof is still valid.
    pub(crate) async fn is_grant_valid(&mut self, grant: &GatewayGrant) -> Result<bool, HubError> {
        for (level, scope) in grant.scopes.iter().enumerate() {
            let Some(view) = self.get_by_scope(scope).await? else {
                return Ok(false);
            };
            let is_valid = match grant.scopes.get(level + 1) {
                Some(above) => view.device.parent_scopes.first() == Some(above),
                None => has_proof(view, grant.proof),
            };
            if !is_valid {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn has_proof(view: &GatewayView, proof: GatewayProof) -> bool {
    match proof {
        GatewayProof::Session(epoch) => view.sessions.contains(&epoch),
        GatewayProof::Key(key) => view.hub.as_ref().is_some_and(|hub| {
            let mut signers = [hub, &view.device].into_iter();
            signers.any(|signer| matches!(&signer.authentication, Authentication::Sas(keys) if keys.have(key)))
        }),
    }
}

/// Returns the error for an identity that is not below `gateway`. It does not reveal whether the identity exists.
pub(crate) fn not_descendant_error(identity: &Identity, gateway: &DeviceId) -> HubError {
    let reason = format!(
        "{} is not a device below the gateway {gateway}, through enabled Edge devices",
        identity.device
    );
    HubError::new(ErrorCode::IotHubUnauthorized, reason)
}

/// Compares a client's chain, such as `leaf;child;top` or `top/filter;top`, with the real one. An empty chain passes.
pub(crate) fn check_chain(
    claimed: Option<&str>,
    target: &Identity,
    scopes: &[String],
) -> Result<(), HubError> {
    let normalize =
        |chain: &str| Vec::from_iter(chain.split(';').filter(|part| !part.is_empty())).join(";");
    let claimed = normalize(claimed.unwrap_or_default());
    let above = scopes
        .iter()
        .filter_map(|scope| EdgeScope::parse(scope).ok());
    let above: String = above
        .filter(|scope| scope.device != target.device)
        .map(|scope| format!(";{}", scope.device))
        .collect();
    let device = &target.device;
    let accepted_chains = [
        format!("{target}{above}"),
        format!("{device}{above}"),
        format!("{target};{device}{above}"),
    ];
    if claimed.is_empty()
        || accepted_chains
            .iter()
            .any(|form| normalize(form) == claimed)
    {
        return Ok(());
    }
    let reason = format!("the auth chain {claimed:.300?} does not match the chain of {target}");
    Err(HubError::new(ErrorCode::IotHubUnauthorized, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_auth_chain_must_list_each_device_from_the_target_up_to_the_gateway() {
        let scopes = ["child", "top"].map(|id| format!("ms-azure-iot-edge://{id}-1"));
        let is_accepted = |chain, target: &str, scopes| {
            check_chain(Some(chain), &target.parse().unwrap(), scopes).is_ok()
        };
        assert!(
            is_accepted("leaf;child;top", "leaf", &scopes) && is_accepted(";", "leaf", &scopes)
        );
        assert!(
            is_accepted("top/filter;top", "top/filter", &scopes[1..])
                && is_accepted("top", "top", &scopes[1..])
        );
        for wrong in ["leaf;top", "other;child;top", "leaf;child;top;leaf", "leaf"] {
            assert!(!is_accepted(wrong, "leaf", &scopes), "{wrong}");
        }
    }
}
