//! The client with which a hub calls its other site.
//!
//! Both sites have the hub's name, so DNS cannot tell them apart. The client dials one given address, and uses the
//! name only for SNI, the certificate and `Host`. `routing.denied_networks` does not apply: only a trusted site is
//! dialed, and it is often in a network that endpoints must not reach.

mod chunks;

use std::collections::VecDeque;
use std::error::Error;
use std::io;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use reqwest::{Client, Response, StatusCode, redirect};
use roost_actors::sink::{SiteBody, SiteCall, SiteFailure};
use roost_model::HubName;
use rustls::CertificateError;
use serde_json::Value;
use tokio::net::lookup_host;

use crate::failure::describe;
use crate::http;
use crate::tls::Tls;

const PATH: &str = "/admin/hub/standby/peer";
/// The timeout for the lookup, the TCP connection and the TLS handshake together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Shorter than the default of the server's `https.keep_alive`, so that no request races with a close.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of cached clients. Beyond it, the least recently used one is dropped with its idle connections.
const MAX_CLIENTS: usize = 256;
/// The size limit of an error response, whose message has at most 1,000 characters.
const MAX_ERROR_BYTES: usize = 16 << 10;
/// The URL's host for a hub whose name is an IP address, which the HTTP client would dial without asking its resolver.
/// It is never sent.
const PLACEHOLDER_HOST: &str = "site.invalid";

/// The connection pools to other sites, the most recently used first.
#[derive(Debug, Default)]
pub(crate) struct SiteClients(Mutex<VecDeque<CachedClient>>);

#[derive(Debug)]
struct CachedClient {
    hub: HubName,
    address: String,
    ca: Option<String>,
    client: Client,
}

/// Resolves every name to one `host:port`, which is looked up for each new connection.
struct FixedAddress(String);

impl SiteClients {
    /// Sends a request, and returns the chunks of the response.
    pub(crate) async fn call(&self, call: &SiteCall) -> Result<SiteBody, SiteFailure> {
        let hub = call.hub.as_str();
        let host = match hub.parse::<IpAddr>() {
            Ok(_) => PLACEHOLDER_HOST,
            Err(_) => hub,
        };
        let request = self
            .client(call)?
            .post(format!("https://{host}{PATH}"))
            .header(HOST, hub)
            .header(AUTHORIZATION, call.token.expose())
            .header(CONTENT_TYPE, "application/octet-stream")
            .body(call.body.clone());
        let sent = request.send().await;
        let response = sent.map_err(|error| SiteFailure {
            is_unauthorized: false,
            is_refusal: error.is_connect() && root_cause(&error).is::<rustls::Error>(),
            reason: describe_failure(&call.address, &error),
        })?;
        if response.status() != StatusCode::OK {
            let is_unauthorized = response.status() == StatusCode::UNAUTHORIZED;
            let is_refusal = is_unauthorized
                || matches!(
                    response.status(),
                    StatusCode::FORBIDDEN | StatusCode::NOT_FOUND
                );
            let mut reason = describe_refusal(response).await;
            if is_unauthorized {
                reason.push_str(
                    " (check that the address is the other site's, and that `access.service_policies` and the IP filter \
                     admit the policy `standby` from this site. If the standby was removed, or both keys of that policy \
                     were replaced, copy the hub again with `roost standby create --discard`)",
                );
            }
            return Err(SiteFailure {
                is_unauthorized,
                is_refusal,
                reason,
            });
        }
        Ok(chunks::read(response))
    }

    fn client(&self, call: &SiteCall) -> Result<Client, String> {
        if call.needs_new_connection {
            // A new client has no TLS session to resume either, which would skip the certificate.
            return Ok(CachedClient::new(call)?.client);
        }
        let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let index = clients.iter().position(|cached| cached.serves(call));
        let cached = match index.and_then(|index| clients.remove(index)) {
            Some(cached) => cached,
            None => CachedClient::new(call)?,
        };
        let client = cached.client.clone();
        clients.push_front(cached);
        clients.truncate(MAX_CLIENTS);
        Ok(client)
    }
}

impl CachedClient {
    fn new(call: &SiteCall) -> Result<Self, String> {
        let tls = Tls::for_hub(&call.hub, call.ca.as_deref())?;
        let client = Client::builder()
            .tls_backend_preconfigured(tls.config())
            .dns_resolver(FixedAddress(call.address.clone()))
            .redirect(redirect::Policy::none())
            .no_proxy()
            .tcp_nodelay(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .user_agent(concat!("roost/", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|error| describe(&error))?;
        Ok(Self {
            hub: call.hub.clone(),
            address: call.address.clone(),
            ca: call.ca.clone(),
            client,
        })
    }

    fn serves(&self, call: &SiteCall) -> bool {
        self.hub == call.hub && self.address == call.address && self.ca == call.ca
    }
}

impl Resolve for FixedAddress {
    fn resolve(&self, _name: Name) -> Resolving {
        let address = self.0.clone();
        Box::pin(async move {
            // The URL has no port, so the client keeps the ports of these addresses.
            let found = Vec::from_iter(lookup_host(address).await?);
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

fn describe_failure(address: &str, error: &reqwest::Error) -> String {
    let cause = root_cause(error);
    let reason = match cause.downcast_ref::<rustls::Error>() {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => {
            "its certificate has an unknown issuer: name the CA with `roost standby set --peer-ca`"
                .to_owned()
        }
        _ if error.is_connect() && error.is_timeout() => {
            format!("no answer within {CONNECT_TIMEOUT:?}")
        }
        _ => describe(cause),
    };
    if error.is_connect() {
        format!("cannot connect to {address}: {reason}")
    } else {
        format!("the request to {address} failed: {reason}")
    }
}

/// Returns the innermost error. `source` alone would skip an error that an I/O error wraps.
fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let wrapped = error.downcast_ref::<io::Error>();
    match (wrapped.and_then(io::Error::get_ref), error.source()) {
        (Some(wrapped), _) => root_cause(wrapped),
        (None, Some(source)) => root_cause(source),
        (None, None) => error,
    }
}

/// Returns the status, and the message if the body is a hub's error.
async fn describe_refusal(response: Response) -> String {
    let status = response.status();
    let body = http::read_body(response, MAX_ERROR_BYTES).await;
    let body: Value = serde_json::from_slice(&body.unwrap_or_default()).unwrap_or_default();
    // The message has the form `ErrorCode:NAME;TEXT`.
    match body["Message"]
        .as_str()
        .and_then(|text| text.split_once(';'))
    {
        Some((_, text)) => format!("{status}: {text:.1000}"),
        None => format!("{status}, which is not a hub's response: check the address"),
    }
}

#[cfg(test)]
mod tests;
