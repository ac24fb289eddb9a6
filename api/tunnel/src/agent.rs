//! The device's end of a tunnel: a module that stays connected to its hub, and forwards streams to the allowed ports.
//!
//! It speaks MQTT over a WebSocket, so the hub's HTTPS port is all that it needs to reach.

mod allowed;
mod request;
mod serve;

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::SEC_WEBSOCKET_PROTOCOL;
use roost_model::{HubName, Identity, SymmetricKey, Timestamp, exponential_backoff};
use roost_mqtt::azure;
use roost_mqtt::client::{Client, ConnectError, ConnectOptions, QoS};
use tokio::time::Instant;

pub use self::allowed::{Allowed, InvalidAllowed};
use self::request::{REQUESTS, StreamRequest};
use crate::mux::VERSION;
use crate::websocket::WebSocket;

const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The lifetime of the agent's token. The hub ends the session when it expires; open tunnels are not affected.
const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
const KEEP_ALIVE_SECONDS: u16 = 30;
/// The CONNACK return code for "not authorized".
const NOT_AUTHORIZED: u8 = 5;

/// The configuration of an agent.
#[derive(Debug)]
pub struct Agent {
    /// The hub's name in tokens.
    pub hub: HubName,
    /// The addresses of the hub's HTTPS listeners as `host[:port]`, which are tried in turn. Must not be empty.
    pub addresses: Vec<String>,
    /// The module to connect as.
    pub identity: Identity,
    /// The key of the module or its device; none if `http` has a client certificate.
    pub key: Option<SymmetricKey>,
    /// The client that connects to the hub. It must use HTTP/1.1.
    pub http: reqwest::Client,
    pub allowed: Vec<Allowed>,
    /// Returns the current time plus the given duration.
    pub clock: fn(Duration) -> Timestamp,
}

type Failure = Box<dyn Error + Send + Sync>;

impl Agent {
    /// Runs forever, reconnecting with exponential backoff and jitter.
    pub async fn run(self) {
        let agent = Arc::new(self);
        let mut failures = 0;
        for address in agent.addresses.iter().cycle() {
            match agent.connect(address).await {
                Ok(client) => {
                    tracing::info!(address, identity = %agent.identity, "connected");
                    let connected_at = Instant::now();
                    agent.serve_requests(&client, address).await;
                    tracing::warn!(address, "disconnected: {}", client.closed().await);
                    // Two agents with one identity must not displace each other in a tight loop.
                    if connected_at.elapsed() > MAX_BACKOFF {
                        failures = 0;
                    }
                }
                Err(error) => {
                    tracing::warn!(address, "cannot connect: {}", format_error_chain(&*error))
                }
            }
            let backoff = exponential_backoff(INITIAL_BACKOFF, MAX_BACKOFF, failures);
            tokio::time::sleep(backoff.mul_f64(rand::random_range(0.5..1.0))).await;
            failures = failures.saturating_add(1);
        }
    }

    async fn connect(&self, address: &str) -> Result<Client, Failure> {
        let request = self
            .http
            .get(format!("https://{address}/$iothub/websocket"));
        let socket = WebSocket::connect(request.header(SEC_WEBSOCKET_PROTOCOL, "mqtt")).await?;
        let host = self.hub.as_str();
        let expiry = (self.clock)(TOKEN_LIFETIME);
        let password = |key| azure::password(host, &self.identity, key, expiry);
        let options = ConnectOptions {
            username: Some(azure::username(host, &self.identity)),
            password: self.key.as_ref().map(password),
            keep_alive: KEEP_ALIVE_SECONDS,
            ..ConnectOptions::new(address, self.identity.to_string())
        };
        let client = match Client::connect_over(socket, options).await {
            Err(ConnectError::Refused(NOT_AUTHORIZED)) => {
                let device = &self.identity.device;
                return Err(format!(
                    "not authorized: check the credential, the clock and `roost device show {device}`"
                )
                .into());
            }
            connected => connected?,
        };
        client.subscribe(&[(REQUESTS, QoS::AtMostOnce)]).await?;
        Ok(client)
    }

    /// Serves stream requests until the MQTT connection ends. Open tunnels outlive it.
    async fn serve_requests(self: &Arc<Self>, client: &Client, address: &str) {
        while let Some(message) = client.next_message().await {
            if let Some(request) = StreamRequest::parse(&message.topic) {
                let url = format!("https://{address}{}", request.path);
                tokio::spawn(Arc::clone(self).accept(client.clone(), request, url));
            }
        }
    }

    /// Accepts a stream once its WebSocket is open, and serves it until it closes.
    async fn accept(self: Arc<Self>, client: Client, request: StreamRequest, url: String) {
        let opened = WebSocket::connect(self.http.get(url).bearer_auth(&request.token)).await;
        let multiplex = request.multiplex.map(|offered| offered.min(VERSION));
        let topic = request.response_topic(opened.is_ok(), multiplex);
        // An error can be ignored: if the response does not arrive, the hub closes the stream.
        let _ = client.publish(&topic, &[], QoS::AtMostOnce).await;
        drop(client);
        let stream = request.id.as_str();
        match (opened, multiplex) {
            (Ok(socket), Some(_)) => serve::multiplexed(socket, &self.allowed, stream).await,
            (Ok(socket), None) => serve::single(socket, &self.allowed, stream, &request.name).await,
            (Err(error), _) => tracing::warn!(
                stream,
                "cannot open a stream: {}",
                format_error_chain(&error)
            ),
        }
    }
}

/// Formats an error and its sources on one line.
fn format_error_chain(error: &(dyn Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |&error| error.source());
    Vec::from_iter(chain.map(ToString::to_string)).join(": ")
}
