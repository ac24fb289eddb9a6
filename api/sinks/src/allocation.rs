//! The client for the allocation webhooks of provisioning. It has the same network restrictions as routing endpoints.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use reqwest::Client;
use reqwest::header::CONTENT_TYPE;
use roost_actors::sink::{Confinement, SinkError};
use roost_model::routing::Endpoint;
use roost_provisioning::Webhook;
use tokio::time::Instant;
use url::{Origin, Url};

use crate::config::RoutingConfig;
use crate::dial::Dialer;
use crate::failure::transient;
use crate::http;
use crate::tls::Tls;

/// How long a client and its connections are reused. A new one looks up the nodes' addresses again.
const CLIENT_LIFETIME: Duration = Duration::from_secs(60);
const MAX_CLIENTS: usize = 256;

/// A server's origin, and the nodes that the hub may not connect to.
type ClientKey = (Origin, Option<Vec<String>>);

/// Calls allocation webhooks, except in the networks that the node denies.
#[derive(Debug)]
pub struct AllocationWebhook {
    config: RoutingConfig,
    clients: Mutex<HashMap<ClientKey, (Client, Instant)>>,
}

impl AllocationWebhook {
    pub fn new(config: &RoutingConfig) -> Self {
        Self {
            config: config.clone(),
            clients: Mutex::default(),
        }
    }

    async fn client(
        &self,
        url: &Url,
        confinement: Option<Confinement>,
    ) -> Result<Client, SinkError> {
        let key = (
            url.origin(),
            confinement.as_ref().map(|confined| confined.nodes.clone()),
        );
        let cached = {
            let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
            clients.retain(|_, (_, created_at)| created_at.elapsed() < CLIENT_LIFETIME);
            clients.get(&key).map(|(client, _)| client.clone())
        };
        if let Some(client) = cached {
            return Ok(client);
        }
        let dialer = Dialer::new(&self.config, confinement.as_ref()).await;
        let tls = Tls::parse(&Endpoint::default()).map_err(transient)?;
        let client = http::client(url, &tls, &dialer)?;
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if clients.len() < MAX_CLIENTS {
            clients.insert(key, (client.clone(), Instant::now()));
        }
        Ok(client)
    }

    async fn call(
        &self,
        url: &str,
        body: &str,
        max_bytes: usize,
        confinement: Option<Confinement>,
    ) -> Result<Vec<u8>, String> {
        let url = Url::parse(url).map_err(|error| format!("invalid url: {error}"))?;
        let client = self
            .client(&url, confinement)
            .await
            .map_err(|failure| failure.reason)?;
        let error_reason = |error: reqwest::Error| transient(error.without_url()).reason;
        let request = client.post(url).header(CONTENT_TYPE, "application/json");
        let response = request
            .body(body.to_owned())
            .send()
            .await
            .map_err(error_reason)?;
        if !response.status().is_success() {
            return Err(format!("HTTP {}", response.status()));
        }
        http::read_body(response, max_bytes).await
    }
}

impl Webhook for AllocationWebhook {
    fn post<'a>(
        &'a self,
        url: &'a str,
        body: &'a str,
        max_bytes: usize,
        confinement: Option<Confinement>,
    ) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        Box::pin(self.call(url, body, max_bytes, confinement))
    }
}
