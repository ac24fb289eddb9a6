//! Requests to a hub, each with a fresh token.

mod query;
mod stream;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use percent_encoding::utf8_percent_encode;
use rand::seq::SliceRandom as _;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{AUTHORIZATION, HOST};
use reqwest::{Body, Method, RequestBuilder, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Refusal;
use super::transport::{SEGMENT, build_client, host_of};
use super::{Credential, ServiceError, Target, trust};

/// The API version, as sent by the Azure service SDKs.
const API_VERSION: &str = "2021-04-12";

/// The timeout of a whole request and its response; streams have none.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A client for one hub, authenticated as one policy or user.
#[derive(Debug, Clone)]
pub(crate) struct ServiceClient {
    http: reqwest::Client,
    hosts: Arc<Hosts>,
    credential: Credential,
    /// The file of trusted certificates.
    ca: Option<Arc<Path>>,
}

/// The hub's addresses, and which of them is in use.
#[derive(Debug)]
struct Hosts {
    /// The `host[:port]` addresses. Never empty.
    all: Vec<String>,
    /// The index of the current host, modulo the number of hosts.
    current: AtomicUsize,
}

/// A successful response.
#[derive(Debug)]
pub(crate) struct HubResponse {
    response: Response,
    peer: String,
}

impl Hosts {
    fn current(&self) -> &str {
        &self.all[self.current.load(Ordering::Relaxed) % self.all.len()]
    }

    /// Switches from a failed host to the next, unless another request has done so.
    fn fail_over(&self, failed: &str) {
        if self.current() == failed {
            self.current.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Shuffles a name's addresses after a failure. A frozen node still accepts connections, so it would be chosen each time.
impl Resolve for Hosts {
    fn resolve(&self, name: Name) -> Resolving {
        let has_failed = self.current.load(Ordering::Relaxed) > 0;
        let host = (name.as_str().to_owned(), 0_u16);
        Box::pin(async move {
            let mut addresses = Vec::from_iter(tokio::net::lookup_host(host).await?);
            if has_failed {
                addresses.shuffle(&mut rand::rng());
            }
            let addresses: Addrs = Box::new(addresses.into_iter());
            Ok(addresses)
        })
    }
}

impl ServiceClient {
    /// # Errors
    /// The connection string is a device's, or the CA's file is unusable.
    pub(crate) fn new(target: &Target) -> Result<Self, ServiceError> {
        let tls = target.ca().map(trust::load_tls_config).transpose()?;
        if target.credential.is_key() {
            target.policy()?;
        }
        let hosts = Arc::new(Hosts {
            all: target.hosts.clone(),
            current: AtomicUsize::new(0),
        });
        let builder = reqwest::Client::builder().dns_resolver(Arc::clone(&hosts));
        Ok(Self {
            http: build_client(builder, tls, &target.hosts)?,
            hosts,
            credential: target.credential.clone(),
            ca: target.ca().map(Arc::from),
        })
    }

    /// Returns the host name used in this hub's connection strings.
    pub(crate) fn host(&self) -> &roost_model::HubName {
        self.credential.hub()
    }

    /// Sends further requests to the next host, if there are several.
    pub(crate) fn use_next_host(&self) {
        self.hosts.fail_over(self.hosts.current());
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

    /// Like [`ServiceClient::send_json`], with `If-Match` if `etag` is given.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn send_json_if(
        &self,
        method: Method,
        path: &[&str],
        body: &(impl Serialize + Sync),
        etag: Option<&str>,
    ) -> Result<HubResponse, ServiceError> {
        let mut request = self.request(method, path, &[]).json(body);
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
        let mut request = request
            .build()
            .map_err(|error| self.failure(self.hosts.current(), &error))?;
        // The hub does not read a plus sign as a space.
        let query = request.url().query().map(|query| query.replace('+', "%20"));
        request.url_mut().set_query(query.as_deref());
        let request = RequestBuilder::from_parts(self.http.clone(), request);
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

    /// Sends a `GET` request without a timeout, for a streamed response.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn download(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<Response, ServiceError> {
        let request = self.request(Method::GET, path, query);
        Ok(self.send(request).await?.response)
    }

    /// Starts an import that stops when its connection closes, so that it does not compete with a retry.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn start_import(
        &self,
        first_line: u64,
        keep_generations: bool,
        body: Body,
    ) -> Result<Response, ServiceError> {
        let first_line = first_line.to_string();
        let mut query = vec![("firstLine", first_line.as_str())];
        // Releases before 0.5 refuse the parameter, whatever its value.
        if keep_generations {
            query.push(("keepGenerations", "true"));
        }
        let request = self
            .request(Method::POST, &["admin", "import"], &query)
            .header("roost-stop-on-disconnect", "true")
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

    /// Classifies an error that occurred while reading a stream.
    pub(crate) fn stream_error(&self, error: &reqwest::Error) -> ServiceError {
        self.failure(self.hosts.current(), error)
    }

    fn failure(&self, host: &str, error: &reqwest::Error) -> ServiceError {
        ServiceError::transport(host, self.ca.as_deref(), error)
    }

    pub(super) fn request(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> RequestBuilder {
        let mut url = format!("https://{}", self.hosts.current());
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
        self.http.request(method, url)
    }

    pub(super) async fn send(&self, request: RequestBuilder) -> Result<HubResponse, ServiceError> {
        let (response, peer) = self.execute(request).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(HubResponse { response, peer });
        }
        let headers = response.headers().clone();
        let url = response.url().clone();
        let body = response.text().await.unwrap_or_default();
        let refusal = Refusal::new(status, &body).with_headers(&headers);
        let refusal = refusal.with_key(self.credential.is_key());
        Err(ServiceError::Refused(refusal.with_path(url.path())))
    }

    /// Sends the request to the first host that accepts a connection. Returns the response and that host.
    async fn execute(
        &self,
        mut request: RequestBuilder,
    ) -> Result<(Response, String), ServiceError> {
        if let Some(authorization) = self.credential.authorization().await? {
            request = request.header(AUTHORIZATION, authorization);
        }
        if !self.credential.is_key() {
            // Without a SAS token, which names its hub, the `Host` header must select the hub.
            let host = match self.hosts.current().rsplit_once(':') {
                Some((_, port)) if port.parse::<u16>().is_ok() => format!("{}:{port}", self.host()),
                _ => self.host().to_string(),
            };
            request = request.header(HOST, host);
        }
        let failed = |error: reqwest::Error| self.failure(self.hosts.current(), &error);
        let mut request = request.build().map_err(failed)?;
        let mut remaining = self.hosts.all.len() - 1;
        loop {
            let host = host_of(request.url());
            // A streamed body cannot be sent again.
            let retry = request.try_clone().filter(|_| remaining > 0);
            match (self.http.execute(request).await, retry) {
                (Err(error), Some(retry)) if error.is_connect() => {
                    self.hosts.fail_over(&host);
                    remaining -= 1;
                    request = retry;
                    // The host is a node's address, so it is valid.
                    let _ = request.url_mut().set_host(Some(self.hosts.current()));
                }
                (sent, _) => {
                    let response = sent.map_err(|error| {
                        if error.is_connect() {
                            // The next request goes to another host.
                            self.hosts.fail_over(&host);
                        }
                        self.failure(&host, &error)
                    })?;
                    return Ok((response, host));
                }
            }
        }
    }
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
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Parses the response body as JSON.
    ///
    /// # Errors
    /// The body cannot be read, or does not match `T`.
    pub(crate) async fn json<T: DeserializeOwned>(self) -> Result<T, ServiceError> {
        let invalid = |reason: String| ServiceError::InvalidResponse {
            address: self.peer.clone(),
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
