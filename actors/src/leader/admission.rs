//! Checks a device's credential against the registry and the hub's settings.

use roost_cluster::blocking;
use roost_model::device_stream::is_agent;
use roost_model::history::protocol_name;
use roost_model::issued::time_of_issue;
use roost_model::{
    AuthKind, AuthScope, Authentication, CertificateError, ConnectionEpoch, ErrorCode, Grant,
    Identity, IdentityRecord, Status, SymmetricKeys,
};
use roost_partition::{Detach, DetachReason};

use super::{Leadership, gateway};
use crate::node::auth;
use crate::node::auth::{Proof, TokenRules};
use crate::wire::credential::Credential;
use crate::wire::error::{Refused, storage_error};
use crate::wire::session::AttachSession;

/// Authenticates a new session as [`admit`] does. Only AMQP can limit a session to the endpoint of its token.
pub(super) async fn admit_session(
    leadership: &Leadership,
    request: &AttachSession,
) -> Result<(IdentityRecord, Proof), Refused> {
    let rules = match protocol_name(request.protocol) {
        "amqp" | "amqp-ws" => TokenRules::for_endpoint(&leadership.context),
        _ => TokenRules::for_identity(&leadership.context),
    };
    admit(leadership, &request.identity, &request.credential, rules).await
}

/// Authenticates an HTTPS request or an AMQP token as [`admit`] does. The protocol's server checks the token's endpoint.
pub(super) async fn admit_to_endpoint(
    leadership: &Leadership,
    identity: &Identity,
    credential: &Credential,
) -> Result<(IdentityRecord, Proof), Refused> {
    let rules = TokenRules::for_endpoint(&leadership.context);
    admit(leadership, identity, credential, rules).await
}

/// Authenticates a device and checks that it is enabled. Returns its record and how it authenticated.
///
/// A failed check is repeated after a read barrier, which confirms that this node still leads, because a deposed leader
/// has stale tables and a refused device may never retry. A successful check needs no barrier, because `apply` checks
/// again.
///
/// Only a valid credential reveals that an identity is disabled. See [`crate::auth::stranger`] for unknown identities.
async fn admit(
    leadership: &Leadership,
    identity: &Identity,
    credential: &Credential,
    rules: TokenRules,
) -> Result<(IdentityRecord, Proof), Refused> {
    match check_admission(leadership, identity, credential, rules).await {
        Err(Refused::Rejected { .. }) => {
            leadership.barrier().await?;
            check_admission(leadership, identity, credential, rules).await
        }
        checked => checked,
    }
}

async fn check_admission(
    leadership: &Leadership,
    identity: &Identity,
    credential: &Credential,
    rules: TokenRules,
) -> Result<(IdentityRecord, Proof), Refused> {
    let record = leadership.registered(identity)?;
    let verified = match auth::gateway_of(credential, identity) {
        Some(gateway) => gateway::verify_token(leadership, identity, gateway, credential).await,
        None => verify_with_rules(leadership, &record, credential, rules).await,
    };
    let proof = match verified {
        Err(refused) => match (credential, device_of_agent(leadership, identity)?) {
            (Credential::Certificate(_), Some(device)) => {
                verify_credential(leadership, &device, credential).await?
            }
            _ => return Err(refused),
        },
        Ok(proof) => proof,
    };
    check_enabled(leadership, &record)?;
    Ok((record, proof))
}

/// Returns the device of an agent module, which may log in with that device's certificate. `None` for any other
/// identity.
pub(super) fn device_of_agent(
    leadership: &Leadership,
    identity: &Identity,
) -> Result<Option<IdentityRecord>, Refused> {
    if !is_agent(identity) {
        return Ok(None);
    }
    leadership.identity(&Identity::device(identity.device.clone()))
}

/// Returns the identity's record if it exists and is enabled.
pub(crate) fn enabled_record(
    leadership: &Leadership,
    identity: &Identity,
) -> Result<IdentityRecord, Refused> {
    let record = leadership.registered(identity)?;
    check_enabled(leadership, &record)?;
    Ok(record)
}

/// Fails if the identity, or a module's device, is disabled.
fn check_enabled(leadership: &Leadership, record: &IdentityRecord) -> Result<(), Refused> {
    let identity = &record.identity;
    if record.effective_status(|device| leadership.identity(device))? == Status::Enabled {
        Ok(())
    } else {
        Err(Refused::rejected(
            ErrorCode::DeviceDisabled,
            format!("{identity} is disabled"),
        ))
    }
}

/// Checks a device's credential against its record and the hub's policies and CAs.
pub(super) async fn verify_credential(
    leadership: &Leadership,
    record: &IdentityRecord,
    credential: &Credential,
) -> Result<Proof, Refused> {
    let rules = TokenRules::for_identity(&leadership.context);
    verify_with_rules(leadership, record, credential, rules).await
}

