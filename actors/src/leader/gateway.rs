//! Authorizes and revokes the sessions that gateways open for other identities.
//!
//! A gateway and its descendants may be in different partitions. To close the race between attach and revocation, a
//! session is rechecked after it commits, and a gateway change is acknowledged only after every leader has revalidated
//! its sessions.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::try_join_all;
use roost_model::identity::EDGE_HUB;
use roost_model::{
    AuthKind, AuthMethod, Authentication, ConnectionEpoch, DeviceId, EdgeScope, ErrorCode,
    GatewayGrant, GatewayProof, Grant, Identity, IdentityRecord, PartitionId, Timestamp,
};

use super::ending::revoke_sessions;
use super::{Leadership, ServeAtLeader};
use crate::ask;
use crate::ask::gateway::{Gateways, not_descendant_error};
use crate::node::auth::{self, Proof};
use crate::wire::credential::Credential;
use crate::wire::error::{Refused, storage_error};
use crate::wire::gateway::{GatewayView, ReadGateway, RevalidateChildren};
use crate::wire::request::Answer;

const REVALIDATION_TIMEOUT: Duration = Duration::from_secs(5);
/// All sessions behind gateways are revalidated this often, in case a leader died between a change and its revocation.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(30);

/// Checks the token of a gateway's `$edgeHub`, and that the identity is below that gateway.
pub(super) async fn verify_token(
    leadership: &Leadership,
    identity: &Identity,
    gateway: DeviceId,
    credential: &Credential,
) -> Result<Proof, Refused> {
    let mut gateways = Gateways::new(&leadership.context);
    let now = leadership.now();
    let Some(GatewayView {
        device,
        hub: Some(hub),
        ..
    }) = gateways.get(&gateway).await?
    else {
        return Err(not_descendant_error(identity, &gateway).into());
    };
    let settings = leadership.settings().ok_or(Refused::NotLeader(None))?;
    let device_keys = match &device.authentication {
        Authentication::Sas(keys) => Some(keys),
        _ => None,
    };
    let trust = leadership.context.trust.of(&settings);
    let rules = auth::TokenRules::for_identity(&leadership.context);
    let gateway_proof =
        auth::verify_device(&settings, &trust, hub, device_keys, credential, rules, now).map_err(
            |error| Refused::rejected(ErrorCode::IotHubUnauthorized, error.explain(now)),
        )?;
    let proof = GatewayProof::Key(
        gateway_proof
            .key
            .ok_or_else(|| not_descendant_error(identity, &gateway))?,
    );
    let scopes = gateways
        .scopes_up_to(&device_of(leadership, identity)?, &gateway)
        .await?;
    Ok(delegated_proof(
        identity,
        GatewayGrant {
            gateway,
            scopes,
            proof,
        },
        gateway_proof.expires_at,
    ))
}

/// Checks that a device is a direct child of a gateway that has this plain MQTT session.
pub(super) async fn verify_child(
    leadership: &Leadership,
    child: &IdentityRecord,
    gateway: &DeviceId,
    session: ConnectionEpoch,
) -> Result<Proof, Refused> {
    let grant = GatewayGrant {
        gateway: gateway.clone(),
        scopes: child.parent_scopes.clone(),
        proof: GatewayProof::Session(session),
    };
    let is_parent = matches!(&grant.scopes[..], [scope] if is_scope_of(scope, gateway));
    if !is_parent
        || !Gateways::new(&leadership.context)
            .is_grant_valid(&grant)
            .await?
    {
        return Err(not_descendant_error(&child.identity, gateway).into());
    }
    Ok(delegated_proof(&child.identity, grant, Proof::NO_EXPIRY))
}

fn delegated_proof(identity: &Identity, grant: GatewayGrant, expires_at: Timestamp) -> Proof {
    Proof {
        method: AuthMethod::new(auth::own_scope(identity), AuthKind::Sas),
        grant: Grant::Gateway(Box::new(grant)),
        key: None,
        expires_at,
    }
}

fn device_of(leadership: &Leadership, identity: &Identity) -> Result<IdentityRecord, Refused> {
    leadership.registered(&Identity::device(identity.device.clone()))
}

fn is_scope_of(scope: &str, device: &DeviceId) -> bool {
    EdgeScope::parse(scope).is_ok_and(|scope| scope.device == *device)
}

