//! Checks shared access signatures and certificates against identities, policies and CAs.
//!
//! Access is denied by default. The checks are pure: the caller supplies the identity, the settings and the time.

pub(crate) mod stranger;

use std::time::Duration;

use roost_cluster::HubSettings;
use roost_model::document::LimitedPolicy;
use roost_model::identity::EDGE_HUB;
use roost_model::{
    AuthKind, AuthMethod, AuthScope, Authentication, CertificateChain, CertificateError, DeviceId,
    Grant, Identity, IdentityRecord, KeyFingerprint, Permissions, SasError, SasToken,
    SharedAccessPolicy, SymmetricKey, SymmetricKeys, Timestamp, TrustStore, shorten,
};

use crate::node::Context;
use crate::wire::credential::Credential;

/// Why a token was not accepted. The messages reveal nothing that helps to forge one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// Neither token nor certificate came with the request.
    #[error("neither a shared access signature nor a client certificate was given")]
    Missing,
    /// The token cannot be parsed.
    #[error("the shared access signature is malformed: {0}")]
    Malformed(#[from] SasError),
    /// The token has expired.
    #[error("the token expired at {0}")]
    Expired(Timestamp),
    /// The token is for another resource.
    #[error("the token's resource does not cover the request")]
    OtherResource,
    /// The token names a policy that the hub does not have.
    #[error("there is no shared access policy named {0}")]
    UnknownPolicy(String),
    /// No key of the identity or policy matches the signature.
    #[error("the token's signature is wrong")]
    WrongSignature,
    /// The policy lacks a required permission.
    #[error("the policy {policy} lacks the permission {needed}")]
    NotPermitted { policy: String, needed: Permissions },
    /// The identity authenticates with a certificate, not with a token.
    #[error("the identity does not authenticate with a shared access signature")]
    OtherAuthentication,
    /// The identity authenticates with a token, or not at all.
    #[error("the identity does not authenticate with a certificate")]
    NoCertificates,
    /// The certificate does not match the identity, or is not trusted.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

// === impl AuthError ===

impl AuthError {
    /// Formats the error. For an expired token, adds how long ago it expired, which helps to diagnose a slow clock.
    pub(crate) fn explain(&self, now: Timestamp) -> String {
        match self {
            AuthError::Expired(at) => {
                let since = Duration::from_secs(now.since(*at).as_secs());
                format!(
                    "{self}, {} ago by the hub's clock: the device's clock is behind, or the token is an old one. \
                     The setting access.token_clock_skew_seconds allows for slow clocks",
                    roost_model::duration::to_text(since)
                )
            }
            error => error.to_string(),
        }
    }
}

/// Options for verifying a device's token. The default is the strictest.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TokenRules {
    /// How long after its expiry a token is accepted.
    clock_skew: Duration,
    /// Whether the token may be limited to an endpoint of the identity.
    allows_endpoint: bool,
}

impl TokenRules {
    /// Returns the rules for access to everything that an identity may do.
    pub(crate) fn for_identity(context: &Context) -> Self {
        Self {
            clock_skew: context.access().token_clock_skew(),
            allows_endpoint: false,
        }
    }

    /// Returns the rules for HTTPS and AMQP, whose servers compare the token's endpoint with each request or link.
    pub(crate) fn for_endpoint(context: &Context) -> Self {
        Self {
            allows_endpoint: true,
            ..Self::for_identity(context)
        }
    }

    /// Returns the resource that `token` must cover to authenticate `identity`.
    fn resource<'a>(self, identity: &'a Identity, token: &'a SasToken) -> Vec<&'a str> {
        let mut resource = identity.resource();
        if self.allows_endpoint {
            resource.extend(token.endpoint().iter().map(String::as_str));
        }
        resource
    }
}

/// The result of a device's authentication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Proof {
    pub(crate) method: AuthMethod,
    /// The key, policy or CA that the session relies on.
    pub(crate) grant: Grant,
    /// The key that signed, if it is the identity's own or, for a module, its device's.
    pub(crate) key: Option<KeyFingerprint>,
    /// When the token, or any certificate in the chain, expires.
    pub(crate) expires_at: Timestamp,
}

