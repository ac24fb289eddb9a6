use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, bail};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Certificate, Method, RequestBuilder, Response};

use roost_model::{
    ConnectionString, ConnectionSubject, DeviceId, HubName, SymmetricKey, Timestamp,
    encode_resource,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{DevFile, DevNode, DeviceCredential, Event, EventPage, from_now, http};

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
/// The token lifetime. As in the SDKs, each request gets a new token.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Events per page; the service's maximum.
const PAGE: u64 = 1000;

/// A back end that talks to one node over HTTPS with a shared access policy.
#[derive(Debug, Clone)]
pub struct ServiceClient {
    http: reqwest::Client,
    trust: Certificate,
    base: String,
    hub: HubName,
    policy: String,
    key: SymmetricKey,
    /// The client that signs cluster requests, once a cluster key exists.
    pub(crate) operator: Option<Box<ServiceClient>>,
}

/// A non-2xx response.
#[derive(Debug)]
pub struct ServiceRefusal {
    pub status: u16,
    /// The header `iothub-errorcode`.
    pub error: Option<String>,
    pub body: String,
}

impl fmt::Display for ServiceRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the service answered {} {}", self.status, self.body)
    }
}

impl std::error::Error for ServiceRefusal {}

impl ServiceClient {
    /// Creates a client of `node` that uses the hub's owner policy.
    ///
    /// # Errors
    /// The connection string or the certificate cannot be read.
    pub fn owner(cluster: &DevFile, node: &DevNode) -> anyhow::Result<Self> {
        Self::new(cluster, node, &cluster.connection_strings.iothubowner)
    }

    /// Creates a client of `node` from a policy's connection string, ignoring its host name.
    ///
    /// # Errors
    /// The connection string or the certificate cannot be read.
    pub fn new(cluster: &DevFile, node: &DevNode, connection_string: &str) -> anyhow::Result<Self> {
        Self::at(node.https_address(), &cluster.trust()?, connection_string)
    }

    /// Creates a client of `node` from a policy's connection string. `trust` is the trusted certificate, as PEM.
    ///
    /// # Errors
    /// The connection string or the certificate cannot be read.
    pub fn at(node: SocketAddr, trust: &str, connection_string: &str) -> anyhow::Result<Self> {
        let parsed: ConnectionString = connection_string.parse()?;
        let ConnectionSubject::Policy(policy) = parsed.subject else {
            bail!("a service needs a connection string with SharedAccessKeyName");
        };
        let trust = Certificate::from_pem(trust.as_bytes())?;
        let http = http::builder()
            .tls_certs_only([trust.clone()])
            .timeout(REQUEST_TIMEOUT)
            .build()?;
        let base = format!("https://{node}");
        Ok(Self {
            http,
            trust,
            base,
            hub: parsed.host,
            policy,
            key: parsed.key,
            operator: None,
        })
    }

    /// Returns a client of the same node that presents a certificate. `pem` also has its private key.
    ///
    /// # Errors
    /// The certificate or the key cannot be read.
    pub fn with_certificate(&self, pem: &str) -> anyhow::Result<Self> {
        let http = http::builder()
            .tls_certs_only([self.trust.clone()])
            .identity(reqwest::Identity::from_pem(pem.as_bytes())?)
            .timeout(REQUEST_TIMEOUT)
            .build()?;
        Ok(Self {
            http,
            ..self.clone()
        })
    }

    pub fn hub(&self) -> &HubName {
        &self.hub
    }

