//! The edge, which is the part of a node that holds client connections. Every node accepts devices of every partition
//! and hub.

mod admission;
mod authorize;
mod certificate;
mod connect;
mod directory;
mod filter;
mod handshake;
mod oidc;
mod principal;
mod reauthorize;
mod receive;
mod select;
mod sign_in;
mod site;

use std::any::Any;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use roost_actors::auth::AuthError;
use roost_actors::client::HubClient;
use roost_actors::{Credential, Hubs, TroubleKind};
use roost_cluster::Hub;
use roost_model::feed::{Category, Operation};
use roost_model::throttle::OperationClass;
use roost_model::{ErrorCode, HubName, Identity, Limits, Timestamp, history};
use tokio::runtime::Handle;

use crate::file_budget::FileBudget;
use crate::metrics;
use crate::proxy::ProxyConfig;
use crate::refusal::Refusal;
use crate::request::{Protocol, SendRequest};
use crate::scope::HubScope;
use crate::tls::{ServerTls, TlsSuite};
use admission::Admission;
use directory::Directory;
pub use filter::ClientKind;
pub use handshake::HandshakeError;
pub use oidc::TokenReport;
pub use principal::Principal;
pub use receive::{QueueRequest, Receive, Settle};
pub use sign_in::SignIn;

/// A handle to the node's edge. Cheap to clone, usable from any thread.
///
/// A new handle routes each device request to the hub that it names; its other methods act on the first hub.
/// [`Edge::named`] and similar methods return *pinned* handles, whose methods all act on one hub, even if another hub
/// later takes its name.
///
/// # Examples
///
/// Connect a device and store its telemetry, as a protocol does, on a running [`Cluster`](roost_cluster::Cluster):
///
/// ```
/// use std::time::Duration;
///
/// use roost_actors::{Hubs, IdentityDraft, ReadFrom, Timings};
/// use roost_edge::{ConnectRequest, Credential, Departure, Edge, Protocol};
/// use roost_model::{Authentication, Event, Identity, PartitionId, encode_resource, sign};
///
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../cluster/doc/launch.rs"));
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = tempfile::tempdir()?;
/// # let cluster = launch(folder.path()).await?;
/// let hubs = Hubs::start(cluster.clone(), Timings::default(), None, None, None);
/// let edge = Edge::for_hubs(&hubs, roost_model::HubName::parse("hub.example")?);
///
/// // Register a device, and sign a token with its key.
/// let identity: Identity = "pump-1".parse()?;
/// let device = edge.client().create_identity(IdentityDraft::new(identity.clone())).await?;
/// let Authentication::Sas(keys) = device.record.authentication else {
///     unreachable!("a new device has keys");
/// };
/// let resource = encode_resource(&edge.hub(), &["devices", "pump-1"]);
/// let expiry = edge.now().saturating_add(Duration::from_secs(3600));
///
/// let request = ConnectRequest {
///     identity,
///     host: "hub.example".to_owned(),
///     credential: Credential::Sas(sign(&resource, &keys.primary, expiry, None)),
///     protocol: Protocol::Mqtt,
///     peer: "192.0.2.7:50000".to_owned(),
///     model_id: None,
///     clean_session: true,
///     will: None,
///     auth_chain: None,
///     is_multiplexed: false,
/// };
/// let session = edge.connect(request).await?;
///
/// // `send` returns once the event is queued. Acknowledge it only after the receipt resolves.
/// let receipt = session.send(Event { body: "21.5".into(), ..Event::default() }).await?;
/// receipt.await?;
/// session.detach(Departure::Clean).await;
///
/// let page = edge.client().read_events(PartitionId(0), ReadFrom::Earliest, 10, Duration::ZERO).await?;
/// assert_eq!(page.events.len(), 1);
/// # cluster.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Edge {
    node: Arc<NodeEdge>,
    scope: Arc<HubScope>,
    is_pinned: bool,
    /// The address of the client that this handle serves.
    peer: Option<IpAddr>,
    tls_suite: Option<TlsSuite>,
}

/// The parts that all hubs share.
#[derive(Debug, Clone)]
struct NodeEdge {
    directory: Arc<Directory>,
    admission: Arc<Admission>,
    files: FileBudget,
    proxies: ProxyConfig,
    tls: Option<ServerTls>,
    extensions: Vec<Arc<dyn Any + Send + Sync>>,
}

// === impl Edge ===

impl Edge {
    /// Creates an edge that serves all hubs. `name` is used as the first hub's name until the cluster is formed.
    pub fn for_hubs(hubs: &Hubs, name: HubName) -> Edge {
        Edge {
            node: Arc::new(NodeEdge {
                directory: Arc::new(Directory::new(hubs.clone())),
                admission: Arc::new(Admission::new()),
                files: FileBudget::default(),
                proxies: ProxyConfig::default(),
                tls: None,
                extensions: Vec::new(),
            }),
            scope: HubScope::new(&hubs.first(), name, Handle::current()),
            is_pinned: false,
            peer: None,
            tls_suite: None,
        }
    }

