//! The link between the sites. It carries calls as HTTPS does: a request, and a response that is streamed in order.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use roost_actors::HubClient;
use roost_actors::sink::{
    Confinement, Connector, Destination, Sink, SiteBody, SiteCall, SiteFailure,
};
use roost_model::routing::{Endpoint, EndpointType, Failure};
use roost_model::{HubName, NodeId};
use roost_service::prelude::*;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TryRecvError;

use crate::clock::WorldTime;
use crate::endpoint::SimEndpoint;
use crate::plan::NODES;
use crate::random::Random;
use crate::site::Site;
use crate::world::World;

/// The parts of a response that each of its queues holds. The sender waits when one is full.
const WINDOW: usize = 16;
/// The longest one-way delay of a link, in milliseconds. Each part takes up to a quarter longer.
const LONGEST_DELAY: u64 = 60;

/// The link between two sites. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Link {
    time: WorldTime,
    state: Arc<Mutex<State>>,
}

/// Connects a node to the other site, and to the endpoint of routes.
#[derive(Debug)]
pub(super) struct SiteConnector {
    pub(super) link: Link,
    pub(super) endpoint: SimEndpoint,
}

/// How the link fails, in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkFault {
    /// Nothing arrives until the fault ends. A request then takes effect even if its caller has given up.
    Silent,
    /// All calls fail at once, including those in progress.
    Resets,
    /// Requests take effect, but their connections are reset before any more of the response arrives.
    LosesResponses,
}

#[derive(Debug)]
struct State {
    path: Path,
    exchanges: Vec<Exchange>,
}

#[derive(Debug)]
struct Path {
    random: Random,
    /// The shortest one-way delay, in milliseconds.
    delay: u64,
    /// The current fault, and the simulated time at which it ends.
    fault: Option<(LinkFault, u64)>,
}

/// One call. Dropping it resets the connection.
#[derive(Debug)]
struct Exchange {
    /// Present until it has arrived.
    request: Option<Request>,
    /// Present until the server has stopped sending, or the response is lost.
    from_server: Option<mpsc::Receiver<Part>>,
    /// Parts in transit, each with the earliest time of its arrival.
    in_transit: VecDeque<(u64, Part)>,
    to_caller: mpsc::Sender<Part>,
}

#[derive(Debug)]
struct Request {
    to: (Site, NodeId),
    arrives_at: u64,
    hub: HubName,
    body: Bytes,
    response: mpsc::Sender<Part>,
}

/// A part of a response.
#[derive(Debug)]
enum Part {
    /// Whether the request was accepted, or why not.
    Head(Result<(), String>),
    Chunk(Bytes),
    End,
}

/// Returns the addresses of a site's nodes.
pub(super) fn addresses(site: Site) -> Vec<String> {
    (1..=NODES).map(|node| address(site, node)).collect()
}

fn address(site: Site, node: u64) -> String {
    format!("n{node}.site-{site:?}:443").to_lowercase()
}

fn resolve(wanted: &str) -> Option<(Site, NodeId)> {
    Site::ALL.into_iter().find_map(|site| {
        let node = (1..=NODES).find(|node| address(site, *node) == wanted)?;
        Some((site, NodeId(node)))
    })
}

// === impl Link ===

impl Link {
    pub(super) fn new(time: WorldTime, mut random: Random) -> Link {
        let path = Path {
            delay: random.magnitude(1, LONGEST_DELAY),
            random,
            fault: None,
        };
        let exchanges = Vec::new();
        Link {
            time,
            state: Arc::new(Mutex::new(State { path, exchanges })),
        }
    }

    /// Installs a fault that ends at the simulated time `until`. Returns `false`, and keeps the current fault, if that
    /// one lasts longer.
    pub(super) fn disturb(&self, fault: LinkFault, until: u64) -> bool {
        let mut state = self.state.lock();
        let lasts_longer = state.path.fault.is_none_or(|(_, end)| end < until);
        if lasts_longer {
            state.path.fault = Some((fault, until));
        }
        lasts_longer
    }

    pub(super) fn heal(&self) {
        self.state.lock().path.fault = None;
    }

    /// Delivers everything that is due.
    pub(super) fn deliver(&self, worlds: &[World; 2]) {
        let now = self.time.now();
        let mut state = self.state.lock();
        let State { path, exchanges } = &mut *state;
        match path.fault_at(now) {
            Some(LinkFault::Silent) => {}
            Some(LinkFault::Resets) => exchanges.clear(),
            Some(LinkFault::LosesResponses) | None => {
                exchanges.retain_mut(|exchange| exchange.deliver(now, path, worlds));
            }
        }
    }

