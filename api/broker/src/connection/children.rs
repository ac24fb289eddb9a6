//! The sessions that a gateway holds for its children.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{FutureExt as _, StreamExt as _, stream};
use roost_edge::{Delivery, Departure, Edge, Refusal, Session};
use roost_model::{Channels, DeviceId, ErrorCode, Identity};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Connection;
use crate::profile::Profile;
use crate::task::{self, Task};

/// How long a failed device lookup is cached.
const UNKNOWN_CHILD_TTL: Duration = Duration::from_secs(5);
const MAX_UNKNOWN_CHILDREN: usize = 4096;
/// Maximum number of concurrent child attaches.
pub(super) const ATTACH_CONCURRENCY: usize = 32;
const LIST_PAGE: usize = 1000;

type ChildDelivery = Box<(DeviceId, Delivery)>;

#[derive(Debug)]
pub(super) struct Children {
    pub(super) attached: BTreeMap<DeviceId, Child>,
    unknown: BTreeMap<DeviceId, Instant>,
    /// The sending half of `deliveries`, or `None` if the profile delivers nothing to children.
    sender: Option<mpsc::Sender<ChildDelivery>>,
    pub(super) deliveries: mpsc::Receiver<ChildDelivery>,
}

#[derive(Debug)]
pub(super) struct Child {
    pub(super) session: Arc<Session>,
    pub(super) channels: Channels,
    pub(super) desired_version: u64,
    _forwarder: Option<Task>,
}

impl Children {
    pub(super) fn new(profile: &Profile) -> Box<Self> {
        let (sender, deliveries) = mpsc::channel(16);
        Box::new(Self {
            attached: BTreeMap::new(),
            unknown: BTreeMap::new(),
            sender: profile.delivers_to_children().then_some(sender),
            deliveries,
        })
    }

    pub(super) async fn detach(self) {
        let sessions = self.attached.values().map(|child| &child.session);
        join_all(
            sessions
                .map(|session| session.detach(Departure::Clean))
                .collect::<Vec<_>>(),
        )
        .await;
    }

    /// Returns the session of a child, unless the hub has ended it.
    fn live_session(&self, id: &DeviceId) -> Option<&Arc<Session>> {
        let session = &self.attached.get(id)?.session;
        session.closed().now_or_never().is_none().then_some(session)
    }

    fn insert(&mut self, edge: &Edge, session: Session) -> Arc<Session> {
        let session = Arc::new(session);
        let forward = |sender| task::spawn(edge.client(), forward(Arc::clone(&session), sender));
        let child = Child {
            session: Arc::clone(&session),
            channels: Channels::NONE,
            desired_version: 0,
            _forwarder: self.sender.clone().map(forward),
        };
        self.attached
            .insert(session.identity().device.clone(), child);
        session
    }
}

impl Connection {
    /// Returns the session of the child that a topic names, or `None` if the gateway has no child of that name.
    ///
    /// # Errors
    /// 401002 for a disabled child and, with `createChildren`, for an unrelated device;
    /// 403002 past the limit on children.
    pub(super) async fn child_session(
        &mut self,
        name: &str,
    ) -> Result<Option<Arc<Session>>, Refusal> {
        let gateway_id = &self.session.identity().device;
        let id = DeviceId::parse(name).ok().filter(|id| id != gateway_id);
        let (Some(id), Some(children)) = (id, &mut self.children) else {
            return Ok(None);
        };
        if let Some(session) = children.live_session(&id) {
            return Ok(Some(Arc::clone(session)));
        }
        if children
            .unknown
            .get(&id)
            .is_some_and(|at| at.elapsed() < UNKNOWN_CHILD_TTL)
        {
            return Ok(None);
        }
        children.attached.remove(&id);
        let edge = &self.hub.edge;
        match edge
            .connect_child(&self.session, id.clone(), self.profile.create_children)
            .await
        {
            Ok(session) => {
                let session = children.insert(edge, session);
                self.sync_channels(vec![Identity::device(id)], &[]).await?;
                Ok(Some(session))
            }
            Err(refusal) => {
                let check = Box::pin(check_unrelated(
                    edge.clone(),
                    gateway_id.clone(),
                    id.clone(),
                    self.profile.create_children,
                    refusal,
                ));
                task::run(edge.client(), check).await?;
                if children.unknown.len() >= MAX_UNKNOWN_CHILDREN {
                    children.unknown.clear();
                }
                children.unknown.insert(id, Instant::now());
                Ok(None)
            }
        }
    }

    /// Attaches the registered children for which the connection has a matching filter, so that methods and desired
    /// properties reach them before they have published.
    pub(super) async fn attach_children(&mut self) -> Result<(), Refusal> {
        let edge = self.hub.edge.clone();
        let request = list_children(edge.clone(), self.identity().device.clone());
        let mut ids = task::run(edge.client(), Box::pin(request)).await?;
        ids.retain(|id| {
            !self
                .subscribed_channels(&Identity::device(id.clone()))
                .is_empty()
        });
        let Some(children) = &mut self.children else {
            return Ok(());
        };
        ids.retain(|id| children.live_session(id).is_none());
        let attach = |id| {
            let edge = edge.clone();
            let gateway = Arc::clone(&self.session);
            async move { edge.connect_child(&gateway, id, false).await }
        };
        let attaching: Vec<_> = ids.into_iter().map(attach).collect();
        let mut attaching = stream::iter(attaching).buffered(ATTACH_CONCURRENCY);
        while let Some(attached) = attaching.next().await {
            match attached {
                Ok(session) => drop(children.insert(&edge, session)),
                Err(refusal) if refusal.is_transient() => return Err(refusal),
                // A child that is disabled, or has just been deleted, does not block the others.
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Checks that an attach was refused because `id` is not a child of the gateway. The message is then attributed to the
/// gateway.
async fn check_unrelated(
    edge: Edge,
    gateway: DeviceId,
    id: DeviceId,
    creates_children: bool,
    refusal: Refusal,
) -> Result<(), Refusal> {
    match refusal.code() {
        ErrorCode::DeviceNotFound => return Ok(()),
        ErrorCode::IotHubUnauthorized | ErrorCode::DeviceDisabled => {}
        _ => return Err(refusal),
    }
    let client = edge.client();
    let parents = client
        .identity(&Identity::device(id))
        .await?
        .record
        .parent_scopes;
    let scope = client
        .identity(&Identity::device(gateway))
        .await?
        .record
        .device_scope;
    let is_child = scope.is_some_and(|scope| parents.contains(&scope));
    if is_child || creates_children {
        return Err(Refusal::new(
            ErrorCode::IotHubUnauthorizedAccess,
            refusal.to_string(),
        ));
    }
    Ok(())
}

async fn list_children(edge: Edge, gateway: DeviceId) -> Result<Vec<DeviceId>, Refusal> {
    let mut ids: Vec<DeviceId> = Vec::new();
    loop {
        let page = edge
            .client()
            .children(&gateway, ids.last(), LIST_PAGE)
            .await?;
        let is_last = page.len() < LIST_PAGE;
        ids.extend(page.into_iter().map(|child| child.record.identity.device));
        if is_last {
            return Ok(ids);
        }
    }
}

async fn forward(session: Arc<Session>, sender: mpsc::Sender<ChildDelivery>) {
    loop {
        let delivery = tokio::select! {
            biased;
            _ = session.closed() => return,
            delivery = session.next_delivery() => delivery,
        };
        let id = session.identity().device.clone();
        if sender.send(Box::new((id, delivery))).await.is_err() {
            return;
        }
    }
}