    /// Builds a request without credentials. `path` must begin with a slash.
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}{path}", self.base))
    }

    /// Builds a request that is authorized with a new token.
    pub fn authorized(&self, method: Method, path: &str) -> RequestBuilder {
        let operator = self
            .operator
            .as_deref()
            .filter(|_| path.starts_with("/admin/cluster"));
        let token = operator
            .unwrap_or(self)
            .token(&[], from_now(TOKEN_LIFETIME));
        self.request(method, path).header("Authorization", token)
    }

    /// Signs a token for the resource with these path segments. An empty slice means the entire hub.
    pub fn token(&self, resource: &[&str], expires: Timestamp) -> String {
        let resource = encode_resource(&self.hub, resource);
        roost_model::sign(&resource, &self.key, expires, Some(&self.policy))
    }

    /// Sends an authorized request and reads the JSON of a 2xx response.
    ///
    /// # Errors
    /// The request fails, is refused with a [`ServiceRefusal`], or returns invalid JSON.
    pub async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<T> {
        let mut request = self.authorized(method, path);
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = accepted(request.send().await?).await?;
        response
            .json()
            .await
            .with_context(|| format!("the response to {path}"))
    }

    /// Creates a device with generated keys.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn create_device(&self, device: &DeviceId) -> anyhow::Result<DeviceCredential> {
        let body = json!({ "deviceId": device.as_str() });
        let path = device_path(device);
        let created: Value = self.call(Method::PUT, &path, Some(&body)).await?;
        self.credential(device, &created)
    }

    /// Creates a device unless it exists.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn obtain_device(&self, device: &DeviceId) -> anyhow::Result<DeviceCredential> {
        match self.create_device(device).await {
            Err(error) if is_conflict(&error) => {
                let found = self.device(device).await?;
                self.credential(device, &found)
            }
            response => response,
        }
    }

    /// Extracts a device's credential from its identity document.
    fn credential(&self, device: &DeviceId, document: &Value) -> anyhow::Result<DeviceCredential> {
        let key = document["authentication"]["symmetricKey"]["primaryKey"].as_str();
        let key = SymmetricKey::from_base64(key.context("the response has no primary key")?)?;
        Ok(DeviceCredential::new(self.hub.clone(), device.clone(), key))
    }

    /// The identity document of a device.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn device(&self, device: &DeviceId) -> anyhow::Result<Value> {
        self.call(Method::GET, &device_path(device), None).await
    }

    /// Number of partitions of the hub.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn partition_count(&self) -> anyhow::Result<u16> {
        let stream: Value = self.call(Method::GET, "/messages/events", None).await?;
        let count = stream["partitionCount"]
            .as_u64()
            .context("no partitionCount")?;
        Ok(u16::try_from(count)?)
    }

    /// One page of a partition's events; `from` is the query parameter for the start position.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn page(&self, partition: u16, from: &str) -> anyhow::Result<EventPage> {
        let path = format!("/messages/events/partitions/{partition}?{from}&max={PAGE}&wait=0");
        self.call(Method::GET, &path, None).await
    }

    /// The first event of a partition from a start position, if there is one; `from` is as for [`ServiceClient::page`].
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn first_event(&self, partition: u16, from: &str) -> anyhow::Result<Option<Event>> {
        let path = format!("/messages/events/partitions/{partition}?{from}&max=1&wait=0");
        let page: EventPage = self.call(Method::GET, &path, None).await?;
        Ok(page.events.into_iter().next())
    }

    /// Returns all events currently in a partition, starting at sequence number `first`.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn events(&self, partition: u16, first: u64) -> anyhow::Result<Vec<Event>> {
        let mut events = Vec::new();
        let mut next = first;
        loop {
            let page = self
                .page(partition, &format!("from=sequence&value={next}"))
                .await?;
            if page.events.is_empty() {
                return Ok(events);
            }
            next = page.next_sequence_number;
            events.extend(page.events);
        }
    }

    /// Returns the sequence number of a partition's next event.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn end_of(&self, partition: u16) -> anyhow::Result<u64> {
        Ok(self
            .page(partition, "from=latest")
            .await?
            .next_sequence_number)
    }
}

/// Path of a device's identity.
pub(crate) fn device_path(device: &DeviceId) -> String {
    format!(
        "/devices/{}",
        utf8_percent_encode(device.as_str(), RESERVED)
    )
}

fn is_conflict(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<ServiceRefusal>()
        .is_some_and(|refusal| refusal.status == 409)
}

pub(crate) async fn accepted(response: Response) -> anyhow::Result<Response> {
    if response.status().is_success() {
        return Ok(response);
    }
    let status = response.status().as_u16();
    let error = response.headers().get("iothub-errorcode");
    let error = error
        .and_then(|value| value.to_str().ok())
        .map(str::to_owned);
    let body = response.text().await.unwrap_or_default();
    Err(ServiceRefusal {
        status,
        error,
        body,
    }
    .into())
}