/// Whether a gateway may still act for an identity.
pub(super) async fn is_authorized(
    leadership: &Leadership,
    identity: &Identity,
    grant: &GatewayGrant,
) -> Result<bool, Refused> {
    let device = device_of(leadership, identity)?;
    let is_below =
        grant.gateway == identity.device || device.parent_scopes.first() == grant.scopes.first();
    Ok(is_below
        && Gateways::new(&leadership.context)
            .is_grant_valid(grant)
            .await?)
}

/// Returns the gateways whose grants a change to `identities` may revoke. Call it before the change, and
/// [`revoke_descendants`] after.
pub(super) fn gateways_among<'a>(
    leadership: &Leadership,
    identities: impl IntoIterator<Item = &'a Identity>,
) -> Result<Vec<DeviceId>, Refused> {
    let mut gateways = Vec::new();
    for Identity { device, module } in identities {
        let may_sign = module
            .as_ref()
            .is_none_or(|module| module.as_str() == EDGE_HUB);
        let is_edge = |record: IdentityRecord| record.iot_edge;
        if may_sign
            && leadership
                .identity(&Identity::device(device.clone()))?
                .is_some_and(is_edge)
        {
            gateways.push(device.clone());
        }
    }
    Ok(gateways)
}

/// Asks every leader to end the sessions that these gateways no longer authorize.
pub(super) async fn revoke_descendants(
    leadership: &Leadership,
    gateways: Vec<DeviceId>,
) -> Result<(), Refused> {
    let context = &leadership.context;
    let partitions = (0..context.partition_count()).filter(|_| !gateways.is_empty());
    let ask = |id| {
        ask::leader(
            context,
            PartitionId(id),
            RevalidateChildren(gateways.clone()),
            REVALIDATION_TIMEOUT,
        )
    };
    // The change is committed and not idempotent, so return an error that is not retried.
    try_join_all(Vec::from_iter(partitions.map(ask)))
        .await
        .map(drop)
        .map_err(|_| Refused::Unknown)
}

/// Leader task: revalidates all sessions that gateways have opened.
pub(super) async fn revalidate_children(leadership: Leadership) {
    loop {
        tokio::time::sleep(REVALIDATION_INTERVAL).await;
        if let Err(refused) = revalidate(&leadership, |_| true).await {
            tracing::debug!(?refused, "sessions behind gateways were not revalidated");
        }
    }
}

async fn revalidate(
    leadership: &Leadership,
    should_check: impl Fn(&GatewayGrant) -> bool,
) -> Result<(), Refused> {
    let grants = leadership.read(|reader| Ok(reader.gateway_grants()));
    let mut gateways = Gateways::new(&leadership.context);
    let mut revoked = BTreeSet::new();
    for grant in grants.await? {
        if should_check(&grant) && !gateways.is_grant_valid(&grant).await? {
            revoked.insert(grant);
        }
    }
    if revoked.is_empty() {
        return Ok(());
    }
    let sessions = leadership.read(move |reader| {
        reader.session_names_where(
            |session| matches!(&session.grant, Grant::Gateway(grant) if revoked.contains(&**grant)),
        )
    });
    revoke_sessions(leadership, &sessions.await?).await
}

impl ServeAtLeader for RevalidateChildren {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let changed = BTreeSet::from_iter(self.0);
        let is_changed = |scope: &String| {
            EdgeScope::parse(scope).is_ok_and(|scope| changed.contains(&scope.device))
        };
        leadership.barrier().await?;
        revalidate(leadership, |grant| grant.scopes.iter().any(is_changed)).await
    }
}

impl ServeAtLeader for ReadGateway {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let reader = leadership.reader();
        let found = leadership.identity(&Identity::device(self.0.clone()))?;
        let Some(device) = found.filter(|device| device.iot_edge && device.is_enabled()) else {
            return Ok(None);
        };
        let modules = reader.modules(&self.0).map_err(storage_error)?;
        let sessions = modules
            .iter()
            .chain([&device])
            .filter_map(|record| reader.session(&record.identity));
        let sessions = sessions.map(|session| session.epoch).collect();
        let is_hub = |module: &IdentityRecord| {
            module
                .identity
                .module
                .as_ref()
                .is_some_and(|id| id.as_str() == EDGE_HUB)
        };
        Ok(Some(GatewayView {
            device,
            hub: modules.into_iter().find(is_hub),
            sessions,
        }))
    }
}
