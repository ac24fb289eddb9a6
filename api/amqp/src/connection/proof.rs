//! Authentication: SASL credentials, and the deadline for unauthenticated clients.
//!
//! Source: azure-iot-sdk-c, `iothub_service_client/src/iothub_messaging_ll.c` (`createAuthCid`).

use std::time::{Duration, Instant};

use roost_edge::{Credential, Refusal};
use roost_model::{ErrorCode, Identity, SymmetricKey, encode_resource, sign};
use roost_provisioning::{DeviceAddress, SILENCE_TIMEOUT};

use super::cbs::verify::{Attempts, verify_candidates};
use super::{Connection, Done, REVALIDATION_INTERVAL};
use crate::codec::performative::{AmqpError, condition};
use crate::codec::sasl::SaslCode;
use crate::grants::{Scope, Subject, TokenIdentity, Verified};
use crate::sasl::Credentials;
use crate::{limits, metrics};

/// Lifetime of the token derived from a raw key in SASL PLAIN. It is effectively unlimited, but the key is revalidated
/// periodically like any policy's.
const KEY_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

impl Connection {
    /// Verifies the client's SASL credentials.
    pub(super) fn authenticate(&mut self, credentials: Credentials) {
        if matches!(credentials, Credentials::Anonymous) && self.drops_before_open() {
            return;
        }
        match credentials {
            // Links are refused until the client puts a token.
            Credentials::Anonymous => self.engine.authenticate(SaslCode::Ok),
            Credentials::External { .. } if self.grants.has_certificates() => {
                // The certificate is verified when a device attaches.
                self.engine.authenticate(SaslCode::Ok);
            }
            Credentials::External { .. } => self.finish_sasl(Err(Refusal::new(
                ErrorCode::IotHubUnauthorized,
                "EXTERNAL without a client certificate",
            ))),
            Credentials::Plain {
                authcid, password, ..
            } if DeviceAddress::parse(&authcid).is_some() => {
                let credential = match password.0 {
                    token if token.is_empty() => self.grants.certificate(),
                    token => Credential::Sas(token),
                };
                self.check_registrant(&authcid, credential, Vec::new());
            }
            Credentials::Plain {
                authcid, password, ..
            } => self.authenticate_plain(&authcid, password.0),
        }
    }

    /// Handles SASL PLAIN: `{policy}@sas.root.{hub}` or `{device}@sas.{hub}` with a token, or a policy name with its
    /// key.
    fn authenticate_plain(&mut self, authcid: &str, password: String) {
        let subject = Subject::of(&password);
        if subject.is_ok()
            && let Err(refusal) = self.bind_by_token(&password)
        {
            return self.finish_sasl(Err(refusal));
        }
        let stored = match subject {
            Ok(Subject::Device(token_identity)) => {
                return self.verify_device_password(token_identity, password);
            }
            Ok(Subject::Policy(scope)) => {
                self.grants.insert_policy_token(&self.edge, password, scope)
            }
            Err(refusal) => {
                let policy = authcid.split('@').next().unwrap_or(authcid);
                let key = SymmetricKey::from_base64(&password).map_err(|_| refusal);
                key.and_then(|key| {
                    self.bind_by_key(policy, &key);
                    let edge = &self.edge;
                    edge.check_primary()?;
                    edge.check_peer_of_any_kind()?;
                    let resource = encode_resource(&edge.hub(), &[]);
                    let expires_at = edge.now().saturating_add(KEY_LIFETIME);
                    let token = sign(&resource, &key, expires_at, Some(policy));
                    self.grants
                        .insert_policy_token(edge, token, Scope::all(policy))
                })
            }
        };
        self.finish_sasl(stored);
    }

    /// Starts verifying a device's password at its partition leader.
    fn verify_device_password(&self, token_identity: TokenIdentity, token: String) {
        let edge = self.edge.clone();
        let candidates = self.candidates(token_identity, &token);
        self.start_work(async move {
            let (identity, result) =
                verify_candidates(&edge, candidates, &token, Attempts::One).await;
            Done::PasswordVerified {
                identity,
                token,
                result,
            }
        });
    }

