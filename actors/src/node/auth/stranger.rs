//! Uniform refusals, so that clients cannot probe for ids.
//!
//! Ids are often serial numbers, and easy to guess. Only a client with a genuine credential (the
//! identity's own, or that of a policy with DeviceConnect) learns whether an identity exists, is
//! disabled, or how it authenticates. All others get an error that depends on the credential and
//! the hub's settings alone.

use roost_cluster::HubSettings;
use roost_model::{Identity, Permissions, Timestamp};

use super::{
    AuthError, TokenRules, check_permission, covers, covers_allowing_lowercase, gateway_of, parse,
    signed_by_policy,
};
use crate::node::Context;
use crate::wire::credential::Credential;
use crate::wire::error::HubError;

/// The result of checking a credential without reading the identity's record.
#[derive(Debug, PartialEq, Eq)]
enum CredentialCheck {
    /// A policy's token that is valid for any identity.
    Valid,
    /// The credential is valid for no identity.
    Invalid(AuthError),
    /// The result depends on the identity's record.
    DependsOnRecord,
    /// Like `DependsOnRecord`, and the result also depends on the protocol.
    DependsOnProtocol,
}

/// The refusal that replaces `error` for this credential; `None` if `error` reveals nothing.
pub(super) fn uniform_refusal(
    settings: &HubSettings,
    identity: &Identity,
    credential: &Credential,
    error: &HubError,
    rules: TokenRules,
    now: Timestamp,
) -> Option<HubError> {
    use roost_model::ErrorCode::{DeviceNotFound, IotHubUnauthorized, ModuleNotFound};
    // `DeviceDisabled` is safe to pass on: the leader returns it only for a valid credential.
    if !matches!(
        error.code(),
        IotHubUnauthorized | DeviceNotFound | ModuleNotFound
    ) {
        return None;
    }
    let reason = match check_without_record(settings, identity, credential, rules, now) {
        CredentialCheck::Valid => return None,
        CredentialCheck::Invalid(auth_error) => auth_error.explain(now),
        CredentialCheck::DependsOnProtocol => format!(
            "no enabled identity named {identity} has this credential, or the token's resource does not cover the request"
        ),
        CredentialCheck::DependsOnRecord => {
            format!("no enabled identity named {identity} has this credential")
        }
    };
    let response = HubError::new(IotHubUnauthorized, reason);
    (response != *error).then_some(response)
}

fn check_without_record(
    settings: &HubSettings,
    identity: &Identity,
    credential: &Credential,
    rules: TokenRules,
    now: Timestamp,
) -> CredentialCheck {
    let token = match credential {
        Credential::Sas(token) => token,
        Credential::Certificate(_) => return CredentialCheck::DependsOnRecord,
        Credential::None => return CredentialCheck::Invalid(AuthError::Missing),
    };
    let checked = parse(token, now.saturating_sub(rules.clock_skew)).and_then(|token| {
        let resource = rules.resource(identity, &token);
        if gateway_of(credential, identity).is_some() {
            return Ok(CredentialCheck::DependsOnRecord);
        }
        if token.policy().is_none() {
            covers_allowing_lowercase(settings, &token, &resource)?;
            if !token.endpoint().is_empty() {
                return Ok(CredentialCheck::DependsOnProtocol);
            }
            return Ok(CredentialCheck::DependsOnRecord);
        }
        covers(settings, &token, &resource)?;
        let (policy, _) = signed_by_policy(settings, &token)?;
        check_permission(policy, Permissions::DEVICE_CONNECT)?;
        Ok(CredentialCheck::Valid)
    });
    checked.unwrap_or_else(CredentialCheck::Invalid)
}

/// Replaces an error that would reveal something about the identity, and logs the original.
pub(crate) fn conceal_identity(
    context: &Context,
    identity: &Identity,
    credential: &Credential,
    error: HubError,
) -> HubError {
    let now = context.cluster.clock().now();
    let settings = context.settings();
    let rules = TokenRules::for_endpoint(context);
    let concealed = settings
        .and_then(|settings| uniform_refusal(&settings, identity, credential, &error, rules, now));
    match concealed {
        Some(response) => {
            let code = error.code().number();
            tracing::info!(%identity, code, "credential refused: {error}");
            response
        }
        None => error,
    }
}
