//! Shared access signatures: `SharedAccessSignature sr={uri}&sig={base64}&se={seconds}[&skn={policy}]`.
//!
//! The signature is HMAC-SHA256 over `sr`, a newline and `se`, both exactly as written in the token. Source: IoT Hub
//! developer guide, "Control access with shared access signatures".

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use thiserror::Error;

use crate::edge_scope::EDGE_HUB;
use crate::id::HubName;
use crate::key::SymmetricKey;
use crate::time::Timestamp;

const SCHEME: &str = "SharedAccessSignature";

/// The characters to percent-encode: those of `encodeURIComponent`, and those that it exempts only for
/// historical reasons.
const URI_COMPONENT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// A SAS token parse error. Never contains the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SasError {
    #[error("token does not begin with SharedAccessSignature")]
    Scheme,
    #[error("token lacks the field {0}")]
    Missing(&'static str),
    #[error("token has the field {0} twice")]
    Duplicate(&'static str),
    #[error("token field is not utf-8 once decoded")]
    NotUtf8,
    #[error("token signature is not base64")]
    Signature,
    #[error("token expiry is not a number of seconds")]
    Expiry,
}

/// A parsed, unverified token. See [`Self::verify`].
#[derive(Clone, PartialEq, Eq)]
pub struct SasToken {
    /// The raw `sr` and `se`, joined by a newline.
    signed: String,
    resource: Resource,
    signature: Vec<u8>,
    policy: Option<String>,
    expires_at: Timestamp,
}

impl SasToken {
    /// Parses a token. Fields may be in any order, and unknown ones are ignored.
    pub fn parse(text: &str) -> Result<Self, SasError> {
        let (scheme, fields) = crate::text::tidy(text)
            .split_once(' ')
            .ok_or(SasError::Scheme)?;
        if !scheme.eq_ignore_ascii_case(SCHEME) {
            return Err(SasError::Scheme);
        }
        let fields = Fields::read(fields.trim_start())?;
        let resource = fields.resource.ok_or(SasError::Missing("sr"))?;
        let signature = fields.signature.ok_or(SasError::Missing("sig"))?;
        let expiry = fields.expiry.ok_or(SasError::Missing("se"))?;
        let signature = decode(signature)?;
        // The C SDK sends an empty `skn` with a device's own token.
        let policy = fields
            .policy
            .filter(|policy| !policy.is_empty())
            .map(decode)
            .transpose()?;
        Ok(Self {
            signed: format!("{resource}\n{expiry}"),
            resource: Resource::read(&decode(resource)?),
            signature: STANDARD
                .decode(signature)
                .map_err(|_| SasError::Signature)?,
            policy,
            expires_at: parse_expiry(expiry)?,
        })
    }

    /// Returns the shared access policy whose key signed the token (`skn`), or `None` for an identity's own key.
    pub fn policy(&self) -> Option<&str> {
        self.policy.as_deref()
    }

    /// Returns the host in the token's resource, as it was written.
    pub fn host(&self) -> &str {
        &self.resource.host
    }

    /// Returns the decoded path segments of the token's resource.
    pub fn path(&self) -> &[String] {
        &self.resource.segments
    }

    /// Returns the id at an index of [`Self::path`], undoing the .NET device SDK's double encoding.
    pub fn id_at(&self, index: usize) -> Cow<'_, str> {
        let segment = self.resource.segments.get(index);
        segment.map_or(Cow::Borrowed(""), |segment| decode_again(segment))
    }

    /// Returns the endpoint of a device or module to which the token is limited, such as `["messages", "events"]`.
    /// It is empty for any other token.
    pub fn endpoint(&self) -> &[String] {
        let path = self.path();
        &path[identity_len(path)..]
    }

    /// Returns whether [`Self::endpoint`] permits a request for `resource`, such as `["devices", "d", "files"]`.
    /// Endpoints are case-insensitive. Ids are not compared here; [`Self::covers`] checks them.
    pub fn allows_endpoint_of(&self, resource: &[&str]) -> bool {
        let length = identity_len(resource);
        let mut requested = resource[length..].iter().flat_map(|part| part.split('/'));
        let is_next = |granted: &String| {
            requested
                .next()
                .is_some_and(|part| granted.eq_ignore_ascii_case(part))
        };
        self.endpoint().is_empty()
            || (identity_len(self.path()) == length && self.endpoint().iter().all(is_next))
    }

    pub fn expires_at(&self) -> Timestamp {
        self.expires_at
    }

    /// Returns whether `now` is at or after the expiry.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        now >= self.expires_at
    }

    /// Returns whether `key` signed this token, in constant time. Event Hubs clients, whose resources have a scheme
    /// such as `sb://`, use the base64 string as the HMAC key.
    pub fn verify(&self, key: &SymmetricKey) -> bool {
        let signed = self.signed.as_bytes();
        let as_text = self.resource.event_hubs && key.verify_as_text(signed, &self.signature);
        key.verify(signed, &self.signature) || as_text
    }

    /// Returns whether the token is for `hub` and its path is a segment-wise prefix of `resource`, a decoded path such
    /// as `["devices", "dev1"]`.
    ///
    /// Hosts are case-insensitive and ids are not. Event Hubs clients lower-case all of `sb://host/entity`, so such a
    /// path is case-insensitive unless it contains ids.
    pub fn covers(&self, hub: &HubName, resource: &[&str]) -> bool {
        self.resource.covers(hub, resource)
            || (hub.matches(self.host()) && self.is_triple_encoded_for(resource))
    }

    /// Returns whether `resource` belongs to a gateway's `$edgeHub`, and this is that module's own token with both ids
    /// percent-encoded three times.
    ///
    /// IoT Edge signs its HTTPS requests in this way. No other token is decoded a third time, because the result could
    /// be another identity than the one that its signer named. Source: `Azure/iotedge`, `CommonModule.cs`
    /// (`EdgeHubServiceAuthTokenProvider`) and `SasTokenHelper.cs` (`BuildAudience`).
    pub fn is_triple_encoded_for(&self, resource: &[&str]) -> bool {
        let ["devices", gateway, "modules", EDGE_HUB, ..] = resource else {
            return false;
        };
        let [devices, device, modules, module] = self.path() else {
            return false;
        };
        self.policy.is_none()
            && [devices, modules, module] == ["devices", "modules", "%2524edgeHub"]
            && decode_again(&decode_again(device)) == *gateway
    }
}

