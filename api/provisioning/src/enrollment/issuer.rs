//! The fields of an enrollment that name its issuing CA.

use bincode::{Decode, Encode};
use roost_admin::issuance::EnrollmentIssuer;
use roost_edge::Edge;
use roost_model::document::Issuance;

use crate::error::Error;
use crate::id::excerpt;
use crate::settings::Settings;

const CA_FIELD: &str = "certificateAuthorityName";
const MAX_NAME_BYTES: usize = 256;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct IssuerNames {
    pub(super) ca: Option<String>,
    namespace: Option<String>,
    policy: Option<String>,
}

impl IssuerNames {
    /// Returns the names that replace `stored`, or `None` if there are none. A deleted CA is accepted if `stored`
    /// names it, so that the enrollment can still be disabled.
    pub(super) fn parse(
        own_hub: &Edge,
        settings: &Settings,
        fields: &EnrollmentIssuer,
        stored: Option<&Self>,
    ) -> Result<Option<Self>, Error> {
        let stored_ca = stored.and_then(|stored| stored.ca.as_deref());
        let names = Self {
            ca: checked(CA_FIELD, select_ca(fields, stored_ca)?)?,
            namespace: checked("namespaceName", fields.namespace_name.as_deref())?,
            policy: checked(
                "certificatePolicyName",
                fields.certificate_policy_name.as_deref(),
            )?,
        };
        if names == Self::default() {
            return Ok(None);
        }
        let hubs = settings
            .hubs()
            .into_iter()
            .filter_map(|hub| settings.open(own_hub, &hub).ok());
        let known =
            Vec::from_iter(hubs.flat_map(|hub| hub.client().document_versions::<Issuance>()));
        // The preview's field is ignored while no hub has an issuing CA.
        if known.is_empty() && stored.is_none() && fields.certificate_authority_name.is_none() {
            tracing::warn!(
                "`credentialPolicyName` is not supported until the hub has an issuing CA: run `roost ca create`"
            );
            return Ok(None);
        }
        let Some(ca) = names.ca.as_deref().filter(|ca| Some(*ca) != stored_ca) else {
            return Ok(Some(names));
        };
        if known.iter().any(|(name, _)| name == ca) {
            return Ok(Some(names));
        }
        let problem = format!(
            "neither this hub nor a linked one has an issuing CA named {:?}",
            excerpt(ca)
        );
        Err(Error::field(CA_FIELD, problem))
    }

    pub(super) fn show(&self) -> EnrollmentIssuer {
        EnrollmentIssuer {
            certificate_authority_name: self.ca.clone(),
            credential_policy_name: self.ca.clone(),
            namespace_name: self.namespace.clone(),
            certificate_policy_name: self.policy.clone(),
        }
    }
}

/// Returns the CA that a request names. A response has the name in two fields, and a client may edit only one.
fn select_ca<'a>(
    fields: &'a EnrollmentIssuer,
    stored: Option<&str>,
) -> Result<Option<&'a str>, Error> {
    let stored = stored.unwrap_or_default();
    match (
        fields.certificate_authority_name.as_deref(),
        fields.credential_policy_name.as_deref(),
    ) {
        (Some(name), Some(preview)) if name == stored => Ok(Some(preview)),
        (Some(name), Some(preview)) if preview != stored && preview != name => Err(Error::field(
            "credentialPolicyName",
            "must be omitted, or equal certificateAuthorityName",
        )),
        (name, preview) => Ok(name.or(preview)),
    }
}

fn checked(field: &str, name: Option<&str>) -> Result<Option<String>, Error> {
    if name.is_some_and(|name| name.len() > MAX_NAME_BYTES) {
        return Err(Error::field(
            field,
            format!("must have at most {MAX_NAME_BYTES} bytes"),
        ));
    }
    Ok(name.filter(|name| !name.is_empty()).map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_that_was_edited_names_the_ca() {
        for (name, preview, expected) in [
            (None, None, Some(None)),
            (None, Some("new"), Some(Some("new"))),
            (Some("new"), Some("old"), Some(Some("new"))),
            (Some("old"), Some("new"), Some(Some("new"))),
            (Some("new"), Some("other"), None),
        ] {
            let fields = EnrollmentIssuer {
                certificate_authority_name: name.map(str::to_owned),
                credential_policy_name: preview.map(str::to_owned),
                ..EnrollmentIssuer::default()
            };
            assert_eq!(select_ca(&fields, Some("old")).ok(), expected);
        }
    }
}