    /// Sends a request, and returns the parts of its response.
    fn send(&self, to: (Site, NodeId), call: &SiteCall) -> mpsc::Receiver<Part> {
        let (response, from_server) = mpsc::channel(WINDOW);
        let (to_caller, parts) = mpsc::channel(WINDOW);
        let mut state = self.state.lock();
        let request = Request {
            to,
            arrives_at: state.path.arrival(self.time.now()),
            hub: call.hub.clone(),
            body: call.body.clone(),
            response,
        };
        state.exchanges.push(Exchange {
            request: Some(request),
            from_server: Some(from_server),
            in_transit: VecDeque::new(),
            to_caller,
        });
        parts
    }
}

// === impl Path ===

impl Path {
    fn fault_at(&self, now: u64) -> Option<LinkFault> {
        let (fault, until) = self.fault?;
        (now < until).then_some(fault)
    }

    fn arrival(&mut self, now: u64) -> u64 {
        now + self.delay + self.random.between(0, self.delay / 4)
    }
}

// === impl Exchange ===

impl Exchange {
    /// Moves the request and the response along. Returns whether the connection stays open.
    fn deliver(&mut self, now: u64, path: &mut Path, worlds: &[World; 2]) -> bool {
        if let Some(request) = self.request.take_if(|request| request.arrives_at <= now) {
            request.arrive(worlds);
        }
        let loses_responses = path.fault_at(now) == Some(LinkFault::LosesResponses);
        while self.in_transit.len() < WINDOW {
            match self.from_server.as_mut().map(mpsc::Receiver::try_recv) {
                Some(Ok(part)) if !loses_responses => {
                    self.in_transit.push_back((path.arrival(now), part));
                }
                Some(Ok(_) | Err(TryRecvError::Disconnected)) => self.from_server = None,
                Some(Err(TryRecvError::Empty)) | None => break,
            }
        }
        while self.in_transit.front().is_some_and(|(at, _)| *at <= now)
            && let Ok(permit) = self.to_caller.try_reserve()
            && let Some((_, part)) = self.in_transit.pop_front()
        {
            permit.send(part);
        }
        let has_more = self.from_server.is_some() || !self.in_transit.is_empty();
        self.request.is_some() || (has_more && !self.to_caller.is_closed())
    }
}

// === impl Request ===

impl Request {
    /// Starts serving the request. It is dropped if its node does not run the hub.
    fn arrive(self, worlds: &[World; 2]) {
        let (site, node) = self.to;
        if let Some(node) = worlds[site.index()].nodes.get(&node)
            && let Some(services) = node.services()
            && let Some(system) = services.hubs.named(self.hub.as_str())
        {
            node.spawn(async move {
                serve(system.hub(), self.body, self.response).await;
            });
        }
    }
}

/// Returns `None` if the response is cut short.
async fn serve(hub: HubClient, body: Bytes, response: mpsc::Sender<Part>) -> Option<()> {
    let mut chunks = match hub.serve_site(body, Vec::new).await {
        Ok(chunks) => chunks,
        Err(error) => return response.send(Part::Head(Err(error.to_string()))).await.ok(),
    };
    response.send(Part::Head(Ok(()))).await.ok()?;
    loop {
        let chunk = tokio::select! {
            biased;
            () = response.closed() => return None,
            chunk = chunks.next() => chunk,
        };
        let Some(chunk) = chunk else {
            return response.send(Part::End).await.ok();
        };
        let chunk = chunk.ok()?;
        response.send(Part::Chunk(chunk)).await.ok()?;
    }
}

/// Returns the body that follows a response's head.
fn body_of(parts: mpsc::Receiver<Part>) -> SiteBody {
    let chunks = stream::unfold(Some(parts), |parts| async move {
        let mut parts = parts?;
        match parts.recv().await {
            Some(Part::Chunk(chunk)) => Some((Ok(chunk), Some(parts))),
            Some(Part::End) => None,
            Some(Part::Head(_)) | None => {
                Some((Err(io::Error::from(io::ErrorKind::ConnectionReset)), None))
            }
        }
    });
    chunks.fuse().boxed()
}

// === impl SiteConnector ===

impl Connector for SiteConnector {
    fn check(&self, kind: EndpointType, endpoint: &Endpoint) -> Result<(), String> {
        self.endpoint.check(kind, endpoint)
    }

    fn connect<'a>(
        &'a self,
        to: &'a Destination,
        confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>> {
        self.endpoint.connect(to, confinement)
    }

    fn call_site<'a>(&'a self, call: &'a SiteCall) -> BoxFuture<'a, Result<SiteBody, SiteFailure>> {
        Box::pin(async move {
            let to = resolve(&call.address);
            let to = to.ok_or_else(|| "no simulated node has this address".to_owned())?;
            let mut parts = self.link.send(to, call);
            let head = match parts.recv().await {
                Some(Part::Head(head)) => head,
                _ => Err("the connection was reset".to_owned()),
            };
            head.map(|()| body_of(parts)).map_err(SiteFailure::from)
        })
    }
}

impl fmt::Display for LinkFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LinkFault::Silent => "the link is silent",
            LinkFault::Resets => "the link resets all connections",
            LinkFault::LosesResponses => "the link loses responses",
        })
    }
}
