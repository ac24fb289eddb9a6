//! The field `authentication` in requests.

use roost_model::text::tidy;
use roost_model::{Authentication, SymmetricKey, SymmetricKeys, Thumbprints};
use serde::Deserialize;

use super::deserialize_nullable;
use crate::error::ApiError;

/// The requested credentials of an identity. Without `type`, it is inferred from the fields that have values.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = AuthenticationUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuthenticationRequest {
    symmetric_key: Option<SymmetricKeyRequest>,
    /// The Node SDK writes the keys a second time under this name.
    #[serde(rename = "SymmetricKey")]
    #[cfg_attr(test, schema(ignore))]
    repeated_key: Option<SymmetricKeyRequest>,
    x509_thumbprint: Option<ThumbprintRequest>,
    /// `sas`, `selfSigned`, `certificateAuthority` or `none`.
    #[serde(rename = "type")]
    kind: Option<String>,
}

/// Both keys or neither; base64 of 16 to 64 bytes.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = SymmetricKeyUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct SymmetricKeyRequest {
    primary_key: Option<String>,
    secondary_key: Option<String>,
}

/// At least one; 40 (SHA-1) or 64 (SHA-256) hexadecimal digits.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = X509ThumbprintUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ThumbprintRequest {
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    primary_thumbprint: Option<Option<String>>,
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    secondary_thumbprint: Option<Option<String>>,
}

/// The credentials that a request asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RequestedCredentials {
    /// SAS authentication with no keys specified: the identity keeps its keys, or gets new ones.
    SasWithAnyKeys,
    Explicit(Authentication),
}

/// What a line of an import that has neither keys nor thumbprints says about the stored thumbprints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ThumbprintChange {
    /// Whether the line names the type `selfSigned`, so that the identity must have a thumbprint.
    pub(crate) is_self_signed: bool,
    pub(crate) removes_primary: bool,
    pub(crate) removes_secondary: bool,
}

impl AuthenticationRequest {
    /// Returns the credentials for a new identity, or `None` if the hub should generate keys.
    pub(crate) fn for_new(request: Option<Self>) -> Result<Option<Authentication>, ApiError> {
        match request.map(Self::parse).transpose()? {
            None | Some(RequestedCredentials::SasWithAnyKeys) => Ok(None),
            Some(RequestedCredentials::Explicit(authentication)) => Ok(Some(authentication)),
        }
    }

    /// Returns whether both keys are empty strings, as opposed to null or absent.
    pub(crate) fn has_empty_keys(&self) -> bool {
        self.symmetric_key.as_ref().is_some_and(|keys| {
            keys.primary_key.as_deref() == Some("") && keys.secondary_key.as_deref() == Some("")
        })
    }

    /// Returns whether the caller chose the type. SDKs fill in `sas` for a caller who did not, but then also send empty
    /// keys or `x509Thumbprint`.
    pub(crate) fn has_chosen_type(&self) -> bool {
        self.kind.as_ref().is_some_and(|kind| !kind.is_empty())
            && self.x509_thumbprint.is_none()
            && !self.has_empty_keys()
    }

    /// Returns whether `x509Thumbprint` is present but lacks the primary, and likewise the secondary thumbprint.
    pub(crate) fn omitted_thumbprints(&self) -> [bool; 2] {
        self.x509_thumbprint.as_ref().map_or([false; 2], |both| {
            [&both.primary_thumbprint, &both.secondary_thumbprint].map(Option::is_none)
        })
    }

    /// Removes the part of a request that depends on the stored thumbprints, and leaves a request for any keys.
    pub(crate) fn take_thumbprint_change(&mut self) -> Option<ThumbprintChange> {
        let kind = tidy(self.kind.as_deref().unwrap_or_default()).to_ascii_lowercase();
        let is_self_signed = kind == "selfsigned";
        let key_sections = [&self.symmetric_key, &self.repeated_key];
        let has_key_section = key_sections.iter().any(|section| section.is_some());
        let keys = key_sections.into_iter().flatten();
        let keys = keys.flat_map(|keys| [&keys.primary_key, &keys.secondary_key]);
        let thumbprints = self.x509_thumbprint.as_ref().map_or([None; 2], |both| {
            [&both.primary_thumbprint, &both.secondary_thumbprint].map(Option::as_ref)
        });
        let mut values = keys.chain(thumbprints.into_iter().flatten()).flatten();
        if values.any(|value| !value.is_empty()) {
            return None;
        }
        let [removes_primary, removes_secondary] = match thumbprints.map(|it| it.is_some()) {
            // SDKs, and exports without keys, write null for every key and thumbprint.
            [true, true] if has_key_section => [false; 2],
            named => named,
        };
        let is_removal = kind.is_empty() && (removes_primary || removes_secondary);
        if !is_self_signed && !is_removal {
            return None;
        }
        self.kind = Some("sas".to_owned());
        Some(ThumbprintChange {
            is_self_signed,
            removes_primary,
            removes_secondary,
        })
    }

