//! The store of an endpoint that writes files.
//!
//! Credentials are always the endpoint's own: without them the library would take the machine's.

use std::path::PathBuf;
use std::sync::Arc;

use object_store::aws::AmazonS3Builder;
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::client::{HttpClient, HttpConnector};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::{ClientOptions, ObjectStore, RetryConfig};
use roost_model::HubName;
use roost_model::routing::{ConnectionParts, Endpoint, Failure};
use url::Url;

use super::failure;
use crate::RoutingConfig;
use crate::dial::{Dialer, first_url};
use crate::failure::transient;
use crate::http;

const DEFAULT_REGION: &str = "us-east-1";

/// A store, and the folder in it.
pub(super) struct Location {
    store: Store,
    /// Empty, or ending with a slash.
    prefix: String,
}

/// Each remote one with the address of its service.
enum Store {
    Folder(PathBuf),
    S3(Url, Box<AmazonS3Builder>),
    Google(Url, Box<GoogleCloudStorageBuilder>),
    Azure(Url, Box<MicrosoftAzureBuilder>),
}

/// Gives the library the client that dials as the node allows.
#[derive(Debug)]
struct Guarded(reqwest::Client);

impl Location {
    pub(super) fn of(endpoint: &Endpoint, config: &RoutingConfig) -> Result<Self, String> {
        if let Some(container) = &endpoint.container_name {
            return Ok(Self {
                store: azure(
                    ConnectionParts::of(endpoint),
                    plain("containerName", container)?,
                )?,
                prefix: String::new(),
            });
        }
        let url = first_url(endpoint)?;
        let bucket = plain("the name in url", url.host_str().unwrap_or_default())?;
        let mut folders: Vec<_> = url
            .path()
            .split('/')
            .filter(|part| !part.is_empty())
            .collect();
        let store = match url.scheme() {
            "s3" => s3(endpoint, bucket)?,
            "gs" => google(endpoint, bucket)?,
            _ => {
                folders.insert(0, bucket);
                let unset = "folder:// needs routing.folder in the configuration of every node";
                Store::Folder(config.folder.clone().ok_or(unset)?)
            }
        };
        let folders = folders
            .into_iter()
            .map(|folder| Ok(format!("{}/", plain("a folder in url", folder)?)));
        Ok(Self {
            store,
            prefix: folders.collect::<Result<_, String>>()?,
        })
    }

    /// In the node's folder each hub has one of its own.
    pub(super) fn prefix(&self, hub: &HubName) -> String {
        match self.store {
            Store::Folder(_) => format!("{hub}/{}", self.prefix),
            _ => self.prefix.clone(),
        }
    }

    pub(super) async fn open(
        self,
        endpoint: &Endpoint,
        dialer: &Dialer,
    ) -> Result<Arc<dyn ObjectStore>, Failure> {
        // The lane retries.
        let once = RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        };
        let client = |service: &Url| http::client(service, endpoint, dialer).map(Guarded);
        let opened = match self.store {
            Store::Folder(root) => {
                // It is not created: a share that is not mounted must not be replaced by the local disk.
                let opened =
                    tokio::task::spawn_blocking(|| LocalFileSystem::new_with_prefix(root)).await;
                opened
                    .map_err(transient)?
                    .map(|folder| shared(folder.with_fsync(true)))
            }
            Store::S3(service, store) => store
                .with_http_connector(client(&service)?)
                .with_retry(once)
                .build()
                .map(shared),
            Store::Google(service, store) => store
                .with_http_connector(client(&service)?)
                .with_retry(once)
                .build()
                .map(shared),
            Store::Azure(service, store) => store
                .with_http_connector(client(&service)?)
                .with_retry(once)
                .build()
                .map(shared),
        };
        opened.map_err(|error| failure(&error))
    }
}

impl HttpConnector for Guarded {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

fn shared(store: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(store)
}

fn s3(endpoint: &Endpoint, bucket: &str) -> Result<Store, String> {
    let (Some(key_id), Some(key)) = (&endpoint.username, &endpoint.password) else {
        return Err(
            "s3:// needs the access key's id as username, and its secret as password".into(),
        );
    };
    let region = plain(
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
        .with_access_key_id(plain("username", key_id)?)
        .with_secret_access_key(key.expose());
    Ok(Store::S3(service, Box::new(builder)))
}

fn google(endpoint: &Endpoint, bucket: &str) -> Result<Store, String> {
    let key = endpoint.credentials.as_ref().map(|key| key.expose());
    let has_private_key = |key: &&str| {
        serde_json::from_str::<serde_json::Value>(key)
            .is_ok_and(|key| key["private_key"].is_string())
    };
    let key = key
        .filter(has_private_key)
        .ok_or("gs:// needs the JSON key of a service account as credentials")?;
    let service = service_url(
        endpoint.service_url.as_deref(),
        "https://storage.googleapis.com".into(),
    )?;
    let builder = GoogleCloudStorageBuilder::new()
        .with_base_url(service.as_str().trim_end_matches('/'))
        .with_bucket_name(bucket)
        .with_service_account_key(key);
    Ok(Store::Google(service, Box::new(builder)))
}

/// Source: Azure Storage documentation, "Configure Azure Storage connection strings".
fn azure(parts: ConnectionParts<'_>, container: &str) -> Result<Store, String> {
    let (credential, secret) = match parts.get("SharedAccessSignature") {
        Some(signature) => (AzureConfigKey::SasKey, signature),
        None => (AzureConfigKey::AccessKey, parts.require("AccountKey")?),
    };
    let account = match parts.get("BlobEndpoint") {
        // A signature with an address needs no account's name.
        Some(_) if credential == AzureConfigKey::SasKey => "account",
        _ => plain("AccountName", parts.require("AccountName")?)?,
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
    Ok(Store::Azure(service, Box::new(builder)))
}

fn service_url(given: Option<&str>, usual: String) -> Result<Url, String> {
    let url = Url::parse(given.unwrap_or(&usual)).ok();
    let is_bare = |url: &Url| {
        ["https", "http"].contains(&url.scheme())
            && url.username().is_empty()
            && url.query().is_none()
    };
    url.filter(is_bare)
        .ok_or_else(|| "the address of the service is not like https://host:9000".into())
}

/// A name that stays itself in a path, a host name and a header.
fn plain<'t>(what: &str, name: &'t str) -> Result<&'t str, String> {
    let is_allowed = |sign: char| sign.is_ascii_alphanumeric() || "-._=$".contains(sign);
    match name.chars().all(is_allowed) && !name.trim_matches('.').is_empty() {
        true => Ok(name),
        false => Err(format!(
            "{what} may have letters, digits and signs of -._=$"
        )),
    }
}
