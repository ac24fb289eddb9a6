//! Calls the hub's OpenID Connect issuers for the users who sign in.

use std::sync::Arc;
use std::time::Duration;

use roost_model::ErrorCode;
use roost_model::oidc::{Issuer, UserDirectory};
use tokio::time::Instant;

use super::{HubClient, REQUEST_TIMEOUT};
use crate::ask;
use crate::node::oidc::{FailedLookup, PROVIDER_TIMEOUT};
use crate::node::revocation::await_revision;
use crate::node::sink::ProviderRequest;
use crate::wire::error::HubError;
use crate::wire::oidc::{FindSigningKey, KEY_SET_PARTITION};

/// Backoff before an issuer's keys are requested again, after a lookup that did not find the key.
const LOOKUP_BACKOFF: Duration = Duration::from_secs(1);

impl HubClient {
    /// Returns the hub's issuers from this node's meta state. The same `Arc` is returned until they change.
    pub fn user_directory(&self) -> Arc<UserDirectory> {
        self.context.user_directory()
    }

    /// Requests that the leader fetch a key from an issuer's provider, and waits until this node has the result. The
    /// key may still be unknown afterwards.
    ///
    /// # Errors
    /// 503001 if the leader cannot be reached.
    pub async fn find_signing_key(&self, issuer: &str, key_id: &str) -> Result<(), HubError> {
        let context = &self.context;
        let Some(mut last_failure) = context.oidc.lookups.lock(context, issuer).await else {
            return Ok(());
        };
        if context.has_signing_key(issuer, key_id) {
            return Ok(());
        }
        if let Some(last) = &*last_failure
            && last.at.elapsed() < LOOKUP_BACKOFF
        {
            return last.result.clone();
        }
        let request = FindSigningKey {
            issuer: issuer.to_owned(),
            key_id: key_id.to_owned(),
        };
        let result = self.request_signing_key(request).await;
        if !context.has_signing_key(issuer, key_id) {
            *last_failure = Some(FailedLookup {
                at: Instant::now(),
                result: result.clone(),
            });
        }
        result
    }

    async fn request_signing_key(&self, request: FindSigningKey) -> Result<(), HubError> {
        // Only the primary site fetches keys. A standby copies them.
        if let Some(reason) = self.context.hub.site_role().refusal() {
            return Err(HubError::unavailable(reason));
        }
        let timeout = REQUEST_TIMEOUT + PROVIDER_TIMEOUT;
        let revision = ask::leader(&self.context, KEY_SET_PARTITION, request, timeout).await?;
        if await_revision(&self.context, revision).await {
            return Ok(());
        }
        Err(HubError::unavailable(
            "this node has not received the issuer's keys",
        ))
    }

    /// Posts `grant` to an issuer's token endpoint as its client (RFC 6749, §4.1.3), and returns the response's body.
    ///
    /// # Errors
    /// 400004 if the issuer has no client, 401003 if the request fails, 503001 if too many are in flight.
    pub async fn request_tokens(
        &self,
        issuer: &Issuer,
        grant: &[(&str, &str)],
    ) -> Result<Vec<u8>, HubError> {
        let settings = &issuer.settings;
        let (Some(url), Some(client_id)) = (&issuer.provider.token_endpoint, &settings.client_id)
        else {
            let reason = "the issuer has no client id or no token endpoint";
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        };
        let permit = self.context.oidc.redemptions.try_acquire();
        let _permit =
            permit.map_err(|_| HubError::unavailable("too many sign-ins are in progress"))?;
        let mut request = ProviderRequest::new(url.clone(), settings);
        for (name, value) in grant {
            request.add_field(name, value);
        }
        match &settings.client_secret {
            Some(secret) if issuer.provider.supports_basic => {
                request.basic = Some((client_id.clone(), secret.clone()));
            }
            Some(secret) => {
                request.add_field("client_id", client_id);
                request.add_field("client_secret", secret.expose());
            }
            None => request.add_field("client_id", client_id),
        }
        let response = self
            .context
            .call_provider(request, Instant::now() + PROVIDER_TIMEOUT)
            .await;
        response.map_err(|reason| HubError::new(ErrorCode::IotHubUnauthorized, reason))
    }
}
