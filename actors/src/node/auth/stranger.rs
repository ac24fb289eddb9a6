//! Uniform refusals, so that clients cannot probe for ids.
//!
//! Ids are often serial numbers, and easy to guess. Only a client with a genuine credential (the
//! identity's own, or that of a policy with DeviceConnect) learns whether an identity exists, is
//! disabled, or how it authenticates. All others get an error that depends on the credential and
//! the hub's settings alone.

use roost_cluster::HubSettings;
use roost_model::{ErrorCode, Identity, Permissions, SasToken, Timestamp};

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
    use ErrorCode::{DeviceNotFound, IotHubUnauthorized, ModuleNotFound};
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

/// Returns whether `error` only says that the token's ids do not exist as written, and they also name an identity when
/// they are decoded again. The AMQP server tries both readings.
fn is_unknown_until_decoded(
    identity: &Identity,
    credential: &Credential,
    error: &HubError,
) -> bool {
    let (Credential::Sas(token), ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound) =
        (credential, error.code())
    else {
        return false;
    };
    let Ok(token) = SasToken::parse(token) else {
        return false;
    };
    let written = identity.resource();
    let decoded = match identity.module {
        Some(_) => format!("{}/{}", token.id_at(1), token.id_at(3)),
        None => token.id_at(1).into_owned(),
    };
    token.path().iter().take(written.len()).eq(&written)
        && decoded
            .parse::<Identity>()
            .is_ok_and(|decoded| decoded != *identity)
}

/// Like [`conceal_identity`], for an identity that may be the wrong reading of a token. That alone is not logged,
/// because the client may yet be admitted.
pub(crate) fn conceal_candidate(
    context: &Context,
    identity: &Identity,
    credential: &Credential,
    error: HubError,
) -> HubError {
    if is_unknown_until_decoded(identity, credential, &error) {
        replacement(context, identity, credential, &error).unwrap_or(error)
    } else {
        conceal_identity(context, identity, credential, error)
    }
}

/// Replaces an error that would reveal something about the identity, and logs the original.
pub(crate) fn conceal_identity(
    context: &Context,
    identity: &Identity,
    credential: &Credential,
    error: HubError,
) -> HubError {
    match replacement(context, identity, credential, &error) {
        Some(response) => {
            let code = error.code().number();
            tracing::info!(%identity, code, "credential refused: {error}");
            response
        }
        None => error,
    }
}

/// Returns the [`uniform_refusal`] for the hub's current settings and time.
fn replacement(
    context: &Context,
    identity: &Identity,
    credential: &Credential,
    error: &HubError,
) -> Option<HubError> {
    let now = context.cluster.clock().now();
    let settings = context.settings()?;
    let rules = TokenRules::for_endpoint(context);
    uniform_refusal(&settings, identity, credential, error, rules, now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_literal_reading_of_an_encoded_id_is_not_logged() {
        use ErrorCode::{DeviceNotFound, IotHubUnauthorized, ModuleNotFound};
        let agent = "gw/modules/%2524edgeAgent";
        for (path, identity, code, is_silent) in [
            (agent, "gw/%24edgeAgent", ModuleNotFound, true),
            ("a%253Ab", "a%3Ab", DeviceNotFound, true),
            (agent, "gw/$edgeAgent", ModuleNotFound, false),
            ("a%253Ab", "a%3Ab", IotHubUnauthorized, false),
            ("a%253Ab", "other", DeviceNotFound, false),
            ("50%25", "50%", DeviceNotFound, false),
        ] {
            let token = format!("SharedAccessSignature sr=hub/devices/{path}&sig=AAAA&se=1");
            let found = is_unknown_until_decoded(
                &identity.parse().unwrap(),
                &Credential::Sas(token),
                &HubError::new(code, "refused"),
            );
            assert_eq!(found, is_silent, "{path} for {identity}");
        }
    }
}
