//! The two clusters, the link between them, and the hub's name.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tokio::time::timeout;

use super::forwarder::{Forwarder, Mode};
use crate::harness::{Fleet, FleetPlan, Operator, ServiceClient, until};
use crate::mixed::{LIMITS, NODES, WAIT_TIMEOUT};

const PARTITIONS: u16 = 6;
const HTTPS_PORT: u16 = 443;
const MQTT_PORT: u16 = 8883;
/// The other site reaches a node through a forwarder at this port of the node's address.
const LINK_PORT: u16 = 4430;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Site {
    /// The first primary, where the hub is the cluster's first.
    A,
    /// Holds the hub as an additional one.
    B,
}

/// The state of the link between the sites, in both directions.
#[derive(Debug, Clone, Copy)]
pub(super) enum Link {
    Open,
    Closed,
    /// Loses all packets.
    Silent,
}

#[derive(Debug)]
pub(super) struct Sites {
    /// What clients dial: an address for each node of the primary.
    pub(super) name: Fleet,
    a: Fleet,
    b: Fleet,
    /// The site that the name leads to.
    primary: Site,
    /// The name's forwarders, each with its node and port.
    names: Vec<(Forwarder, u64, u16)>,
    /// The link's forwarders, each with its target.
    links: Vec<(Forwarder, SocketAddr)>,
    /// The folders of the CA that has issued the current certificate, and of the next one.
    pki_folders: [PathBuf; 2],
}

/// The command for a planned failover. It borrows no site, so that faults can be injected meanwhile.
#[derive(Debug)]
pub(super) struct Promotion {
    hub: &'static str,
    nodes: Vec<Operator>,
}

impl Site {
    pub(super) const BOTH: [Self; 2] = [Self::A, Self::B];

    pub(super) fn other(self) -> Self {
        match self {
            Self::A => Self::B,
            Self::B => Self::A,
        }
    }
}

impl Sites {
    /// Starts both clusters, without a standby. The addresses are those of site A, of the name, and of site B.
    pub(super) async fn start(folder: &Path, first_address: Ipv4Addr) -> anyhow::Result<Self> {
        let plan = FleetPlan {
            first_address,
            // The certificate and the hub's aliases then cover the name's addresses.
            most: 2 * NODES,
            partitions: PARTITIONS,
            events: &["twinChangeEvents"],
            limits: LIMITS,
            ..FleetPlan::new(&folder.join("a"), NODES)
        };
        let mut a = plan.prepare().await?;
        let plan = FleetPlan {
            first_address: a.address(2 * NODES + 1),
            partitions: 1,
            limits: LIMITS,
            ..FleetPlan::new(&folder.join("b"), NODES)
        };
        let mut b = a.prepare_second_site(plan).await?;
        tokio::try_join!(a.start_all(1..=NODES), b.start_all(1..=NODES))?;
        let key = b.operator(1).run(&["cluster", "key"]).await?;
        b.use_cluster_key(key.trim());

        let name = a.through(a.address(NODES + 1))?;
        let (mut names, mut links) = (Vec::new(), Vec::new());
        for node in 1..=NODES {
            for port in [HTTPS_PORT, MQTT_PORT] {
                let (listen, target) = ((name.address(node), port), (a.address(node), port));
                let forwarder = Forwarder::start(listen.into(), target.into()).await?;
                names.push((forwarder, node, port));
            }
            for address in [a.address(node), b.address(node)] {
                let target = SocketAddr::from((address, HTTPS_PORT));
                let forwarder = Forwarder::start((address, LINK_PORT).into(), target).await?;
                links.push((forwarder, target));
            }
        }
        Ok(Self {
            pki_folders: b.pki_folders(),
            name,
            a,
            b,
            primary: Site::A,
            names,
            links,
        })
    }

    pub(super) async fn create_standby(&self) -> anyhow::Result<()> {
        // A device abandons the upload that a failover interrupts, which then counts for an hour.
        let limit = ["hub", "set", "files.max_uploads_per_device=1000"];
        self.owner().run(&limit).await?;
        let ca = self.pki_file("ca.pem");
        let [from_via, own_via] = [&self.a, &self.b]
            .map(|fleet| join_addresses(fleet, |address| format!("{address}:{LINK_PORT}")));
        let mut words = vec!["standby", "create", "--from", self.a.connection_string()];
        words.extend(["--from-ca", &ca, "--from-via", &from_via]);
        words.extend(["--own-via", &own_via]);
        self.b.operator(1).run(&words).await?;
        self.trust_certificate().await
    }

    /// Gives the hub a certificate from the CA that the sites do not trust.
    pub(super) async fn replace_certificate(&mut self) -> anyhow::Result<()> {
        self.pki_folders.reverse();
        let [chain, key] = ["server.pem", "server-key.pem"].map(|name| self.pki_file(name));
        let words = ["hub", "certificate", "set", &chain, "--key", &key];
        self.owner().run(&words).await.map(drop)
    }

