//! Uniform refusals, so that clients cannot probe for ids.
//!
//! Ids are often serial numbers, and easy to guess. Only a client with a genuine credential (the
//! identity's own, or that of a policy with DeviceConnect) learns whether an identity exists, is
//! disabled, or how it authenticates. All others get an answer that follows from the credential and
//! the hub's settings alone.

use roost_cluster::HubSettings;
use roost_model::{Identity, Permissions, Timestamp};

use super::{
    AuthError, TokenRules, covers, covers_in_any_case, gateway_of, parse, permitted,
    signed_by_policy,
};
use crate::node::Context;
use crate::wire::credential::Credential;
use crate::wire::error::HubError;

/// The verdict on a credential without the identity's record.
#[derive(Debug, PartialEq, Eq)]
enum CredentialCheck {
    /// A policy's token that is valid for any identity.
    Genuine,
    /// The credential is valid for no identity.
    Wrong(AuthError),
    /// The result depends on the identity's record.
    Open,
    /// Like `Open`, and the result also depends on the protocol.
    OpenForEndpoint,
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
        CredentialCheck::Genuine => return None,
        CredentialCheck::Wrong(wrong) => wrong.explain(now),
        CredentialCheck::OpenForEndpoint => format!(
            "no enabled identity named {identity} has this credential, or the token's resource does not cover the request"
        ),
        CredentialCheck::Open => {
            format!("no enabled identity named {identity} has this credential")
        }
    };
    let answer = HubError::new(IotHubUnauthorized, reason);
    (answer != *error).then_some(answer)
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
        Credential::Certificate(_) => return CredentialCheck::Open,
        Credential::None => return CredentialCheck::Wrong(AuthError::Missing),
    };
    let checked = parse(token, now.saturating_sub(rules.clock_skew)).and_then(|token| {
        let resource = rules.resource(identity, &token);
        if gateway_of(credential, identity).is_some() {
            return Ok(CredentialCheck::Open);
        }
        if token.policy().is_none() {
            covers_in_any_case(settings, &token, &resource)?;
            if !token.endpoint().is_empty() {
                return Ok(CredentialCheck::OpenForEndpoint);
            }
            return Ok(CredentialCheck::Open);
        }
        covers(settings, &token, &resource)?;
        let (policy, _) = signed_by_policy(settings, &token)?;
        permitted(policy, Permissions::DEVICE_CONNECT)?;
        Ok(CredentialCheck::Genuine)
    });
    checked.unwrap_or_else(CredentialCheck::Wrong)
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
        Some(answer) => {
            let code = error.code().number();
            tracing::info!(%identity, code, "credential refused: {error}");
            answer
        }
        None => error,
    }
}