async fn verify_with_rules(
    leadership: &Leadership,
    record: &IdentityRecord,
    credential: &Credential,
    rules: TokenRules,
) -> Result<Proof, Refused> {
    let settings = leadership.settings().ok_or(Refused::NotLeader(None))?;
    let trust = leadership.context.trust.of(&settings);
    let device_keys = device_keys(leadership, &record.identity)?;
    let now = leadership.now();
    let completed = super::intermediates::complete_chain(leadership, record, credential)?;
    let credential = completed.as_ref().unwrap_or(credential);
    let verified = if credential.is_expensive_to_verify() {
        let record = record.clone();
        let credential = credential.clone();
        let verify = move || {
            let keys = device_keys.as_ref();
            auth::verify_device(&settings, &trust, &record, keys, &credential, rules, now)
        };
        blocking::run(verify).await.map_err(|_| Refused::Unknown)?
    } else {
        let keys = device_keys.as_ref();
        auth::verify_device(&settings, &trust, record, keys, credential, rules, now)
    };
    let proof = verified
        .map_err(|error| Refused::rejected(ErrorCode::IotHubUnauthorized, error.explain(now)))?;
    check_not_revoked(leadership, &record.identity, &proof.grant)?;
    Ok(proof)
}

/// Fails if the grant is for a certificate that the hub has issued to the identity's device, and has revoked.
pub(super) fn check_not_revoked(
    leadership: &Leadership,
    identity: &Identity,
    grant: &Grant,
) -> Result<(), Refused> {
    if let Grant::Authority(grant) = grant
        && let Some(leaf) = grant.path.first()
        && time_of_issue(leaf).is_some()
        && let Some(record) = leadership
            .reader()
            .certificates(&identity.device)
            .map_err(storage_error)?
        && record.is_revoked(leaf)
    {
        let reason = CertificateError::Revoked(leaf.serial_text()).to_string();
        return Err(Refused::rejected(ErrorCode::IotHubUnauthorized, reason));
    }
    Ok(())
}

/// The keys of a module's device, which may sign for the module.
fn device_keys(
    leadership: &Leadership,
    identity: &Identity,
) -> Result<Option<SymmetricKeys>, Refused> {
    if !identity.is_module() {
        return Ok(None);
    }
    let device = leadership.identity(&Identity::device(identity.device.clone()))?;
    Ok(match device.map(|device| device.authentication) {
        Some(Authentication::Sas(keys)) => Some(keys),
        _ => None,
    })
}

/// Returns `false` if a module used a credential that its device no longer has. The two records change independently.
async fn has_device_credential(
    leadership: &Leadership,
    identity: &Identity,
    credential: &Credential,
    proof: &Proof,
) -> Result<bool, Refused> {
    if !identity.is_module() || proof.method.scope != AuthScope::Device {
        return Ok(true);
    }
    if proof.method.kind == AuthKind::X509 {
        let Some(device) = device_of_agent(leadership, identity)? else {
            return Ok(false);
        };
        return Ok(verify_credential(leadership, &device, credential)
            .await
            .is_ok());
    }
    let keys = device_keys(leadership, identity)?;
    Ok(keys.is_some_and(|keys| proof.key.is_some_and(|key| keys.have(key))))
}

/// Ends a new session whose credential was revoked while it was attaching. `apply` cannot detect this: policies and CAs
/// are not in the partition's log, and a device's keys are not in its modules' records. Revalidation covers the
/// sessions granted before it ran; this check covers the later ones. `credential` is `None` if it was verified against
/// the same record that `apply` compared.
pub(crate) async fn recheck_grant(
    leadership: &Leadership,
    identity: &Identity,
    epoch: ConnectionEpoch,
    credential: Option<&Credential>,
    proof: &Proof,
) -> Result<(), Refused> {
    let settings = leadership.settings().ok_or(Refused::NotLeader(None))?;
    let trust = leadership.context.trust.of(&settings);
    let is_valid = match (&proof.grant, credential) {
        (Grant::Gateway(grant), _) => gateway::is_authorized(leadership, identity, grant).await?,
        (_, Some(credential)) => {
            has_device_credential(leadership, identity, credential, proof).await?
        }
        (_, None) => true,
    };
    if is_valid && settings.grants(&proof.grant, &trust) {
        return Ok(());
    }
    let detach = Detach {
        identity: identity.clone(),
        epoch,
        why: DetachReason::Revoked,
    };
    leadership.propose(detach).await?;
    Err(Refused::rejected(
        ErrorCode::IotHubUnauthorized,
        "the credential was revoked while the device connected",
    ))
}