    /// Sets the load balancers in front of the listeners.
    #[must_use]
    pub fn behind(mut self, proxies: ProxyConfig) -> Edge {
        Arc::make_mut(&mut self.node).proxies = proxies;
        self
    }

    /// Sets the open-file budget shared by all listeners.
    #[must_use]
    pub fn within(mut self, files: FileBudget) -> Edge {
        Arc::make_mut(&mut self.node).files = files;
        self
    }

    /// Registers a service from a higher layer, which protocols can look up by type.
    #[must_use]
    pub fn with_extension<T: Any + Send + Sync>(mut self, extension: Arc<T>) -> Edge {
        Arc::make_mut(&mut self.node).extensions.push(extension);
        self
    }

    /// Returns the service of type `T` registered with [`Edge::with_extension`].
    pub fn extension<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        let mut extensions = self.node.extensions.iter();
        extensions.find_map(|extension| Arc::clone(extension).downcast().ok())
    }

    /// Returns the listeners' open-file budget.
    pub fn files(&self) -> &FileBudget {
        &self.node.files
    }

    /// The load balancers that send a PROXY protocol header.
    pub fn proxies(&self) -> &ProxyConfig {
        &self.node.proxies
    }

    /// The hub's name.
    pub fn hub(&self) -> HubName {
        let settings = self.scope.devices.settings();
        settings.map_or_else(
            || self.scope.name.clone(),
            |settings| settings.configuration.name.clone(),
        )
    }

    /// The hub's name for the log field `hub`.
    pub fn hub_label(&self) -> &str {
        self.scope.name.as_str()
    }

    /// Returns the cluster layer's handle to the hub.
    pub fn cluster_hub(&self) -> &Hub {
        &self.scope.hub
    }

    /// The hub's registry, twins, queues and events, for back ends.
    pub fn client(&self) -> &HubClient {
        &self.scope.client
    }

    /// Returns the runtime that runs hub and cluster tasks.
    pub fn runtime(&self) -> &Handle {
        &self.scope.runtime
    }

    /// Resolves when the hub is deleted, with the refusal for its clients. Cancel-safe.
    pub async fn deleted(&self) -> Refusal {
        self.scope.hub.deleted().await;
        Refusal::hub_deleted()
    }

    /// Returns whether `name` is an Event Hubs name of the hub's event stream, ignoring case.
    pub fn is_event_stream(&self, name: &str) -> bool {
        let settings = self.scope.devices.settings();
        settings.is_some_and(|settings| {
            let mut streams = settings.hosts().map(HubName::event_stream);
            streams.any(|stream| stream.eq_ignore_ascii_case(name))
        })
    }

    /// Returns whether `host` is a name or alias of the hub, ignoring any port.
    pub fn is_hub(&self, host: &str) -> bool {
        self.scope.devices.is_hub(host)
    }

    /// Returns the current time on this node's clock.
    pub fn now(&self) -> Timestamp {
        self.scope.devices.now()
    }

    /// Returns the hub's current limits.
    pub fn limits(&self) -> Limits {
        self.scope.devices.limits()
    }

    /// Waits until a new connection may start its handshake. Handshakes are paced by the node's load, so that
    /// established connections are still served.
    pub async fn wait_for_admission(&self) {
        self.node.admission.wait(&self.scope.runtime).await;
    }

    /// Returns how long a connection should stay open while the node drains. The delays are staggered, so that devices
    /// do not all reconnect at once. Call it once per connection, after the node has stopped accepting new ones.
    pub fn drain_delay(&self) -> Duration {
        self.scope.devices.drain_delay()
    }

    /// The upper bound of [`Edge::drain_delay`].
    pub fn longest_drain_delay(&self) -> Duration {
        self.scope.devices.max_drain_delay()
    }

    /// Counts one operation of a back end against the hub's limit for its class.
    ///
    /// # Errors
    /// 429001 above the limit.
    pub fn throttle(&self, class: OperationClass) -> Result<(), Refusal> {
        Ok(self.scope.client.throttle(class)?)
    }

    /// Records why a connection was refused, for the device's connection diagnostics. Protocols must also call it when
    /// they refuse a connection before [`Edge::connect`].
    pub fn note_claim(&self, identity: &Identity, refusal: &Refusal) {
        let devices = &self.scope.devices;
        devices.note_claim(identity, refusal.code(), &refusal.to_string());
    }

    /// Records that a message from or for a device was dropped, in its connection diagnostics and the feed.
    pub fn note_undelivered(&self, identity: &Identity, refusal: &Refusal) {
        let kind = TroubleKind::MessageRefused;
        let devices = &self.scope.devices;
        devices.note_refusal(identity, kind, refusal.code(), &refusal.to_string(), None);
    }

    /// Attaches the log's tracking id to the identity's last refusal with this code.
    pub fn name_refusal(&self, identity: &Identity, code: ErrorCode, tracking_id: &str) {
        self.scope.devices.name_refusal(identity, code, tracking_id);
    }

    /// Verifies a device's credential without opening a session, and returns its expiry.
    ///
    /// # Errors
    /// As [`Edge::connect`].
    pub async fn prove(
        &self,
        identity: Identity,
        host: &str,
        credential: Credential,
    ) -> Result<Timestamp, Refusal> {
        let edge = self.resolve_hub(host)?;
        edge.check_primary()?;
        edge.check_peer(ClientKind::Device)?;
        edge.check_credential(host, &credential)?;
        let devices = edge.scope.devices.clone();
        edge.run_cancellable(async move { devices.prove(&identity, credential).await })
            .await
    }

    /// Records in the feed that a client was not authenticated as the identity that it claimed.
    pub fn record_failed_authentication(
        &self,
        identity: &Identity,
        protocol: Protocol,
        peer: &str,
        refusal: &Refusal,
    ) {
        let operation = authentication(identity, protocol, peer);
        self.record_connection(operation.failed(refusal.code(), &refusal.to_string()));
    }

    /// Records in the feed that a device without a session was authenticated.
    pub fn record_authentication(&self, identity: &Identity, protocol: Protocol, peer: &str) {
        self.record_connection(authentication(identity, protocol, peer));
    }

    /// Authenticates a sessionless device request before the request body is read, so that unauthenticated clients
    /// cannot fill the node's memory.
    ///
    /// # Errors
    /// As [`Edge::connect`].
    pub async fn admit(
        &self,
        identity: Identity,
        host: &str,
        credential: Credential,
    ) -> Result<(), Refusal> {
        let edge = self.for_device(host, Protocol::Https)?;
        let verified = edge.prove(identity, host, credential).await;
        edge.count_refusal(Protocol::Https, verified).map(drop)
    }

    /// Atomically stores the events of a device without a session. They are durable on a majority when this returns.
    ///
    /// # Errors
    /// As [`Edge::connect`], and 413001 for events above the hub's limits.
    pub async fn send_once(&self, request: SendRequest) -> Result<(), Refusal> {
        let edge = self.for_device(&request.host, Protocol::Https)?;
        edge.count_refusal(Protocol::Https, edge.try_send_once(request).await)
    }

    async fn try_send_once(&self, request: SendRequest) -> Result<(), Refusal> {
        self.check_credential(&request.host, &request.credential)?;
        let limits = self.limits();
        if request.events.is_empty() {
            return Err(Refusal::new(
                ErrorCode::ArgumentInvalid,
                "there is no message to send",
            ));
        }
        if request.events.len() > limits.max_batch_messages {
            let reason = format!(
                "the batch is too large: it may have at most {} messages",
                limits.max_batch_messages
            );
            return Err(Refusal::new(ErrorCode::MessageTooLarge, reason));
        }
        let sizes = request.events.iter().map(roost_model::Event::size);
        let (largest, total) = sizes.fold((0, 0), |(largest, total), size| {
            (size.max(largest), total + size)
        });
        let devices = self.scope.devices.clone();
        self.check_size(largest, limits.max_message_bytes)
            .and_then(|()| self.check_size(total, limits.max_batch_bytes))
            .inspect_err(|refusal| {
                let kind = TroubleKind::MessageRefused;
                let code = refusal.code();
                let reason = refusal.to_string();
                devices.note_refusal(&request.identity, kind, code, &reason, None);
            })?;
        let sent = self.scope.runtime.spawn(async move {
            devices
                .send_once(&request.identity, request.credential, &request.events)
                .await
        });
        sent.await.map_err(|_| Refusal::stopping())??;
        self.scope.metrics.event_received(Protocol::Https, total);
        Ok(())
    }

    /// Counts the refusal of a device for which no hub could be selected.
    pub fn count_unknown_hub(protocol: Protocol, refusal: &Refusal) {
        metrics::refused("", protocol, refusal.code());
    }

    /// Like [`Edge::resolve_hub`], but also counts a refusal in the metrics.
    fn for_device(&self, host: &str, protocol: Protocol) -> Result<Edge, Refusal> {
        self.resolve_hub(host)
            .inspect_err(|refusal| Edge::count_unknown_hub(protocol, refusal))
    }

    fn count_refusal<T>(
        &self,
        protocol: Protocol,
        result: Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        result.inspect_err(|refusal| metrics::refused(self.hub_label(), protocol, refusal.code()))
    }

    /// Refuses requests without credentials before the registry is read, so that they cannot probe for ids.
    fn check_credential(&self, host: &str, credential: &Credential) -> Result<(), Refusal> {
        match credential {
            Credential::None => Err(AuthError::Missing.into()),
            _ => self.check_token_host(host, credential),
        }
    }

    fn check_size(&self, size: usize, limit: usize) -> Result<(), Refusal> {
        if size > limit {
            Err(Refusal::too_large(size, limit))
        } else {
            Ok(())
        }
    }
}

fn authentication(identity: &Identity, protocol: Protocol, peer: &str) -> Operation {
    Operation::new(Category::Connections, "deviceAuthenticate")
        .of(identity)
        .via(history::protocol_name(protocol.code()), peer)
}