impl fmt::Debug for SasToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SasToken")
            .field("resource", &self.resource)
            .field("policy", &self.policy)
            .field("expires_at", &self.expires_at)
            .finish_non_exhaustive()
    }
}

/// The known fields, still percent-encoded.
#[derive(Default)]
struct Fields<'a> {
    resource: Option<&'a str>,
    signature: Option<&'a str>,
    expiry: Option<&'a str>,
    policy: Option<&'a str>,
}

impl<'a> Fields<'a> {
    fn read(text: &'a str) -> Result<Self, SasError> {
        let mut fields = Self::default();
        for field in text.split('&') {
            let (name, value) = field.split_once('=').unwrap_or((field, ""));
            let (slot, name) = match name {
                "sr" => (&mut fields.resource, "sr"),
                "sig" => (&mut fields.signature, "sig"),
                "se" => (&mut fields.expiry, "se"),
                "skn" => (&mut fields.policy, "skn"),
                _ => continue,
            };
            if slot.replace(value).is_some() {
                return Err(SasError::Duplicate(name));
            }
        }
        Ok(fields)
    }
}

/// Returns the number of segments before the endpoint of a device or module; all of them if `path` has none.
fn identity_len(path: &[impl AsRef<str>]) -> usize {
    let is_segment =
        |at: usize, word: &str| path.get(at).is_some_and(|segment| segment.as_ref() == word);
    match (is_segment(0, "devices"), is_segment(2, "modules")) {
        (true, true) => path.len().min(4),
        (true, false) => path.len().min(2),
        (false, _) => path.len(),
    }
}

/// Percent-decodes `text`. Unlike form decoding, this leaves `+` unchanged.
fn decode(text: &str) -> Result<String, SasError> {
    match percent_decode_str(text).decode_utf8() {
        Ok(text) => Ok(text.into_owned()),
        Err(_) => Err(SasError::NotUtf8),
    }
}

/// Parses possibly fractional seconds since the Unix epoch, truncating to milliseconds.
fn parse_expiry(text: &str) -> Result<Timestamp, SasError> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(whole) || !digits(fraction) {
        return Err(SasError::Expiry);
    }
    let seconds: u64 = whole.parse().map_err(|_| SasError::Expiry)?;
    let millis = fraction
        .bytes()
        .chain(std::iter::repeat(b'0'))
        .take(3)
        .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'));
    Ok(Timestamp(
        seconds.saturating_mul(1000).saturating_add(millis),
    ))
}

/// The resource schemes of Event Hubs clients: Python and JavaScript, Java, and .NET respectively.
const EVENT_HUBS_SCHEMES: [&str; 3] = ["sb", "amqp", "amqps"];
/// The schemes that mark an Event Hubs resource unless it names an identity, as IoT Hub's clients use them too.
/// Microsoft.Azure.EventHubs, the client of Azure Functions up to 4.x, changes every scheme to `http`. Source:
/// `Azure/azure-event-hubs-dotnet`, `SharedAccessSignatureTokenProvider.cs` (`NormalizeAppliesTo`).
const HTTP_SCHEMES: [&str; 2] = ["http", "https"];

