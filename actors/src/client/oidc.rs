//! The hub's OpenID Connect issuers, the permissions granted to their users, and blocked users.

use std::sync::Arc;
use std::time::Duration;

use roost_model::error_code::ReasonCode;
use roost_model::oidc::{InvalidIssuer, Issuer, IssuerSettings, Provider, UserDirectory};
use roost_model::{Action, ErrorCode, Level, Precondition, User};
use tokio::time::Instant;

use super::{HubClient, REQUEST_TIMEOUT};
use crate::ask;
use crate::node::oidc::{FailedLookup, PROVIDER_TIMEOUT};
use crate::node::random;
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

    /// Replaces the hub's issuers with the result of `change`.
    ///
    /// # Errors
    /// 400004 if `change` fails, or if it locks `caller` out of a hub that no policy can manage;
    /// otherwise as [`HubClient::update_document`].
    pub async fn update_user_directory(
        &self,
        caller: Option<&User>,
        change: impl Fn(UserDirectory) -> Result<UserDirectory, InvalidIssuer>,
    ) -> Result<(), HubError> {
        let update = self.update_document::<UserDirectory>("", Precondition::None, |before| {
            let mut after = change(before.unwrap_or_default()).map_err(invalid)?;
            if let Some(user) = caller
                && !self.allows_owner_policy()
            {
                after = after
                    .with_known_users(self.user_directory().known_users().clone())
                    .require_owner(user)
                    .map_err(invalid)?;
            }
            Ok((!after.issuers.is_empty()).then_some(after))
        });
        update.await?;
        self.forget_former_users().await
    }

    fn allows_owner_policy(&self) -> bool {
        let access = self.context.access();
        self.policies().iter().any(|policy| {
            policy.permissions.allows(Action::ManageHub)
                && access.service_policies.allows(&policy.name)
        })
    }

    /// Fetches a provider's metadata and keys, creates or replaces the issuer `name`, and returns the fetched data.
    ///
    /// # Errors
    /// 400004 for invalid settings or an unusable provider, 409000 for a setting that needs the cluster's upgrade to be
    /// finished; otherwise as [`HubClient::update_document`].
    pub async fn put_issuer(
        &self,
        caller: Option<&User>,
        name: &str,
        settings: IssuerSettings,
    ) -> Result<Provider, HubError> {
        if settings.allows_id_tokens {
            self.require_level(Level::V0_5, "allowing ID tokens")?;
        }
        let mut issuer = Issuer::new(settings, Provider::default(), random::symmetric_key()?);
        // Validate the settings before connecting to the provider.
        UserDirectory::clone(&self.user_directory())
            .with_issuer(name, issuer.clone())
            .map_err(invalid)?;
        issuer.provider = self
            .context
            .fetch_provider(&issuer.settings)
            .await
            .map_err(|reason| unusable_provider(&issuer.settings.url, &reason))?;
        self.update_user_directory(caller, |directory| {
            directory.with_issuer(name, issuer.clone())
        })
        .await?;
        Ok(issuer.provider)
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
            return Err(invalid("the issuer has no client id or no token endpoint"));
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

/// Reports that the provider at `url` cannot be read. The released connector passes rustls's error on only as text.
fn unusable_provider(url: &str, reason: &str) -> HubError {
    let mut error = invalid(reason);
    let url = url.trim_end_matches('/');
    if url.ends_with(IssuerSettings::METADATA_PATH) {
        error.reason_code = Some(ReasonCode::IssuerUrlIsMetadata);
    } else if reason.contains("invalid peer certificate: UnknownIssuer") {
        error.reason_code = Some(ReasonCode::UntrustedProvider);
    }
    error
}

fn invalid(reason: impl ToString) -> HubError {
    HubError::new(ErrorCode::ArgumentInvalid, reason.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_url_and_an_unknown_ca_have_reason_codes() {
        let code = |url, reason| unusable_provider(url, reason).reason_code();
        assert_eq!(
            code("https://a/.well-known/openid-configuration/", "HTTP 404"),
            Some(ReasonCode::IssuerUrlIsMetadata)
        );
        assert_eq!(
            code("https://a", "invalid peer certificate: UnknownIssuer"),
            Some(ReasonCode::UntrustedProvider)
        );
        assert_eq!(code("https://a", "HTTP 404"), None);
    }
}
