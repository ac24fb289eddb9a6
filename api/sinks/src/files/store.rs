//! Parses and opens the storage location of an endpoint that writes files.
//!
//! Endpoints must have explicit credentials, because the library would otherwise use those of the host machine.

use std::path::PathBuf;
use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{ObjectStore, RetryConfig};
use percent_encoding::percent_decode_str;
use roost_actors::sink::SinkError;
use roost_model::routing::{ConnectionParts, Endpoint};
use url::Url;

use super::client::StoreClient;
use super::object::{Upload, failure};
use super::renewal::{AzureCredentials, S3Credentials, Secrets};
use super::retry::Retries;
use super::signer::Signer;
use crate::config::RoutingConfig;
use crate::dial::Dialer;
use crate::http;
use crate::invalid::{InvalidSetting, first_url, invalid};
use crate::tls::Tls;
use crate::transport::Transport;

const DEFAULT_REGION: &str = "us-east-1";

/// A store, and the folder in it.
pub(super) struct Location {
    pub(super) store: Store,
    /// The folder path that precedes every key. It is either empty or ends with a slash.
    pub(super) prefix: String,
}

pub(super) enum Store {
    /// The node's `routing.folder`, which has one subfolder per hub.
    Folder(PathBuf),
    /// The hub's own store of files.
    Hub,
    Remote(Box<Remote>),
}

pub(super) struct Remote {
    service: Url,
    /// The bucket or container name.
    bucket: String,
    tls: Tls,
    builder: Builder,
}

/// A client of a remote store.
pub(super) struct OpenStore {
    pub(super) objects: Arc<dyn ObjectStore>,
    pub(super) service: Url,
    pub(super) bucket: String,
    completes_conditionally: bool,
}

enum Builder {
    S3(Box<AmazonS3Builder>),
    Google(Box<GoogleCloudStorageBuilder>),
    Azure(Box<MicrosoftAzureBuilder>),
}

impl Location {
    pub(super) fn parse(
        endpoint: &Endpoint,
        config: &RoutingConfig,
    ) -> Result<Self, InvalidSetting> {
        let remote = |bucket: &str, (service, builder)| {
            Tls::parse(endpoint).map(|tls| {
                Store::Remote(Box::new(Remote {
                    service,
                    bucket: bucket.to_owned(),
                    tls,
                    builder,
                }))
            })
        };
        if let Some(container) = &endpoint.container_name {
            return Ok(Self {
                store: remote(
                    container,
                    azure(
                        ConnectionParts::of(endpoint),
                        validate_name("containerName", container)?,
                    )?,
                )?,
                prefix: String::new(),
            });
        }
        let url = first_url(endpoint)?;
        let host = url.host_str().unwrap_or_default();
        let mut folders: Vec<_> = url
            .path()
            .split('/')
            .filter(|part| !part.is_empty())
            .collect();
        let store = match url.scheme() {
            "s3" => remote(
                host,
                s3_builder(endpoint, validate_name("bucket in url", host)?)?,
            )?,
            "gs" => remote(
                host,
                google_builder(endpoint, validate_name("bucket in url", host)?)?,
            )?,
            "hub" => {
                folders.insert(0, host);
                Store::Hub
            }
            _ => {
                folder(host)?;
                folders.insert(0, host);
                let unset = InvalidSetting::Requires(
                    "folder://",
                    "routing.folder in the configuration of every node",
                );
                Store::Folder(config.folder.clone().ok_or(unset)?)
            }
        };
        Ok(Self {
            store,
            prefix: folders.into_iter().map(folder).collect::<Result<_, _>>()?,
        })
    }
}

impl Remote {
    pub(super) fn transport(&self) -> Transport {
        Transport::http(&self.service, &self.tls)
    }

    pub(super) fn open(self, dialer: &Dialer) -> Result<OpenStore, SinkError> {
        self.build(dialer, None, None)
    }

