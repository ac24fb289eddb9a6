//! Requests to a hub, each with a fresh token.

mod failover;
mod query;
mod stream;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::utf8_percent_encode;
use reqwest::header::AUTHORIZATION;
use reqwest::{Body, Method, RequestBuilder, Response};
use roost_admin::WhoAmI;
use roost_admin::slot::{ANY_EPOCH, PRIMARY_EPOCH_HEADER, ZSTD_CHUNKS_HEADER};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::nodes::{Node, Nodes, Trust};
use super::transport::SEGMENT;
use super::{Credential, Received, ServiceError, Target, trust};

/// The API version, as sent by the Azure service SDKs.
const API_VERSION: &str = "2021-04-12";

/// The timeout of a whole request and its response; streams have none.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A client for one hub, authenticated as one policy or user. It leaves a failed node for the hub's other addresses.
#[derive(Debug, Clone)]
pub(crate) struct ServiceClient {
    nodes: Arc<Nodes>,
    credential: Credential,
    /// The value of the header that restricts requests to the hub's primary site.
    primary_epoch: Option<String>,
}

/// A successful response.
#[derive(Debug)]
pub(crate) struct HubResponse {
    response: Response,
    node: Arc<Node>,
}

impl ServiceClient {
    /// # Errors
    /// The connection string is a device's, or the CA's file is unusable.
    pub(crate) fn new(target: &Target) -> Result<Self, ServiceError> {
        let trust = trust_of(target)?;
        if target.credential.is_key() {
            target.policy()?;
        }
        Ok(Self {
            nodes: Arc::new(Nodes::new(&target.hosts, trust)?),
            credential: target.credential.clone(),
            primary_epoch: None,
        })
    }