    pub(super) fn on_password_verified(
        &mut self,
        identity: Identity,
        token: String,
        result: Result<Verified, Refusal>,
    ) {
        self.record_failure(&identity, &result);
        let stored =
            result.map(|verified| self.grants.insert_device_token(identity, token, verified));
        self.finish_sasl(stored);
    }

    /// Completes the SASL exchange with `result`.
    fn finish_sasl(&mut self, result: Result<(), Refusal>) {
        let code = match result {
            Ok(()) => {
                self.used_password = true;
                self.unauthenticated_since = None;
                SaslCode::Ok
            }
            Err(refusal) => {
                let peer = &self.peer;
                let code = refusal.code();
                tracing::warn!(hub = self.hub_label(), %peer, %code, "connection refused: {refusal}");
                metrics::refused(code.name());
                if refusal.is_transient() {
                    SaslCode::SysTemp
                } else {
                    SaslCode::Auth
                }
            }
        };
        self.engine.authenticate(code);
    }

    /// Returns when [`on_deadline`](Connection::on_deadline) or a revalidation is due.
    pub(super) fn deadline(&self) -> Instant {
        let mut next = self.engine.next_deadline();
        // This is a hot path and a gateway has tens of thousands of links, so do not scan them.
        if self.grants.has_policies() || !self.grants.endpoints.is_empty() || self.used_password {
            next = next.min(self.last_revalidation + REVALIDATION_INTERVAL);
        }
        match self.unauthenticated_since {
            Some(since) => next.min(since + self.proof_timeout()),
            None => next,
        }
    }

    /// Returns the authentication timeout. A provisioning device keeps the limits of an unauthenticated client, but
    /// each request restarts its timeout.
    fn proof_timeout(&self) -> Duration {
        match self.applicant() {
            Some(_) => SILENCE_TIMEOUT,
            None => self.context.config.proof_timeout,
        }
    }

    pub(super) fn restart_proof_timeout(&mut self) {
        self.unauthenticated_since = Some(Instant::now());
    }

    pub(super) fn on_deadline(&mut self) {
        let now = Instant::now();
        self.engine.on_deadline(now);
        let overdue = |since: Instant| now >= since + self.proof_timeout();
        if self.unauthenticated_since.is_some_and(overdue) {
            self.unauthenticated_since = None;
            let description = match self.applicant() {
                Some(_) => "the provisioning device has made no request for a minute",
                None => "the client did not authenticate in time (amqp.proof_timeout)",
            };
            self.close(AmqpError::new(condition::CONNECTION_FORCED, description));
        }
    }

    /// Returns whether the client has shown no authentic token. That of a disabled device lifts the limits on sessions
    /// and links, because a group may begin with such devices, but not the deadline.
    pub(super) fn is_anonymous(&self) -> bool {
        self.unauthenticated_since.is_some() && self.grants.is_empty()
    }

    /// Closes the connection of an unauthenticated client that uses too many sessions. Unused ones do not count, because
    /// multiplexing clients begin a session for each device before they put the first token.
    pub(super) fn on_session_begun(&mut self) {
        if self.is_anonymous() && self.engine.sessions() > 2 * limits::MAX_UNPROVEN_SESSIONS {
            let description = "there are too many sessions for an unauthenticated client";
            self.close(AmqpError::new(
                condition::RESOURCE_LIMIT_EXCEEDED,
                description,
            ));
        }
    }

    /// Closes the connection from this side.
    pub(super) fn close(&mut self, error: AmqpError) {
        let peer = &self.peer;
        let condition = &error.condition;
        let text = error.description.as_deref().unwrap_or_default();
        tracing::info!(hub = self.hub_label(), %peer, %condition, "connection closed: {text}");
        self.engine.close(Instant::now(), Some(error));
    }
}