    /// Opens a client that retries all requests, and takes the credentials of S3 and Azure from `secrets`.
    pub(super) fn open_for_archive(
        mut self,
        dialer: &Dialer,
        secrets: Arc<Secrets>,
    ) -> Result<OpenStore, SinkError> {
        let signer = match &self.builder {
            Builder::S3(store) => {
                store
                    .get_config_value(&AmazonS3ConfigKey::Region)
                    .map(|region| Signer::S3 {
                        secrets: Arc::clone(&secrets),
                        region,
                    })
            }
            Builder::Azure(store) => {
                store
                    .get_config_value(&AzureConfigKey::AccountName)
                    .map(|account| Signer::Azure {
                        secrets: Arc::clone(&secrets),
                        account,
                    })
            }
            Builder::Google(_) => None,
        };
        self.builder = match self.builder {
            Builder::S3(store) => Builder::S3(Box::new(
                store.with_credentials(Arc::new(S3Credentials(secrets))),
            )),
            Builder::Azure(store) => Builder::Azure(Box::new(
                store.with_credentials(Arc::new(AzureCredentials(secrets))),
            )),
            google @ Builder::Google(_) => google,
        };
        self.build(dialer, Some(Retries::default()), signer)
    }

    fn build(
        self,
        dialer: &Dialer,
        retries: Option<Retries>,
        signer: Option<Signer>,
    ) -> Result<OpenStore, SinkError> {
        // Disable the library's retries: the route worker retries files, and `StoreClient` retries requests.
        let no_retries = RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        };
        let client = http::client(&self.service, &self.tls, dialer)?;
        let completes_conditionally = matches!(self.builder, Builder::S3(_));
        let client = StoreClient::new(client, completes_conditionally, retries, signer);
        let opened = match self.builder {
            Builder::S3(store) => store
                .with_http_connector(client)
                .with_retry(no_retries)
                .build()
                .map(into_shared),
            Builder::Google(store) => store
                .with_http_connector(client)
                .with_retry(no_retries)
                .build()
                .map(into_shared),
            Builder::Azure(store) => store
                .with_http_connector(client)
                .with_retry(no_retries)
                .build()
                .map(into_shared),
        };
        Ok(OpenStore {
            objects: opened.map_err(failure)?,
            service: self.service,
            bucket: self.bucket,
            completes_conditionally,
        })
    }
}

impl OpenStore {
    pub(super) fn upload(&self, path: &str) -> Result<Upload, SinkError> {
        let lock_key = (!self.completes_conditionally).then(|| format!("{} {path}", self.service));
        Upload::new(Arc::clone(&self.objects), path, lock_key)
    }
}

fn into_shared(store: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(store)
}

fn s3_builder(endpoint: &Endpoint, bucket: &str) -> Result<(Url, Builder), InvalidSetting> {
    let (Some(key_id), Some(key)) = (&endpoint.username, &endpoint.password) else {
        return Err(InvalidSetting::Requires(
            "s3://",
            "the access key's id as username, and its secret as password",
        ));
    };
    let region = validate_name(
        "region",
        endpoint.region.as_deref().unwrap_or(DEFAULT_REGION),
    )?;
    let service = service_url(
        endpoint.service_url.as_deref(),
        format!("https://s3.{region}.amazonaws.com"),
    )?;
    let builder = AmazonS3Builder::new()
        .with_endpoint(service.as_str().trim_end_matches('/'))
        .with_bucket_name(bucket)
        .with_region(region)
        .with_access_key_id(validate_name("username", key_id)?)
        .with_secret_access_key(key.expose());
    // Amazon requires a checksum for a bucket with Object Lock, and some other stores refuse one.
    let builder = if service
        .host_str()
        .is_some_and(|host| host.ends_with(".amazonaws.com"))
    {
        builder.with_checksum_algorithm(Checksum::SHA256)
    } else {
        builder
    };
    Ok((service, Builder::S3(Box::new(builder))))
}

