//! Two worlds that run in step, and the link between them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost_actors::ActorSystem;
use roost_model::{HubName, NodeId};
use tokio::sync::oneshot;

use super::link::{Link, SiteConnector};
use super::steps::Steps;
use crate::clock::WorldTime;
use crate::endpoint::SimEndpoint;
use crate::history::History;
use crate::node::{Services, SimNode};
use crate::plan::{Conditions, HUB, NODES, STANDBY_FIRST_HUB};
use crate::random::Random;
use crate::run::{Plan, SETUP_TIMEOUT};
use crate::site::Site;
use crate::world::{Surroundings, World};

/// The share of the runs in which the hub routes its telemetry.
const ROUTES_PERCENT: u64 = 30;

/// Both sites of a run.
#[derive(Debug)]
pub(super) struct Sites {
    worlds: [World; 2],
    pub(super) link: Link,
    pub(super) steps: Steps,
    /// Records the notes that concern neither site alone.
    pub(super) history: History,
    /// The most that the cluster time of any node has been ahead of the true time.
    pub(super) largest_lead: Duration,
}

/// Returns the hub that has two sites, if `node` runs it.
pub(super) fn hub_at(node: &SimNode) -> Option<ActorSystem> {
    node.services()?.hubs.named(HUB)
}

/// Runs a task on a node, and returns a channel for its result. The channel closes if the node's process ends first.
pub(super) fn spawn<T: Send + 'static>(
    node: &SimNode,
    task: impl Future<Output = T> + Send + 'static,
) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    node.spawn(async move {
        // The receiver is gone only if the run was aborted.
        let _ = sender.send(task.await);
    });
    receiver
}

impl Sites {
    /// Creates both sites with stopped nodes.
    pub(super) fn new(plan: &Plan) -> anyhow::Result<Sites> {
        let time = WorldTime::default();
        let history = History::new(time.clone(), plan.echo);
        let link = Link::new(time, Random::new(plan.seed, "link"));
        let endpoint = SimEndpoint::default();
        let mut random = Random::new(plan.seed, "sites");
        let conditions = Conditions {
            routes: random.chance(ROUTES_PERCENT),
            ..Conditions::defaults()
        };
        history.note(&conditions);
        let mut create = |site: Site, first_hub: &str| -> anyhow::Result<World> {
            let surroundings = Surroundings {
                history: history.for_site(site),
                endpoint: endpoint.clone(),
                connector: Arc::new(SiteConnector {
                    link: link.clone(),
                    endpoint: endpoint.clone(),
                }),
                first_hub: HubName::parse(first_hub)?,
            };
            let founders = (1..=NODES).collect();
            // With seeds of their own, the sites get different timings and log lengths.
            let seed = random.between(0, u64::MAX);
            let folder = plan.folder.join(format!("site-{site:?}"));
            World::within(surroundings, founders, conditions.clone(), seed, &folder)
        };
        let worlds = [create(Site::A, HUB)?, create(Site::B, STANDBY_FIRST_HUB)?];
        Ok(Sites {
            worlds,
            link,
            steps: Steps::default(),
            history,
            largest_lead: Duration::ZERO,
        })
    }

    pub(super) fn world(&self, site: Site) -> &World {
        &self.worlds[site.index()]
    }

    /// Stepping the returned world by itself suspends the other site and the link.
    pub(super) fn world_mut(&mut self, site: Site) -> &mut World {
        &mut self.worlds[site.index()]
    }

    pub(super) fn now(&self) -> u64 {
        self.history.time().now()
    }

    /// Returns a site's first node with its services, or fails if it does not run.
    pub(super) fn first_node(&self, site: Site) -> anyhow::Result<(&SimNode, &Services)> {
        let node = self.world(site).nodes.get(&NodeId(1));
        node.and_then(|node| Some((node, node.services()?)))
            .with_context(|| format!("node 1 of {site} does not run"))
    }

    /// Advances both sites by one millisecond.
    pub(super) fn step(&mut self) -> anyhow::Result<()> {
        let now = self.history.time().step();
        self.link.deliver(&self.worlds);
        for (site, world) in Site::ALL.into_iter().zip(&mut self.worlds) {
            world.run_millisecond(now)?;
            for system in world.nodes.values().filter_map(hub_at) {
                self.steps
                    .observe(site, system.cluster_hub(), world.history())?;
                let lead = system.cluster().clock().now().since(world.time.date());
                self.largest_lead = self.largest_lead.max(lead);
            }
        }
        Ok(())
    }

    /// Runs without faults until the condition holds. Fails with `failure` if that takes too long.
    pub(super) fn wait_for(
        &mut self,
        failure: &str,
        mut condition: impl FnMut(&Sites) -> bool,
    ) -> anyhow::Result<()> {
        let end = self.now() + SETUP_TIMEOUT.as_millis() as u64;
        while !condition(self) {
            ensure!(self.now() < end, "{failure}");
            self.step()?;
        }
        Ok(())
    }

    /// Runs a command at a site's first node, without faults, and returns its result.
    pub(super) fn command<T, F>(
        &mut self,
        site: Site,
        command: impl FnOnce(Services) -> F,
    ) -> anyhow::Result<T>
    where
        T: Send + 'static,
        F: Future<Output = anyhow::Result<T>> + Send + 'static,
    {
        let (node, services) = self.first_node(site)?;
        let mut result = spawn(node, command(services.clone()));
        self.wait_for("a command does not return", |_| !result.is_empty())?;
        result.try_recv()?
    }
}
