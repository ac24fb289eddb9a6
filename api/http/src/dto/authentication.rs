//! The field `authentication` in responses.

use roost_model::Authentication;
use serde::Serialize;

/// An identity's credentials. Fields that do not apply are null.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Authentication))]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuthenticationDocument {
    symmetric_key: SymmetricKeyDocument,
    x509_thumbprint: ThumbprintDocument,
    /// `sas`, `selfSigned`, `certificateAuthority` or `none`.
    #[serde(rename = "type")]
    kind: &'static str,
}

/// Keys in base64.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = SymmetricKey))]
#[serde(rename_all = "camelCase")]
pub(crate) struct SymmetricKeyDocument {
    primary_key: Option<String>,
    secondary_key: Option<String>,
}

/// SHA-1 or SHA-256 of the certificate, in hexadecimal.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = X509Thumbprint))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ThumbprintDocument {
    primary_thumbprint: Option<String>,
    secondary_thumbprint: Option<String>,
}

impl AuthenticationDocument {
    /// Describes the credentials, with null in place of the keys unless `with_keys`. Thumbprints are not secret.
    pub(crate) fn new(authentication: &Authentication, with_keys: bool) -> Self {
        match authentication {
            Authentication::Sas(_) if !with_keys => Self::without_secrets(authentication),
            _ => Self::from(authentication),
        }
    }

    /// Returns only the authentication type, without keys or thumbprints.
    pub(crate) fn without_secrets(authentication: &Authentication) -> Self {
        AuthenticationDocument {
            symmetric_key: SymmetricKeyDocument::default(),
            x509_thumbprint: ThumbprintDocument::default(),
            kind: authentication.type_name(),
        }
    }
}

impl From<&Authentication> for AuthenticationDocument {
    fn from(authentication: &Authentication) -> Self {
        let mut document = AuthenticationDocument::without_secrets(authentication);
        match authentication {
            Authentication::Sas(keys) => {
                document.symmetric_key = SymmetricKeyDocument {
                    primary_key: Some(keys.primary.to_base64()),
                    secondary_key: Some(keys.secondary.to_base64()),
                };
            }
            Authentication::SelfSigned(thumbprints) => {
                document.x509_thumbprint = ThumbprintDocument {
                    primary_thumbprint: thumbprints.primary.clone(),
                    secondary_thumbprint: thumbprints.secondary.clone(),
                };
            }
            Authentication::CertificateAuthority | Authentication::None => {}
        }
        document
    }
}