impl Proof {
    /// The `expires_at` value for credentials that never expire: a password, or a gateway's session.
    pub(crate) const NO_EXPIRY: Timestamp = Timestamp(u64::MAX);

    pub(crate) fn expiry(&self) -> Option<Timestamp> {
        (self.expires_at != Self::NO_EXPIRY).then_some(self.expires_at)
    }
}

/// Returns the gateway if the token names its `$edgeHub` but is presented for another identity. Verifies nothing.
pub fn gateway_of(credential: &Credential, identity: &Identity) -> Option<DeviceId> {
    let token = match credential {
        Credential::Sas(token) if token.contains(&EDGE_HUB[1..]) => SasToken::parse(token).ok()?,
        _ => return None,
    };
    let is_edge_hub_token =
        token.policy().is_none() && token.path().len() == 4 && token.id_at(3) == EDGE_HUB;
    let gateway = DeviceId::parse(&token.id_at(1))
        .ok()
        .filter(|_| is_edge_hub_token)?;
    let is_hub = identity
        .module
        .as_ref()
        .is_some_and(|module| module.as_str() == EDGE_HUB);
    (!is_hub || identity.device != gateway).then_some(gateway)
}

/// Verifies that a policy's token covers `resource` and has the `needed` permissions. Returns the policy and the
/// fingerprint of the signing key. `limited` is the policy that the token names, if that is limited to customers.
///
/// # Errors
/// The [`AuthError`] of the first check that fails.
pub fn verify_policy<'a>(
    settings: &'a HubSettings,
    limited: Option<&'a LimitedPolicy>,
    token: &str,
    resource: &[&str],
    needed: Permissions,
    now: Timestamp,
) -> Result<(&'a SharedAccessPolicy, KeyFingerprint), AuthError> {
    let token = parse(token, now)?;
    covers(settings, &token, resource)?;
    let (policy, key) = match limited {
        Some(LimitedPolicy { signer, .. }) => (signer, signed_by_one_of(&token, signer.keys())?),
        None => signed_by_policy(settings, &token)?,
    };
    check_permission(policy, needed)?;
    Ok((policy, key.fingerprint()))
}

/// Verifies a device's credential: its own token, the token of a policy with `DeviceConnect`, or a certificate of the
/// kind that its record requires.
///
/// A device manages its modules, so a module's token may also be signed with one of `device_keys`, if given.
pub(crate) fn verify_device(
    settings: &HubSettings,
    trust: &TrustStore,
    record: &IdentityRecord,
    device_keys: Option<&SymmetricKeys>,
    credential: &Credential,
    rules: TokenRules,
    now: Timestamp,
) -> Result<Proof, AuthError> {
    match credential {
        Credential::Sas(token) => verify_token(settings, record, device_keys, token, rules, now),
        Credential::Certificate(chain) => verify_certificate(trust, record, chain, now),
        Credential::None => Err(AuthError::Missing),
    }
}

fn verify_token(
    settings: &HubSettings,
    record: &IdentityRecord,
    device_keys: Option<&SymmetricKeys>,
    token: &str,
    rules: TokenRules,
    now: Timestamp,
) -> Result<Proof, AuthError> {
    let token = parse(token, now.saturating_sub(rules.clock_skew))?;
    let expires_at = token.expires_at().saturating_add(rules.clock_skew);
    let resource = rules.resource(&record.identity, &token);
    if token.policy().is_some() {
        covers(settings, &token, &resource)?;
        let (policy, key) = signed_by_policy(settings, &token)?;
        check_permission(policy, Permissions::DEVICE_CONNECT)?;
        return Ok(Proof {
            method: AuthMethod::new(AuthScope::Hub, AuthKind::Sas),
            grant: Grant::Policy {
                name: policy.name.clone(),
                key: key.fingerprint(),
            },
            key: None,
            expires_at,
        });
    }
    let Authentication::Sas(keys) = &record.authentication else {
        return Err(AuthError::OtherAuthentication);
    };
    covers_allowing_lowercase(settings, &token, &resource)?;
    // With its device's key, such a token is meant for a module named `%24edgeHub` or `%2524edgeHub`.
    let device_keys = device_keys.filter(|_| !token.is_triple_encoded_for(&resource));
    let own = signed_by_one_of(&token, keys.both()).map(|key| (own_scope(&record.identity), key));
    let (scope, key) = own.or_else(|auth_error| {
        let device = device_keys.ok_or(auth_error)?;
        signed_by_one_of(&token, device.both()).map(|key| (AuthScope::Device, key))
    })?;
    Ok(Proof {
        method: AuthMethod::new(scope, AuthKind::Sas),
        grant: Grant::Own,
        key: Some(key.fingerprint()),
        expires_at,
    })
}

