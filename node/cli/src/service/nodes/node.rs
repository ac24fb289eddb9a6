//! One address of a hub, with its connections and its readiness.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use reqwest::StatusCode;
use rustls::ClientConfig;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::service::ServiceError;
use crate::service::transport::{CONNECT_TIMEOUT, build_client, without_port};

/// How long the result of a probe is used.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// Where a node is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::service) struct Address {
    /// The `host[:port]` of its URLs.
    pub(in crate::service) host: String,
    /// The address to connect to, if the host has several.
    pub(in crate::service) ip: Option<IpAddr>,
    /// Whether `host` may resolve to other addresses than `ip`, so that no proxy must be used.
    pub(in crate::service) is_pinned: bool,
}

/// The certificates that connections trust.
#[derive(Debug, Clone, Default)]
pub(in crate::service) struct Trust {
    /// `None` trusts the system's CAs.
    pub(in crate::service) tls: Option<ClientConfig>,
    /// The file that `tls` was read from.
    pub(in crate::service) ca: Option<Arc<Path>>,
}

/// An address with a connection pool of its own.
#[derive(Debug)]
pub(in crate::service) struct Node {
    pub(in crate::service) address: Address,
    pub(in crate::service) http: reqwest::Client,
    ca: Option<Arc<Path>>,
    /// Locked during a probe, so that concurrent requests share it.
    last_probe: Mutex<Option<(Instant, Health)>>,
}

/// The result of a probe.
#[derive(Debug, Clone)]
pub(super) enum Health {
    Ready,
    /// The node responds, but is starting, is cut off from its peers or has a hung disk.
    NotReady,
    Down(Arc<ServiceError>),
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.ip {
            Some(ip) => write!(f, "{} ({ip})", self.host),
            None => f.write_str(&self.host),
        }
    }
}

impl Node {
    pub(super) fn new(address: Address, trust: &Trust) -> Result<Arc<Self>, ServiceError> {
        let mut builder = reqwest::Client::builder();
        if let Some(ip) = address.ip {
            // Port 0 stands for the port of the URL.
            builder = builder.resolve(without_port(&address.host), SocketAddr::new(ip, 0));
        }
        if address.is_pinned {
            builder = builder.no_proxy();
        }
        let hosts = std::slice::from_ref(&address.host);
        Ok(Arc::new(Self {
            http: build_client(builder, trust.tls.clone(), hosts)?,
            address,
            ca: trust.ca.clone(),
            last_probe: Mutex::default(),
        }))
    }

    /// Classifies a failed request to this node.
    pub(in crate::service) fn failure(&self, error: &reqwest::Error) -> ServiceError {
        ServiceError::transport(&self.address.to_string(), self.ca.as_deref(), error)
    }

    pub(in crate::service) fn timed_out(&self) -> ServiceError {
        ServiceError::TimedOut {
            address: self.address.to_string(),
        }
    }

    pub(super) fn not_ready(&self) -> ServiceError {
        ServiceError::NotReady {
            address: self.address.to_string(),
        }
    }

    /// Returns the result of a recent probe, or of a new one.
    pub(super) async fn health(&self) -> Health {
        let mut last = self.last_probe.lock().await;
        if let Some((at, health)) = &*last
            && at.elapsed() < PROBE_INTERVAL
        {
            return health.clone();
        }
        let health = match Box::pin(self.probe()).await {
            Ok(StatusCode::SERVICE_UNAVAILABLE) => Health::NotReady,
            Ok(_) => Health::Ready,
            Err(error) => Health::Down(Arc::new(self.failure(&error))),
        };
        *last = Some((Instant::now(), health.clone()));
        health
    }

    async fn probe(&self) -> reqwest::Result<StatusCode> {
        let url = format!("https://{}/readyz", self.address.host);
        let response = self.http.get(url).timeout(CONNECT_TIMEOUT).send().await?;
        let status = response.status();
        // Reads the body, so that the connection can be reused.
        response.bytes().await.map(|_| status)
    }
}
