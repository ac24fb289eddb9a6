//! The hub's OpenID Connect issuers, the permissions granted to their users, and blocked users.

use easy_ext::ext;
use roost_actors::node::random;
use roost_actors::{HubClient, HubError, check_precondition};
use roost_model::error_code::ReasonCode;
use roost_model::oidc::{
    InvalidIssuer, Issuer, IssuerSettings, KnownUser, KnownUsers, Provider, UserDirectory,
};
use roost_model::{Action, Precondition, User};

use crate::error::invalid;

/// The administration of OpenID Connect issuers.
#[ext(IssuersExt)]
pub impl HubClient {
    /// Replaces the hub's issuers with the result of `change`.
    ///
    /// # Errors
    /// 400004 if `change` fails, or if it locks `caller` out of a hub that no policy can manage;
    /// otherwise as [`HubClient::update_document`].
    async fn update_user_directory(
        &self,
        caller: Option<&User>,
        change: impl Fn(UserDirectory) -> Result<UserDirectory, InvalidIssuer>,
    ) -> Result<(), HubError> {
        update_directory(self, caller, |before| change(before).map_err(invalid)).await
    }

    /// Fetches a provider's metadata and keys, creates or replaces the issuer `name`, and returns the fetched data.
    ///
    /// # Errors
    /// 400004 for invalid settings or an unusable provider; otherwise as [`HubClient::update_document`].
    async fn put_issuer(
        &self,
        caller: Option<&User>,
        name: &str,
        settings: IssuerSettings,
        precondition: Precondition,
    ) -> Result<Provider, HubError> {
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
        update_directory(self, caller, |directory| {
            let version = directory.issuers.get(name).map(|it| it.settings.etag());
            check_precondition(precondition, version, "the issuer")?;
            directory.with_issuer(name, issuer.clone()).map_err(invalid)
        })
        .await?;
        Ok(issuer.provider)
    }
}

async fn update_directory(
    hub: &HubClient,
    caller: Option<&User>,
    change: impl Fn(UserDirectory) -> Result<UserDirectory, HubError>,
) -> Result<(), HubError> {
    let update = hub.update_document::<UserDirectory>("", Precondition::None, |before| {
        let mut after = change(before.unwrap_or_default())?;
        if let Some(user) = caller
            && !allows_owner_policy(hub)
        {
            after = after
                .with_known_users(hub.user_directory().known_users().clone())
                .require_owner(user)
                .map_err(invalid)?;
        }
        Ok((!after.issuers.is_empty()).then_some(after))
    });
    update.await?;
    forget_former_users(hub).await
}

fn allows_owner_policy(hub: &HubClient) -> bool {
    let access = hub.context.access();
    hub.policies().iter().any(|policy| {
        policy.permissions.allows(Action::ManageHub) && access.service_policies.allows(&policy.name)
    })
}

/// Removes the users of providers that the hub no longer trusts.
async fn forget_former_users(hub: &HubClient) -> Result<(), HubError> {
    let directory = hub.user_directory();
    let is_current = |user: &KnownUser| directory.has_url(&user.issuer_url);
    if directory.known_users().iter().all(is_current) {
        return Ok(());
    }
    let update = hub.update_document::<KnownUsers>("", Precondition::None, |known| {
        let mut known = known.unwrap_or_default();
        known.retain(is_current);
        Ok(Some(known).filter(|known| *known != KnownUsers::default()))
    });
    update.await.map(drop)
}

/// Reports that the provider at `url` cannot be read. The connector passes rustls's error on only as text.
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