    /// Makes both sites trust only the CA of the current certificate.
    pub(super) async fn trust_certificate(&self) -> anyhow::Result<()> {
        let ca = self.pki_file("ca.pem");
        let words = ["standby", "set", self.a.hub(), "--peer-ca", &ca];
        for site in Site::BOTH {
            self.fleet(site).operator(1).run(&words).await?;
        }
        Ok(())
    }

    fn pki_file(&self, name: &str) -> String {
        self.pki_folders[0].join(name).display().to_string()
    }

    /// Kills all nodes of the standby, and starts them with these environment variables.
    pub(super) async fn restart_standby(&mut self, variables: &[&str]) -> anyhow::Result<()> {
        let standby = self.primary.other();
        let fleet = self.fleet_mut(standby);
        for node in 1..=NODES {
            fleet.kill(node)?;
            fleet.set_launcher(node, ["env"].iter().chain(variables).copied());
        }
        fleet.start_all(1..=NODES).await
    }

    /// Returns the command line of the hub's owner at the primary.
    pub(super) fn owner(&self) -> Operator {
        let operator = self.fleet(self.primary).operator(1);
        operator.with_connection_string(self.a.connection_string())
    }

    pub(super) fn primary(&self) -> Site {
        self.primary
    }

    pub(super) fn fleet(&self, site: Site) -> &Fleet {
        match site {
            Site::A => &self.a,
            Site::B => &self.b,
        }
    }

    pub(super) fn fleet_mut(&mut self, site: Site) -> &mut Fleet {
        match site {
            Site::A => &mut self.a,
            Site::B => &mut self.b,
        }
    }

    /// Returns a client of the hub's owner that dials a node, and not the name.
    pub(super) fn service(&self, site: Site, node: u64) -> anyhow::Result<ServiceClient> {
        self.fleet(site)
            .service_as(node, self.a.connection_string())
    }

    pub(super) fn set_link(&self, link: Link) {
        for (forwarder, target) in &self.links {
            forwarder.set(match link {
                Link::Open => Mode::To(*target),
                Link::Closed => Mode::Closed,
                Link::Silent => Mode::Silent,
            });
        }
    }

    pub(super) fn promotion(&self) -> Promotion {
        let standby = self.fleet(self.primary.other());
        Promotion {
            hub: self.a.hub(),
            nodes: (1..=NODES).map(|node| standby.operator(node)).collect(),
        }
    }

    pub(super) async fn until_ready(&self) -> anyhow::Result<()> {
        for site in Site::BOTH {
            for node in 1..=NODES {
                let ready = self.fleet(site).until_ready(node).await;
                ready.with_context(|| format!("site {site:?}"))?;
            }
        }
        Ok(())
    }

    /// Points the name at the other site, which must have been promoted. The former primary must end the connections
    /// that its clients use.
    pub(super) async fn move_name(&mut self) -> anyhow::Result<()> {
        self.primary = self.primary.other();
        if self.primary == Site::B {
            // An upload selects its hub by the host that it dials, and a standby copies no alias that is an address.
            let aliases = join_addresses(&self.name, |address| address.to_string());
            let setting = format!("aliases={aliases}");
            let owner = self.owner();
            let words = ["hub", "set", setting.as_str()];
            until("the hub's aliases", WAIT_TIMEOUT, || owner.run(&words)).await?;
        }
        self.point_name(Mode::NewTo);
        Ok(())
    }

    /// Closes the idle connections to the former primary, because the final audit does not repeat a refused request.
    pub(super) fn close_stale_connections(&self) {
        self.point_name(Mode::To);
    }

    fn point_name(&self, mode: fn(SocketAddr) -> Mode) {
        for (forwarder, node, port) in &self.names {
            let address = self.fleet(self.primary).address(*node);
            forwarder.set(mode((address, *port).into()));
        }
    }

    /// Checks that the standby is ready for another failover, and that its replicas are equal.
    pub(super) async fn verify_standby(&self) -> anyhow::Result<()> {
        let (hub, operator) = (self.a.hub(), self.fleet(self.primary.other()).operator(1));
        let words = ["standby", "status", hub];
        until("the standby", WAIT_TIMEOUT, || operator.run(&words)).await?;
        let verified = operator.run(&["cluster", "verify", "--hub", hub]).await;
        verified.map(drop)
    }
}

impl Promotion {
    /// Repeats the command at one node after the other. It is refused while the link is cut, and waits for a node that
    /// is down.
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let words = ["standby", "promote", self.hub];
        let mut attempts = 0_usize;
        let promoted = until("the failover", WAIT_TIMEOUT, || {
            attempts += 1;
            self.nodes[attempts % self.nodes.len()].run(&words)
        });
        let outcome = timeout(2 * WAIT_TIMEOUT.limit, promoted).await;
        outcome.context("`roost standby promote` hangs")?.map(drop)
    }
}

fn join_addresses(fleet: &Fleet, format: impl Fn(Ipv4Addr) -> String) -> String {
    Vec::from_iter((1..=NODES).map(|node| format(fleet.address(node)))).join(",")
}