    /// Returns whether the type and the sections for both keys and thumbprints are present, as in an export.
    pub(crate) fn has_all_fields(&self) -> bool {
        self.kind.is_some() && self.symmetric_key.is_some() && self.x509_thumbprint.is_some()
    }

    /// Errors: ArgumentNull when one of a pair of keys or every thumbprint is missing, ArgumentInvalid for an invalid
    /// key, thumbprint or type.
    pub(crate) fn parse(self) -> Result<RequestedCredentials, ApiError> {
        let (primary_key, secondary_key) = match [self.symmetric_key, self.repeated_key].map(keys) {
            [keys, (None, None)] | [(None, None), keys] => keys,
            [keys, same] if keys == same => keys,
            _ => {
                let text = "symmetricKey appears twice, with different keys";
                return Err(ApiError::invalid(text));
            }
        };
        let (primary_thumbprint, secondary_thumbprint) = match self.x509_thumbprint {
            Some(thumbprints) => (
                non_empty(thumbprints.primary_thumbprint.flatten()),
                non_empty(thumbprints.secondary_thumbprint.flatten()),
            ),
            None => (None, None),
        };
        let has_keys = primary_key.is_some() || secondary_key.is_some();
        let has_thumbprints = primary_thumbprint.is_some() || secondary_thumbprint.is_some();
        let kind = match non_empty(self.kind) {
            Some(kind) => tidy(&kind).to_ascii_lowercase(),
            None if has_keys && has_thumbprints => {
                let text = "an identity must have either keys or thumbprints, not both";
                return Err(ApiError::invalid(text));
            }
            None if has_thumbprints => "selfsigned".to_owned(),
            None => "sas".to_owned(),
        };
        match kind.as_str() {
            "sas" => sas(primary_key, secondary_key),
            "selfsigned" => self_signed(primary_thumbprint, secondary_thumbprint),
            "certificateauthority" => Ok(RequestedCredentials::Explicit(
                Authentication::CertificateAuthority,
            )),
            "none" => Ok(RequestedCredentials::Explicit(Authentication::None)),
            other => Err(ApiError::unknown_value(
                "authentication.type",
                other,
                &["sas", "selfSigned", "certificateAuthority", "none"],
            )),
        }
    }
}

fn keys(request: Option<SymmetricKeyRequest>) -> (Option<String>, Option<String>) {
    let keys = request.unwrap_or_default();
    (non_empty(keys.primary_key), non_empty(keys.secondary_key))
}

/// Treats an empty string as absent: SDKs send null, an empty string or no field for an unset value.
fn non_empty(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

fn sas(
    primary: Option<String>,
    secondary: Option<String>,
) -> Result<RequestedCredentials, ApiError> {
    match (primary, secondary) {
        (None, None) => Ok(RequestedCredentials::SasWithAnyKeys),
        (Some(primary), Some(secondary)) => {
            let keys = SymmetricKeys {
                primary: key("primaryKey", &primary)?,
                secondary: key("secondaryKey", &secondary)?,
            };
            Ok(RequestedCredentials::Explicit(Authentication::Sas(keys)))
        }
        _ => Err(ApiError::missing(
            "give both primaryKey and secondaryKey, or neither",
        )),
    }
}

fn key(name: &str, text: &str) -> Result<SymmetricKey, ApiError> {
    SymmetricKey::from_base64(text).map_err(|error| ApiError::invalid(format!("{name}: {error}")))
}

fn self_signed(
    primary: Option<String>,
    secondary: Option<String>,
) -> Result<RequestedCredentials, ApiError> {
    if primary.is_none() && secondary.is_none() {
        return Err(ApiError::missing(
            "selfSigned needs primaryThumbprint or secondaryThumbprint",
        ));
    }
    Thumbprints::parse(primary.as_deref(), secondary.as_deref())
        .map(|thumbprints| RequestedCredentials::Explicit(Authentication::SelfSigned(thumbprints)))
        .map_err(|error| ApiError::invalid(error.to_string()))
}

#[cfg(test)]
mod tests;