    /// Like [`Self::new`], but verifies every host's certificate for the credential's hub name, as the sites of a hub
    /// do. If that name is an IP address, which TLS cannot ask a server for, the dialed host is verified.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub(crate) async fn by_hub_name(target: &Target) -> Result<Self, ServiceError> {
        let mut client = Self::new(target)?;
        let name = target.credential.hub().as_str();
        if name.parse::<IpAddr>().is_err()
            && let Some(nodes) = Nodes::named(name, &target.hosts, trust_of(target)?).await?
        {
            client.nodes = Arc::new(nodes);
        }
        Ok(client)
    }

    /// Returns a client that only the hub's primary site serves, and only during `epoch` if that is given.
    pub(crate) fn at_primary(&self, epoch: Option<u64>) -> Self {
        let epoch = epoch.map_or_else(|| ANY_EPOCH.to_owned(), |epoch| epoch.to_string());
        Self {
            primary_epoch: Some(epoch),
            ..self.clone()
        }
    }

    /// Returns the host name used in this hub's connection strings.
    pub(crate) fn host(&self) -> &roost_model::HubName {
        self.credential.hub()
    }

    /// Looks the hub's addresses up again. Returns those that are no longer listed, which further requests avoid.
    pub(crate) async fn refresh_addresses(&self) -> Vec<std::net::IpAddr> {
        self.nodes.resolve().await
    }

    /// Returns the caller's rights, and the hub's name and lineage.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn whoami(&self) -> Result<Received<WhoAmI>, ServiceError> {
        self.get(&["admin", "whoami"], &[]).await?.json().await
    }

    /// Sends a `GET` request. Path segments and query values are percent-encoded.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn get(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<HubResponse, ServiceError> {
        self.send(
            self.request(Method::GET, path, query)
                .timeout(REQUEST_TIMEOUT),
        )
        .await
    }

    /// Like [`ServiceClient::get`], with a custom timeout.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn get_within(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        limit: Duration,
    ) -> Result<HubResponse, ServiceError> {
        self.send(self.request(Method::GET, path, query).timeout(limit))
            .await
    }

    /// Sends a request with a JSON body.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn send_json(
        &self,
        method: Method,
        path: &[&str],
        body: &(impl Serialize + Sync),
    ) -> Result<HubResponse, ServiceError> {
        self.send_json_within(method, path, body, REQUEST_TIMEOUT)
            .await
    }

    /// Like [`ServiceClient::send_json`], with a query.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn send_json_with_query(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: &(impl Serialize + Sync),
    ) -> Result<HubResponse, ServiceError> {
        let request = self.request(method, path, query).json(body);
        self.send(request.timeout(REQUEST_TIMEOUT)).await
    }

    /// Like [`ServiceClient::send_json_with_query`], with `If-Match` if `etag` is given.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn send_json_if(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: &(impl Serialize + Sync),
        etag: Option<&str>,
    ) -> Result<HubResponse, ServiceError> {
        let mut request = self.request(method, path, query).json(body);
        if let Some(etag) = etag {
            request = request.header("If-Match", format!("\"{}\"", etag.trim_matches('"')));
        }
        self.send(request.timeout(REQUEST_TIMEOUT)).await
    }

    /// Like [`ServiceClient::send_json`], with a custom timeout.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn send_json_within(
        &self,
        method: Method,
        path: &[&str],
        body: &(impl Serialize + Sync),
        limit: Duration,
    ) -> Result<HubResponse, ServiceError> {
        self.send(self.request(method, path, &[]).json(body).timeout(limit))
            .await
    }

    /// Sends a `POST` request with a JSON body, for work whose duration grows with the hub's data.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn post_without_timeout(
        &self,
        path: &[&str],
        body: &(impl Serialize + Sync),
    ) -> Result<HubResponse, ServiceError> {
        let request = self.request(Method::POST, path, &[]).json(body);
        self.send(request).await
    }

    /// Sends a request with a raw body.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn send_bytes(
        &self,
        method: Method,
        path: &[&str],
        body: Vec<u8>,
    ) -> Result<HubResponse, ServiceError> {
        let request = self.request(method, path, &[]).body(body);
        self.send(request.timeout(REQUEST_TIMEOUT)).await
    }

    /// Sends an unconditional `DELETE`.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn delete(&self, path: &[&str]) -> Result<HubResponse, ServiceError> {
        let request = self
            .request(Method::DELETE, path, &[])
            .header("If-Match", "*");
        self.send(request.timeout(REQUEST_TIMEOUT)).await
    }

    /// Sends a `DELETE` whose query holds the fields of `item`.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn delete_matching(
        &self,
        path: &[&str],
        item: &(impl Serialize + Sync),
    ) -> Result<HubResponse, ServiceError> {
        let request = self.request(Method::DELETE, path, &[]).query(item);
        let (http, request) = request.build_split();
        let mut request = request.map_err(|error| self.nodes.preferred().failure(&error))?;
        // The hub does not read a plus sign as a space.
        let query = request.url().query().map(|query| query.replace('+', "%20"));
        request.url_mut().set_query(query.as_deref());
        let request = RequestBuilder::from_parts(http, request);
        self.send(request.timeout(REQUEST_TIMEOUT)).await
    }

    /// Opens a stream of server-sent events, without a timeout.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn stream(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<Response, ServiceError> {
        let request = self
            .request(Method::GET, path, query)
            .header("Accept", "text/event-stream");
        Ok(self.send(request).await?.response)
    }

    /// Sends a `GET` request without a timeout, for a streamed response. The chunks of a backup may be compressed.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn download(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<Response, ServiceError> {
        let (name, zstd) = ZSTD_CHUNKS_HEADER;
        let request = self.request(Method::GET, path, query).header(name, zstd);
        Ok(self.send(request).await?.response)
    }

    /// Starts an import that stops when its connection closes, so that it does not compete with a retry.
    /// `flags` are query parameters, each of which is sent only if it is set.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn start_import(
        &self,
        first_line: u64,
        flags: &[(&str, bool)],
        reports_removed_tags: bool,
        body: Body,
    ) -> Result<Response, ServiceError> {
        let first_line = first_line.to_string();
        let mut query = vec![("firstLine", first_line.as_str())];
        let set = flags.iter().filter(|(_, is_set)| *is_set);
        query.extend(set.map(|(name, _)| (*name, "true")));
        let request = self
            .request(Method::POST, &["admin", "import"], &query)
            .header("roost-stop-on-disconnect", "true")
            .header(
                "roost-report-removed-tags",
                reports_removed_tags.to_string(),
            )
            .body(body);
        Ok(self.send(request).await?.response)
    }

    /// Sends a `POST` request with a streamed body. The response may begin before the upload ends.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn upload(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        body: Body,
    ) -> Result<Response, ServiceError> {
        let request = self.request(Method::POST, path, query).body(body);
        Ok(self.send(request).await?.response)
    }

    pub(super) fn request(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> RequestBuilder {
        let node = self.nodes.preferred();
        let mut url = format!("https://{}", node.address.host);
        for segment in path {
            url.push('/');
            url.extend(utf8_percent_encode(segment, SEGMENT));
        }
        url.extend(["?api-version=", API_VERSION]);
        // `RequestBuilder::query` would encode a space as a plus sign, which the hub reads literally.
        for &(name, value) in query {
            url.extend(["&", name, "="]);
            url.extend(utf8_percent_encode(value, SEGMENT));
        }
        node.http.request(method, url)
    }

    pub(super) async fn send(
        &self,
        mut request: RequestBuilder,
    ) -> Result<HubResponse, ServiceError> {
        if let Some(authorization) = self.credential.authorization().await? {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some(id_token) = self.credential.id_token().await {
            request = request.header(roost_model::oidc::ID_TOKEN_HEADER, id_token);
        }
        if let Some(epoch) = &self.primary_epoch {
            request = request.header(PRIMARY_EPOCH_HEADER, epoch.as_str());
        }
        let request = request.build();
        let request = request.map_err(|error| self.nodes.preferred().failure(&error))?;
        let (response, node) = Box::pin(self.execute(request)).await?;
        Ok(HubResponse { response, node })
    }
}

fn trust_of(target: &Target) -> Result<Trust, ServiceError> {
    Ok(Trust {
        tls: target.ca().map(trust::load_tls_config).transpose()?,
        ca: target.ca().map(Arc::from),
    })
}

impl HubResponse {
    pub(crate) fn status(&self) -> reqwest::StatusCode {
        self.response.status()
    }

    /// Returns the underlying response, for streaming its body.
    pub(super) fn into_response(self) -> Response {
        self.response
    }

    /// Returns a response header.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Parses the response body as JSON.
    ///
    /// # Errors
    /// The body cannot be read, or does not match `T`.
    pub(crate) async fn json<T: DeserializeOwned>(self) -> Result<T, ServiceError> {
        let invalid = |reason: String| ServiceError::InvalidResponse {
            address: self.node.address.to_string(),
            reason,
        };
        let body = self
            .response
            .bytes()
            .await
            .map_err(|error| invalid(error.to_string()))?;
        serde_json::from_slice(&body).map_err(|error| invalid(error.to_string()))
    }
}
