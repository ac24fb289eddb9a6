//! Credentials that are read again for each request, so that temporary keys can be renewed during an upload.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::azure::{AzureAccessKey, AzureCredential, split_sas};
use roost_model::routing::{ConnectionParts, Endpoint};

/// Returns an endpoint with its current secrets, or `None` if they cannot be read at the moment.
pub(super) type ReadEndpoint = Box<dyn Fn() -> Option<Endpoint> + Send + Sync>;

/// The source of an endpoint's secrets. Its `token` is the session token of a temporary S3 key.
pub(super) struct Secrets {
    read: ReadEndpoint,
    latest: Mutex<Endpoint>,
}

#[derive(Debug)]
pub(super) struct S3Credentials(pub(super) Arc<Secrets>);

#[derive(Debug)]
pub(super) struct AzureCredentials(pub(super) Arc<Secrets>);

impl Secrets {
    pub(super) fn new(first: Endpoint, read: ReadEndpoint) -> Self {
        Self {
            read,
            latest: Mutex::new(first),
        }
    }

    /// Masks the latest secrets in an error message.
    pub(super) fn redact(&self, text: &str) -> String {
        let latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        latest.redact(text)
    }

    /// Parses the current secrets. While they are unreadable or incomplete, as during a rewrite of their file, the
    /// previous ones are used.
    pub(super) fn parse<T>(
        &self,
        parse: fn(&Endpoint) -> Option<T>,
    ) -> object_store::Result<Arc<T>> {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(current) = (self.read)().filter(|current| parse(current).is_some()) {
            *latest = current;
        }
        let malformed = || object_store::Error::Generic {
            store: "archive",
            source: "the credentials are malformed".into(),
        };
        parse(&latest).map(Arc::new).ok_or_else(malformed)
    }
}

#[async_trait::async_trait]
impl CredentialProvider for S3Credentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.0.parse(parse_s3)
    }
}

#[async_trait::async_trait]
impl CredentialProvider for AzureCredentials {
    type Credential = AzureCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AzureCredential>> {
        self.0.parse(parse_azure)
    }
}

pub(super) fn parse_s3(endpoint: &Endpoint) -> Option<AwsCredential> {
    let credential = AwsCredential {
        key_id: endpoint.username.clone()?,
        secret_key: endpoint.password.as_ref()?.expose().to_owned(),
        token: endpoint
            .token
            .as_ref()
            .map(|token| token.expose().to_owned()),
    };
    // The library panics on a value that is not valid in a header.
    let is_valid = [Some(&credential.key_id), credential.token.as_ref()]
        .into_iter()
        .flatten()
        .all(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic()));
    (is_valid && !credential.secret_key.is_empty()).then_some(credential)
}

pub(super) fn parse_azure(endpoint: &Endpoint) -> Option<AzureCredential> {
    let parts = ConnectionParts::of(endpoint);
    match parts.get("SharedAccessSignature") {
        Some(signature) => split_sas(signature).ok().map(AzureCredential::SASToken),
        None => AzureAccessKey::try_new(parts.get("AccountKey")?)
            .ok()
            .map(AzureCredential::AccessKey),
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}
