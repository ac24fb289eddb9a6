//! The HTTP client for `object_store`. It enforces denied networks, limits response sizes and retries upload parts,
//! or all requests of an archive.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use http::header::IF_NONE_MATCH;
use http::{HeaderValue, Method, StatusCode};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::retry::{self, Response, Retries};
use super::signer::Signer;

/// Maximum size of a range read.
pub(super) const MAX_RANGE_BYTES: usize = 2 << 20;
/// Maximum size of a page of a listing.
const MAX_LISTING_BYTES: usize = 16 << 20;
/// Maximum size of any other response. Error responses are truncated to it.
const MAX_RESPONSE_BYTES: usize = 16 << 10;
/// Delays between attempts to upload a part. Without these retries, the route worker would restart a file of up to 63
/// parts.
const PART_BACKOFFS: [Duration; 3] = [
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(4),
];

#[derive(Debug, Clone)]
pub(super) struct StoreClient {
    inner: HttpClient,
    /// Whether the store supports `If-None-Match` when completing a multipart upload. The library cannot set that
    /// header.
    completes_conditionally: bool,
    /// `None` if only parts are retried, and the caller sets the timeouts.
    retries: Option<Arc<Retries>>,
    signer: Option<Signer>,
}

impl StoreClient {
    pub(super) fn new(
        client: reqwest::Client,
        completes_conditionally: bool,
        retries: Option<Retries>,
        signer: Option<Signer>,
    ) -> Self {
        Self {
            inner: HttpClient::new(client),
            completes_conditionally,
            retries: retries.map(Arc::new),
            signer,
        }
    }

    async fn execute(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = match &self.retries {
            Some(retries) => {
                let timeout = Some(retry::idle_timeout(&request));
                retries.run(|| self.send(request.clone(), timeout)).await
            }
            None => self.send(request, None).await,
        };
        Ok(response?.map(Into::into))
    }

    /// Makes one attempt. It reads the whole response, so that a broken body fails the attempt.
    async fn send(
        &self,
        mut request: HttpRequest,
        idle_timeout: Option<Duration>,
    ) -> Result<Response, HttpError> {
        if let Some(signer) = &self.signer {
            signer.sign(&mut request).map_err(|error| {
                HttpError::new(HttpErrorKind::Request, std::io::Error::other(error))
            })?;
        }
        let query = request.uri().query().unwrap_or_default();
        let is_listing = request.method() == Method::GET
            && query
                .split('&')
                .any(|pair| ["list-type=2", "comp=list"].contains(&pair));
        let (head, body) = within(idle_timeout, self.inner.execute(request))
            .await??
            .into_parts();
        let limit = match head.status {
            StatusCode::PARTIAL_CONTENT => MAX_RANGE_BYTES,
            StatusCode::OK if is_listing => MAX_LISTING_BYTES,
            _ => MAX_RESPONSE_BYTES,
        };
        let mut chunks = body.bytes_stream();
        let mut bytes = Vec::new();
        while bytes.len() <= limit
            && let Some(chunk) = within(idle_timeout, chunks.next()).await?
        {
            bytes.extend_from_slice(&chunk?);
        }
        if bytes.len() > limit && head.status.is_success() {
            let error =
                std::io::Error::other(format!("the server's response exceeds {limit} bytes"));
            return Err(HttpError::new(HttpErrorKind::Decode, error));
        }
        bytes.truncate(limit);
        Ok(Response::from_parts(head, bytes))
    }
}

#[async_trait::async_trait]
impl HttpService for StoreClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let query_contains = |parameter| {
            request
                .uri()
                .query()
                .is_some_and(|query| query.contains(parameter))
        };
        if self.retries.is_none()
            && request.method() == Method::PUT
            && (query_contains("partNumber=") || query_contains("blockid="))
        {
            for backoff in PART_BACKOFFS {
                match self.execute(request.clone()).await {
                    Ok(response) if !is_retryable(response.status()) => return Ok(response),
                    _ => tokio::time::sleep(backoff).await,
                }
            }
        } else if self.completes_conditionally
            && request.method() == Method::POST
            && query_contains("uploadId=")
        {
            let mut conditional = request.clone();
            conditional
                .headers_mut()
                .insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
            let response = self.execute(conditional).await?;
            if response.status() != StatusCode::NOT_IMPLEMENTED {
                return Ok(response);
            }
        }
        self.execute(request).await
    }
}

impl HttpConnector for StoreClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

async fn within<T>(
    timeout: Option<Duration>,
    work: impl Future<Output = T>,
) -> Result<T, HttpError> {
    let Some(timeout) = timeout else {
        return Ok(work.await);
    };
    tokio::time::timeout(timeout, work).await.map_err(|_| {
        let error = std::io::Error::other(format!("no answer within {timeout:?}"));
        HttpError::new(HttpErrorKind::Timeout, error)
    })
}

fn is_retryable(status: StatusCode) -> bool {
    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
}