fn google_builder(endpoint: &Endpoint, bucket: &str) -> Result<(Url, Builder), InvalidSetting> {
    let key = endpoint.credentials.as_ref().map(|key| key.expose());
    let has_private_key = |key: &&str| {
        serde_json::from_str::<serde_json::Value>(key)
            .is_ok_and(|key| key["private_key"].is_string())
    };
    let key = key.filter(has_private_key).ok_or(InvalidSetting::Requires(
        "gs://",
        "the JSON key of a service account as credentials",
    ))?;
    let service = service_url(
        endpoint.service_url.as_deref(),
        "https://storage.googleapis.com".into(),
    )?;
    let builder = GoogleCloudStorageBuilder::new()
        .with_base_url(service.as_str().trim_end_matches('/'))
        .with_bucket_name(bucket)
        .with_service_account_key(key);
    Ok((service, Builder::Google(Box::new(builder))))
}

/// Configures Azure Blob Storage from a connection string. Source: Azure Storage documentation, "Configure Azure
/// Storage connection strings".
fn azure(parts: ConnectionParts<'_>, container: &str) -> Result<(Url, Builder), InvalidSetting> {
    let part = |name| {
        parts
            .get(name)
            .ok_or(InvalidSetting::Requires("connectionString", name))
    };
    let (credential, secret) = match parts.get("SharedAccessSignature") {
        Some(signature) => (AzureConfigKey::SasKey, signature),
        None => (AzureConfigKey::AccessKey, part("AccountKey")?),
    };
    let account = match parts.get("BlobEndpoint") {
        // A SAS with an explicit endpoint needs no account name.
        Some(_) if credential == AzureConfigKey::SasKey => "account",
        _ => validate_name("AccountName", part("AccountName")?)?,
    };
    let protocol = parts.get("DefaultEndpointsProtocol").unwrap_or("https");
    let suffix = parts.get("EndpointSuffix").unwrap_or("core.windows.net");
    let service = service_url(
        parts.get("BlobEndpoint"),
        format!("{protocol}://{account}.blob.{suffix}"),
    )?;
    let builder = MicrosoftAzureBuilder::new()
        .with_endpoint(service.to_string())
        .with_account(account)
        .with_container_name(container)
        .with_config(credential, secret);
    Ok((service, Builder::Azure(Box::new(builder))))
}

fn service_url(configured: Option<&str>, default_url: String) -> Result<Url, InvalidSetting> {
    let url = Url::parse(configured.unwrap_or(&default_url)).ok();
    let is_base_url = |url: &Url| {
        ["https", "http"].contains(&url.scheme())
            && url.username().is_empty()
            && url.query().is_none()
    };
    url.filter(is_base_url).ok_or_else(|| {
        invalid(
            "address of the service",
            "expected a URL such as https://host:9000",
        )
    })
}

/// Checks that `name` needs no escaping in a path, host name or header.
fn validate_name<'t>(field: &'static str, name: &'t str) -> Result<&'t str, InvalidSetting> {
    if name.is_ascii() && is_name(name) {
        Ok(name)
    } else {
        Err(invalid(
            field,
            "must be characters of A-Z, a-z, 0-9 and -._=$",
        ))
    }
}

/// Decodes and validates a URL path segment, and appends a slash.
fn folder(segment: &str) -> Result<String, InvalidSetting> {
    let name = percent_decode_str(segment).decode_utf8_lossy();
    if is_name(&name) {
        Ok(format!("{name}/"))
    } else {
        Err(invalid(
            "folder in url",
            "must be letters, digits and characters of -._=$",
        ))
    }
}

fn is_name(name: &str) -> bool {
    let is_allowed = |character: char| character.is_alphanumeric() || "-._=$".contains(character);
    name.chars().all(is_allowed) && !name.trim_matches('.').is_empty()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tests::endpoint;

    #[test]
    fn only_amazon_gets_the_checksum_that_object_lock_demands() {
        let has_checksum = |service: Option<&str>| {
            let fields = json!({"serviceUrl": service, "username": "u", "password": "p"});
            let Ok((_, Builder::S3(builder))) = s3_builder(&endpoint(fields), "b") else {
                panic!("the settings are refused");
            };
            builder
                .get_config_value(&AmazonS3ConfigKey::Checksum)
                .is_some()
        };
        assert!(has_checksum(None) && !has_checksum(Some("https://minio:9000")));
    }
}