fn verify_certificate(
    trust: &TrustStore,
    record: &IdentityRecord,
    chain: &CertificateChain,
    now: Timestamp,
) -> Result<Proof, AuthError> {
    let (grant, expires_at) = match &record.authentication {
        Authentication::SelfSigned(thumbprints) => {
            let facts = thumbprints.check(chain.leaf(), now)?;
            // `notAfter` is inclusive.
            let expires_at = facts.not_after.saturating_add(Duration::from_secs(1));
            (Grant::Own, expires_at)
        }
        Authentication::CertificateAuthority => {
            let trusted = trust.verify(chain, &record.identity.to_string(), now)?;
            (Grant::Authority(trusted.grant), trusted.expires_at)
        }
        Authentication::Sas(_) | Authentication::None => return Err(AuthError::NoCertificates),
    };
    Ok(Proof {
        method: AuthMethod::new(own_scope(&record.identity), AuthKind::X509),
        grant,
        key: None,
        expires_at,
    })
}

pub(crate) fn own_scope(identity: &Identity) -> AuthScope {
    if identity.is_module() {
        AuthScope::Module
    } else {
        AuthScope::Device
    }
}

fn parse(token: &str, now: Timestamp) -> Result<SasToken, AuthError> {
    if token.is_empty() {
        return Err(AuthError::Missing);
    }
    let token = SasToken::parse(token)?;
    if token.is_expired(now) {
        return Err(AuthError::Expired(token.expires_at()));
    }
    Ok(token)
}

fn covers(settings: &HubSettings, token: &SasToken, resource: &[&str]) -> Result<(), AuthError> {
    if settings.hosts().any(|host| token.covers(host, resource)) {
        Ok(())
    } else {
        Err(AuthError::OtherResource)
    }
}

/// Like [`covers`], but also accepts a lower-cased resource, which IoT Hub's documentation prescribes and IoT Edge's
/// identity service sends. Only for tokens signed with an identity's own key, which distinguishes `Dev1` from `dev1`.
fn covers_allowing_lowercase(
    settings: &HubSettings,
    token: &SasToken,
    resource: &[&str],
) -> Result<(), AuthError> {
    let lower: Vec<String> = resource
        .iter()
        .map(|part| part.to_ascii_lowercase())
        .collect();
    let lower: Vec<&str> = lower.iter().map(String::as_str).collect();
    covers(settings, token, resource).or_else(|_| covers(settings, token, &lower))
}

fn signed_by_policy<'a>(
    settings: &'a HubSettings,
    token: &SasToken,
) -> Result<(&'a SharedAccessPolicy, &'a SymmetricKey), AuthError> {
    let name = token.policy().ok_or(AuthError::WrongSignature)?;
    let policy = settings
        .policies
        .get(name)
        .ok_or_else(|| AuthError::UnknownPolicy(shorten(name, 64).to_owned()))?;
    let key = signed_by_one_of(token, policy.keys())?;
    Ok((policy, key))
}

/// Returns the key that signed the token.
fn signed_by_one_of<'a>(
    token: &SasToken,
    keys: [&'a SymmetricKey; 2],
) -> Result<&'a SymmetricKey, AuthError> {
    // Both are tried, so that the time taken does not reveal which one matched.
    match keys.map(|key| token.verify(key)) {
        [true, _] => Ok(keys[0]),
        [false, true] => Ok(keys[1]),
        [false, false] => Err(AuthError::WrongSignature),
    }
}

fn check_permission(policy: &SharedAccessPolicy, needed: Permissions) -> Result<(), AuthError> {
    if policy.permissions.contains(needed) {
        Ok(())
    } else {
        Err(AuthError::NotPermitted {
            policy: policy.name.clone(),
            needed,
        })
    }
}

#[cfg(test)]
mod tests;
