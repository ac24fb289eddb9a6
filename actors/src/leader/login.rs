//! Logins of plain MQTT devices at their leader.

pub(super) mod wills;

use roost_model::document::MqttSettings;
use roost_model::plain::TOPIC_PROPERTY;
use roost_model::{
    AuthKind, AuthMethod, ErrorCode, Event, Grant, Identity, IdentityRecord, KeyFingerprint,
};
use roost_partition::SetLogin;
use roost_partition::operation::SetRetainedLimits;

use super::admission::{enabled_record, verify_credential};
use super::gateway::{gateways_among, revoke_descendants};
use super::{Leadership, ServeAtLeader};
use crate::node::auth::{Proof, own_scope};
use crate::wire::credential::Credential;
use crate::wire::entries::{LoginView, ReadLogin, SetLogins};
use crate::wire::error::{ItemFailure, Refused, storage_error};
use crate::wire::request::Answer;
use crate::wire::session::CloseReason;

/// Checks that the device of an identity still has the login that its edge has read. Returns the device's record, whose
/// ETag lets `apply` detect a later change.
pub(super) async fn admit_login(
    leadership: &Leadership,
    identity: &Identity,
    (profile, password): (&str, Option<KeyFingerprint>),
    credential: &Credential,
) -> Result<(IdentityRecord, Proof), Refused> {
    let device = enabled_record(leadership, &Identity::device(identity.device.clone()))?;
    let login = leadership
        .reader()
        .login(&identity.device)
        .map_err(storage_error)?;
    if !login.is_some_and(|login| login.admits(Some(profile), password)) {
        let reason = "the login was changed while the device connected";
        return Err(Refused::rejected(ErrorCode::ServiceUnavailable, reason));
    }
    let proof = match password {
        None => verify_credential(leadership, &device, credential).await?,
        Some(_) => Proof {
            method: AuthMethod::new(own_scope(identity), AuthKind::Sas),
            grant: Grant::Password,
            key: password,
            expires_at: Proof::NO_EXPIRY,
        },
    };
    Ok((device, proof))
}

/// Refuses a message without a topic for a device that has a profile, to which it could never be delivered.
pub(super) fn check_has_topic(
    leadership: &Leadership,
    identity: &Identity,
    message: &Event,
) -> Result<(), Refused> {
    if identity.is_module()
        || message
            .properties
            .iter()
            .any(|(name, _)| name == TOPIC_PROPERTY)
    {
        return Ok(());
    }
    let login = leadership
        .reader()
        .login(&identity.device)
        .map_err(storage_error)?;
    match login.and_then(|login| login.profile) {
        Some(profile) => Err(Refused::rejected(
            ErrorCode::ArgumentInvalid,
            format!(
                "{identity} has the profile {profile}, so a message for it needs the property {TOPIC_PROPERTY}"
            ),
        )),
        None => Ok(()),
    }
}

/// Replicates the hub's limits on retained messages through the partition's log, so that `apply` can enforce them.
pub(super) async fn store_retained_limits(leadership: &Leadership) -> Result<(), Refused> {
    let configured = leadership
        .context
        .stored::<MqttSettings>()
        .retained_limits();
    let stored = leadership
        .reader()
        .retained_limits()
        .map_err(storage_error)?;
    if stored.unwrap_or_else(|| MqttSettings::default().retained_limits()) != configured {
        leadership.propose(SetRetainedLimits(configured)).await?;
    }
    Ok(())
}

impl ServeAtLeader for ReadLogin {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let record = leadership.registered(&Identity::device(self.0.clone()))?;
        Ok(LoginView {
            login: leadership.reader().login(&self.0).map_err(storage_error)?,
            etag: record.etag,
            is_enabled: record.is_enabled(),
        })
    }
}

impl ServeAtLeader for SetLogins {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let devices = Vec::from_iter(
            self.0
                .iter()
                .map(|(device, ..)| Identity::device(device.clone())),
        );
        let gateways = gateways_among(leadership, &devices)?;
        let operation = |(device, login, precondition)| SetLogin {
            device,
            precondition,
            login,
        };
        let outcomes = leadership
            .propose_many(Vec::from_iter(self.0.into_iter().map(operation)))
            .await?;
        let mut ended = Vec::new();
        let failures = outcomes.into_iter().map(|outcome| {
            let result = outcome.map(|updated| ended.extend(updated.ended));
            result.err().map(ItemFailure::from)
        });
        let failures = failures.collect();
        leadership
            .close_sessions(ended, CloseReason::Revoked(ErrorCode::IotHubUnauthorized))
            .await;
        revoke_descendants(leadership, gateways).await?;
        Ok(failures)
    }
}
