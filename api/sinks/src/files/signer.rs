//! Signs each attempt of a request anew, because a signature lasts 15 minutes and its key may have been renewed.

use std::error::Error;
use std::sync::Arc;

use http::header::AUTHORIZATION;
use object_store::aws::AwsAuthorizer;
use object_store::azure::{AzureAuthorizer, AzureCredential};
use object_store::client::HttpRequest;

use super::renewal::{Secrets, parse_azure, parse_s3};

/// The query parameters of Azure's service, account and user delegation SAS.
const SAS_PARAMETERS: [&str; 22] = [
    "saoid", "scid", "sdd", "se", "ses", "si", "sig", "sip", "ske", "skoid", "sks", "skt", "sktid",
    "skv", "sp", "spr", "sr", "srt", "ss", "st", "suoid", "sv",
];

type SignResult = Result<(), Box<dyn Error + Send + Sync>>;

#[derive(Debug, Clone)]
pub(super) enum Signer {
    S3 {
        secrets: Arc<Secrets>,
        region: String,
    },
    Azure {
        secrets: Arc<Secrets>,
        account: String,
    },
}

impl Signer {
    /// Replaces the signature of a request with one of the present time and the current key.
    pub(super) fn sign(&self, request: &mut HttpRequest) -> SignResult {
        request.headers_mut().remove(AUTHORIZATION);
        match self {
            Self::S3 { secrets, region } => {
                request.headers_mut().remove("x-amz-security-token");
                let credential = secrets.parse(parse_s3)?;
                let digest = payload_digest(request);
                AwsAuthorizer::new(&credential, "s3", region)
                    .try_authorize(request, digest.as_deref())?;
            }
            Self::Azure { secrets, account } => {
                let credential = secrets.parse(parse_azure)?;
                remove_sas(request, &credential)?;
                AzureAuthorizer::new(&credential, account).try_authorize(request)?;
            }
        }
        Ok(())
    }
}

/// Returns the SHA-256 of the body from the previous signature. The library cannot compute it for a chunked body.
fn payload_digest(request: &HttpRequest) -> Option<Vec<u8>> {
    hex::decode(request.headers().get("x-amz-content-sha256")?).ok()
}

/// Removes the parameters of the previous SAS, and any others that `next` will add.
fn remove_sas(request: &mut HttpRequest, next: &AzureCredential) -> SignResult {
    let uri = request.uri().to_string();
    let Some((base, query)) = uri.split_once('?') else {
        return Ok(());
    };
    let kept = Vec::from_iter(query.split('&').filter(|pair| {
        let name = pair.split('=').next().unwrap_or_default();
        let is_added = matches!(next, AzureCredential::SASToken(pairs) if pairs.iter().any(|(key, _)| key == name));
        !is_added && !SAS_PARAMETERS.contains(&name)
    }));
    let separator = if kept.is_empty() { "" } else { "?" };
    *request.uri_mut() = format!("{base}{separator}{}", kept.join("&")).parse::<http::Uri>()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::tests::endpoint;

    fn secrets(fields: Value) -> Arc<Secrets> {
        Arc::new(Secrets::new(endpoint(fields), Box::new(|| None)))
    }

    #[test]
    fn a_request_to_s3_gets_a_new_key_and_date_and_keeps_its_digest() {
        let (digest, date) = ("0f".repeat(32), "20200101T000000Z");
        let mut request: HttpRequest = http::Request::put("https://s3.test/bucket/key")
            .header("x-amz-content-sha256", digest.as_str())
            .header("x-amz-date", date)
            .header("x-amz-security-token", "old")
            .body(Vec::<u8>::new().into())
            .unwrap();
        let signer = Signer::S3 {
            secrets: secrets(json!({"username": "new", "password": "secret"})),
            region: "region".to_owned(),
        };
        signer.sign(&mut request).unwrap();
        let header = |name: &str| request.headers()[name].to_str().unwrap().to_owned();
        assert!(header("authorization").contains("Credential=new/"));
        assert_eq!(header("x-amz-content-sha256"), digest);
        assert_ne!(header("x-amz-date"), date);
        assert!(!request.headers().contains_key("x-amz-security-token"));
    }

    #[test]
    fn a_request_to_azure_keeps_nothing_of_its_previous_signature() {
        for (key, query, authorizations) in [
            ("SharedAccessSignature=sig=new", "blockid=a%3D&sig=new", 0),
            ("AccountKey=a2V5", "blockid=a%3D", 1),
        ] {
            let mut request: HttpRequest =
                http::Request::put("https://azure.test/c/b?blockid=a%3D&st=1&sig=old")
                    .header(AUTHORIZATION, "old")
                    .body(Vec::<u8>::new().into())
                    .unwrap();
            let signer = Signer::Azure {
                secrets: secrets(json!({"connectionString": key})),
                account: "account".to_owned(),
            };
            signer.sign(&mut request).unwrap();
            assert_eq!(request.uri().query(), Some(query));
            let values = request.headers().get_all(AUTHORIZATION);
            assert_eq!(values.iter().count(), authorizations);
        }
    }
}
