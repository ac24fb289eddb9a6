//! Six machines that each run a node and an address daemon, and one conflicting host.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::IpAddr;
use std::process::Stdio;

use anyhow::Context;
use roost_cluster::AddressStatus;
use tokio::process::{Child, Command};

use super::{Plan, Step};
use crate::harness::{Fleet, FleetPlan, Logs, Operator, Place, Timeout, roost_binary, until};
use crate::nemesis::ground::{Environment, Network};

pub(super) const HUB: &str = "fleet.example.com";
pub(super) const NODES: u64 = 6;
/// The last address byte of the conflicting host, and of an initially unused address.
pub(super) const CONFLICTING_HOST: u64 = 7;
pub(super) const SPARE: u64 = 8;
/// The last byte of the hub's floating IP. The nodes' certificate covers that address.
pub(super) const ADDRESS: u64 = 9;
pub(super) const PARTITIONS: u16 = 4;
pub(super) const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);
/// The size of a node's disk, apart from the events.
const SPARE_DISK_BYTES: u64 = 4 << 30;

#[derive(Debug)]
pub(super) struct Site {
    // Dropped first, so that nodes exit before their environment is removed.
    pub(super) fleet: Fleet,
    daemons: BTreeMap<u64, Child>,
    pub(super) network: Network,
    pub(super) environment: Environment,
    /// The nodes that host the hub.
    pub(super) home: [u64; 3],
    /// The node that receives CLI commands.
    pub(super) via: u64,
}

impl Site {
    /// Creates the networks, disks and keys. Returns `None` if this machine does not permit namespaces. Blocks the
    /// thread.
    pub(super) fn prepare(plan: &Plan) -> anyhow::Result<Option<Site>> {
        let mut environment = Environment::clear(&plan.folder, plan.tag)?;
        environment.create_network(CONFLICTING_HOST)?;
        let Ok(network) = std::mem::replace(&mut environment.network, Err(String::new())) else {
            return Ok(None);
        };
        let fleet = Fleet::prepare(FleetPlan {
            first_address: network.address(1),
            most: ADDRESS,
            partitions: PARTITIONS,
            retention: 1 << 40,
            logs: if plan.event_bytes < 1 << 30 {
                Logs::Short
            } else {
                Logs::Usual
            },
            ..FleetPlan::new(&plan.folder, NODES)
        })?;
        if plan.steps.contains(&Step::Pause) {
            environment.create_disks(NODES, SPARE_DISK_BYTES + 3 * plan.event_bytes)?;
        }
        let mut site = Site {
            fleet,
            daemons: BTreeMap::new(),
            network,
            environment,
            home: [1, 2, 3],
            via: 1,
        };
        for id in 1..=NODES {
            let place = Place {
                address: site.network.address(id),
                data: site.environment.node_location(id, id).data,
                launcher: site.launcher(id),
            };
            site.fleet.place(id, place);
        }
        Ok(Some(site))
    }

    /// Returns the command prefix that runs a program in a node's namespace, with the floating IP settings.
    pub(super) fn launcher(&self, id: u64) -> Vec<String> {
        let v4 = self.network.address(0);
        let v6 = self.network.address_v6(0);
        let socket = self.fleet.folder().join(format!("keeper-{id}.sock"));
        let settings = [
            "env".to_owned(),
            "ROOST_MQTT__LISTEN=[\"[::]:8883\"]".to_owned(),
            "ROOST_AMQP__LISTEN=[\"[::]:5671\"]".to_owned(),
            "ROOST_HTTPS__LISTEN=[\"0.0.0.0:443\",\"[::]:443\"]".to_owned(),
            "ROOST_HTTPS__PROBES=\"[::]:9600\"".to_owned(),
            format!("ROOST_ADDRESSES__NETWORKS=[\"{v4}/28\",\"{v6}/64\"]"),
            format!("ROOST_ADDRESSES__SOCKET={}", socket.display()),
            "ROOST_ADDRESSES__USER=root".to_owned(),
        ];
        [self.network.launcher(id), settings.into()].concat()
    }

    /// Starts all nodes and daemons, places the hub on nodes 1 to 3, and adds its floating IP.
    pub(super) async fn start(&mut self) -> anyhow::Result<()> {
        for id in 1..=NODES {
            self.fleet.start(id, 1..=NODES)?;
            self.start_daemon(id, &[])?;
        }
        self.wait_until_healthy().await?;
        self.operator()
            .run(&["hub", "move", HUB, "--to", "1,2,3"])
            .await?;
        let address = self.address().to_string();
        self.operator()
            .run(&["hub", "address", "add", HUB, &address])
            .await?;
        self.wait_until_healthy().await
    }

    /// Starts a node's address daemon with `settings` as environment variables.
    pub(super) fn start_daemon(&mut self, id: u64, settings: &[&str]) -> anyhow::Result<()> {
        let folder = self.fleet.folder();
        let args = self.launcher(id);
        let log = File::options()
            .create(true)
            .append(true)
            .open(folder.join(format!("keeper-{id}.log")))?;
        let daemon = Command::new(&args[0])
            .args(&args[1..])
            .args(settings)
            .arg(roost_binary()?)
            .args(["addresses", "--config"])
            .arg(folder.join(format!("node-{id}.toml")))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn();
        self.daemons
            .insert(id, daemon.context("cannot start the address daemon")?);
        Ok(())
    }

    pub(super) async fn kill_daemon(&mut self, id: u64) -> anyhow::Result<()> {
        let mut daemon = self
            .daemons
            .remove(&id)
            .context("the address daemon is not running")?;
        Ok(daemon.kill().await?)
    }

    pub(super) fn restart(&mut self, id: u64) -> anyhow::Result<()> {
        self.fleet.start(id, 1..=NODES)
    }

    pub(super) fn address(&self) -> IpAddr {
        self.network.address(ADDRESS).into()
    }

    pub(super) fn operator(&self) -> Operator {
        self.fleet.operator(self.via)
    }

    /// Returns the nodes that do not host the hub.
    pub(super) fn other_nodes(&self) -> [u64; 3] {
        self.home.map(|id| (id + 2) % NODES + 1)
    }

    pub(super) async fn holder(&self, ip: IpAddr) -> anyhow::Result<u64> {
        let listed = self
            .operator()
            .run(&["hub", "address", "list", "--json"])
            .await?;
        let listed: Vec<AddressStatus> = serde_json::from_str(&listed)?;
        let status = listed
            .iter()
            .find(|status| status.address == ip && status.held);
        Ok(status
            .with_context(|| format!("no node holds {ip}: {listed:?}"))?
            .node)
    }

    /// Waits until every node serves, and `roost cluster status` finds nothing wrong.
    pub(super) async fn wait_until_healthy(&self) -> anyhow::Result<()> {
        for id in 1..=NODES {
            self.fleet.probes(id)?.until_ready(WAIT_TIMEOUT).await?;
        }
        until("a healthy cluster", WAIT_TIMEOUT, async || {
            self.operator().status().await
        })
        .await?;
        Ok(())
    }
}