/// The parsed resource of a token.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Resource {
    host: String,
    segments: Vec<String>,
    /// Whether an Event Hubs client wrote the resource. See [`EVENT_HUBS_SCHEMES`] and [`HTTP_SCHEMES`].
    event_hubs: bool,
}

impl Resource {
    fn read(decoded: &str) -> Self {
        let (scheme, rest) = decoded.split_once("://").unwrap_or(("", decoded));
        let mut parts = rest.split('/');
        let host = parts.next().unwrap_or_default().to_owned();
        let mut segments: Vec<String> = parts.map(str::to_owned).collect();
        while segments.last().is_some_and(String::is_empty) {
            segments.pop();
        }
        // Old samples append `/api-version=2016-11-14`. Strip it, unless it is in the position of an id.
        let last_is_id = segments.len().is_multiple_of(2);
        if !last_is_id && segments.last().is_some_and(|last| is_api_version(last)) {
            segments.pop();
        }
        let is_scheme = |known: &&str| scheme.eq_ignore_ascii_case(known);
        let event_hubs = EVENT_HUBS_SCHEMES.iter().any(is_scheme)
            || (HTTP_SCHEMES.iter().any(is_scheme) && !has_ids(&segments));
        Self {
            host,
            segments,
            event_hubs,
        }
    }

    fn covers(&self, hub: &HubName, resource: &[&str]) -> bool {
        let has_ids = has_ids(resource);
        let ignore_case = self.event_hubs && !has_ids;
        let same = |(granted, requested): (&String, &&str)| {
            if ignore_case {
                granted.eq_ignore_ascii_case(requested)
            } else {
                granted == requested || (has_ids && decode_again(granted) == *requested)
            }
        };
        hub.matches(&self.host)
            && self.segments.len() <= resource.len()
            && self.segments.iter().zip(resource).all(same)
    }
}

/// Returns whether a path is below one of the collections of identities.
fn has_ids(path: &[impl AsRef<str>]) -> bool {
    matches!(path.first().map(AsRef::as_ref), Some("devices" | "twins"))
}

/// Decodes an id a second time, because the .NET device SDK encodes ids before encoding the whole resource.
fn decode_again(segment: &str) -> Cow<'_, str> {
    if is_encoded_twice(segment) {
        percent_decode_str(segment).decode_utf8_lossy()
    } else {
        Cow::Borrowed(segment)
    }
}

/// Returns whether a once-decoded segment may still be encoded, that is, escapes only characters that need it. `%41` is
/// a literal id, not `A`.
fn is_encoded_twice(segment: &str) -> bool {
    let mut parts = segment.split('%').skip(1);
    parts.all(|part| {
        let code = part.get(..2).map(|digits| u8::from_str_radix(digits, 16));
        matches!(code, Some(Ok(byte)) if !byte.is_ascii_alphanumeric() && !b"-._~".contains(&byte))
    })
}

fn is_api_version(segment: &str) -> bool {
    segment.trim_start_matches('?').starts_with("api-version=")
}

/// Creates a token. `resource_uri_encoded` is the percent-encoded `sr`, such as `hub.example%2Fdevices%2Fdev1` (see
/// [`encode_resource`]). The expiry is truncated to seconds.
pub fn sign(
    resource_uri_encoded: &str,
    key: &SymmetricKey,
    expires: Timestamp,
    policy: Option<&str>,
) -> String {
    let expiry = expires.as_secs();
    let signature = key.sign(format!("{resource_uri_encoded}\n{expiry}").as_bytes());
    let signature = STANDARD.encode(signature);
    let signature = utf8_percent_encode(&signature, URI_COMPONENT);
    let mut token = format!("{SCHEME} sr={resource_uri_encoded}&sig={signature}&se={expiry}");
    if let Some(policy) = policy {
        token.push_str("&skn=");
        token.extend(utf8_percent_encode(policy, URI_COMPONENT));
    }
    token
}

/// Returns a token's `sr` field: the hub's name and the decoded path segments, joined by `/` and then percent-encoded.
pub fn encode_resource(hub: &HubName, resource: &[&str]) -> String {
    let mut uri = hub.as_str().to_owned();
    for segment in resource {
        uri.push('/');
        uri.push_str(segment);
    }
    utf8_percent_encode(&uri, URI_COMPONENT).to_string()
}

#[cfg(test)]
mod tests;
