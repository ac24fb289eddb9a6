//! The node's MQTT broker, which serves all hubs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use roost_edge::{ClientKind, Edge, Refusal, TlsSuite};
use roost_model::network::peer_address;
use roost_model::{DeviceId, ErrorCode, HubId, Identity};
use tokio_util::sync::CancellationToken;

use crate::connection::{Candidate, ConnectRequest, Connection, select_hub};
use crate::hub::Hub;
use crate::tail::Budget;
use crate::{sweep, task};

/// A handle to the node's broker. Cheap to clone, usable from any thread.
#[derive(Debug, Clone)]
pub struct Broker {
    edge: Edge,
    hubs: Arc<Mutex<BTreeMap<HubId, Arc<Hub>>>>,
    budget: Budget,
    shutdown: CancellationToken,
}

/// Boxes [`Connection::open`], so that the MQTT crate does not compile it.
fn open(
    hub: Arc<Hub>,
    device: DeviceId,
    request: ConnectRequest,
    will_expiry: Option<Duration>,
    suite: Option<TlsSuite>,
) -> BoxFuture<'static, Result<Box<Connection>, Refusal>> {
    Box::pin(Connection::open(hub, device, request, will_expiry, suite))
}

/// Like [`open`], for [`Connection::check_login`].
fn check_login(
    hub: Arc<Hub>,
    device: DeviceId,
    request: ConnectRequest,
) -> BoxFuture<'static, Result<(), Refusal>> {
    Box::pin(Connection::check_login(hub, device, request))
}

impl Broker {
    /// Starts the broker. Its background work ends with `shutdown`.
    pub fn start(edge: Edge, shutdown: CancellationToken) -> Self {
        let sweep_task = shutdown
            .clone()
            .run_until_cancelled_owned(sweep::run(edge.clone()));
        edge.runtime().spawn(sweep_task);
        Self {
            edge,
            hubs: Arc::default(),
            budget: Budget::default(),
            shutdown,
        }
    }

    /// Authenticates a client, attaches it, and resumes its kept session. `will_expiry` is the Message Expiry
    /// Interval of the will, and `suite` is recorded in the feed.
    ///
    /// # Errors
    /// 401003 and 404001 for an unknown identity or a wrong credential; 401002 and 403012 for a client that may not
    /// connect in this way; 400004 for an invalid will or client id; 403002 past a limit; 503001 without a leader.
    pub async fn connect(
        &self,
        request: ConnectRequest,
        will_expiry: Option<Duration>,
        suite: Option<TlsSuite>,
    ) -> Result<Box<Connection>, Refusal> {
        let attempt = move |hub, device, request| open(hub, device, request, will_expiry, suite);
        self.try_hubs(request, attempt).await
    }

    /// Makes the checks of [`Self::connect`] that precede the attach, and opens no session.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn check_login(&self, request: ConnectRequest) -> Result<(), Refusal> {
        self.try_hubs(request, check_login).await
    }

    /// Runs `attempt` at each hub that the request may be meant for, until one knows the client's secret.
    async fn try_hubs<T, F>(
        &self,
        request: ConnectRequest,
        attempt: impl Fn(Arc<Hub>, DeviceId, ConnectRequest) -> F + Copy,
    ) -> Result<T, Refusal>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Refusal>> + Send + 'static,
    {
        let (mut candidate, others) = Box::pin(select_hub(&self.edge, &request)).await?;
        for next in others {
            match Box::pin(self.try_hub(candidate, request.clone(), attempt)).await {
                Err(refusal) if refusal.code() == ErrorCode::IotHubUnauthorized => candidate = next,
                result => return result,
            }
        }
        Box::pin(self.try_hub(candidate, request, attempt)).await
    }

    async fn try_hub<T, F>(
        &self,
        candidate: Candidate,
        request: ConnectRequest,
        attempt: impl FnOnce(Arc<Hub>, DeviceId, ConnectRequest) -> F,
    ) -> Result<T, Refusal>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Refusal>> + Send + 'static,
    {
        let Candidate { edge, device } = candidate;
        edge.check_primary()?;
        edge.check_address(ClientKind::Device, peer_address(&request.peer))
            .inspect_err(|refusal| edge.note_claim(&Identity::device(device.clone()), refusal))?;
        let hub = self.hub(edge);
        let client = hub.edge.client().clone();
        task::run(&client, attempt(hub, device, request)).await
    }

    fn hub(&self, edge: Edge) -> Arc<Hub> {
        let id = edge.cluster_hub().id();
        let mut hubs = self.hubs.lock();
        let hub = hubs.entry(id).or_insert_with(|| {
            let hub = Arc::new(Hub::new(edge, self.budget.clone()));
            let watched = Arc::clone(&hub);
            let hubs = Arc::clone(&self.hubs);
            let shutdown = self.shutdown.clone();
            self.edge.runtime().spawn(async move {
                shutdown.run_until_cancelled(watched.watch_settings()).await;
                hubs.lock().remove(&id);
            });
            hub
        });
        Arc::clone(hub)
    }
}
