mod exit;
mod node_config;
mod node_process;
mod second_site;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal};

use super::{Operator, Probes, Release, ServiceClient, Timeout, Trust, loopback_network};
use node_config::NodeConfig;
use node_process::{NodeProcess, launched};

const HUB: &str = "fleet.example.com";
/// The timeout for a node to start. It is long enough for a machine that is also compiling.
const START_TIMEOUT: Timeout = Timeout::seconds(180);

/// A retention size that keeps all events of a short run.
pub const EVERYTHING: u64 = 4 << 30;

/// The size and settings of a [`Fleet`], a test cluster of individually started nodes.
#[derive(Debug, Clone)]
pub struct FleetPlan {
    /// Folder for keys, configurations, logs and data; its contents are deleted.
    pub folder: PathBuf,
    /// Loopback address of node 1; the other nodes have the addresses after it, in order of id.
    pub first_address: Ipv4Addr,
    /// The number of initial nodes, whose ids start at 1.
    pub founders: u64,
    /// The highest node id that will be used. The server certificate covers the addresses of all nodes up to it.
    pub most: u64,
    pub partitions: u16,
    /// The device event kinds to emit (`hub.events`).
    pub events: &'static [&'static str],
    /// The lines of `[limits]`, which override the defaults.
    pub limits: &'static str,
    /// Bytes of events that a partition keeps.
    pub retention: u64,
    pub logs: Logs,
}

impl FleetPlan {
    /// Returns the default plan for `nodes` nodes. Their addresses derive from the folder's name.
    pub fn new(folder: &Path, nodes: u64) -> Self {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        Self {
            folder: folder.to_owned(),
            first_address: loopback_network(&name),
            founders: nodes,
            most: nodes,
            partitions: 4,
            events: &[],
            limits: "",
            retention: EVERYTHING,
            logs: Logs::Short,
        }
    }

    /// Runs [`Fleet::prepare`] on a blocking thread.
    ///
    /// # Errors
    /// As for [`Fleet::prepare`].
    pub async fn prepare(self) -> anyhow::Result<Fleet> {
        tokio::task::spawn_blocking(move || Fleet::prepare(self)).await?
    }
}

/// How much of their Raft logs nodes keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Logs {
    /// Keeps 100 entries after each flush, once a second, so a returning node needs snapshots.
    Short,
    /// The default amount: a returning node catches up from the log.
    Usual,
}

/// Where a node runs.
#[derive(Debug, Clone)]
pub struct Place {
    pub address: Ipv4Addr,
    /// The data folder.
    pub data: PathBuf,
    /// The command prefix that launches the node; empty to run it directly.
    pub launcher: Vec<String>,
}

/// Nodes that are set up as on machines of their own: keys from `roost pki`, a configuration file
/// each, started one by one with `roost node --config`. They are killed on drop.
#[derive(Debug)]
pub struct Fleet {
    plan: FleetPlan,
    /// The name of the first hub.
    hub: &'static str,
    /// The release used for CLI commands, and for nodes that have no entry in `releases`.
    release: Release,
    /// Per-node overrides of `release`.
    releases: BTreeMap<u64, Release>,
    /// The command prefix of `roost pki`.
    pki_launcher: Vec<String>,
    /// Whether retention runs immediately after the cluster's time jumps.
    trims_at_once: bool,
    /// Connection string of the policy `iothubowner`.
    owner: String,
    /// Connection string of the cluster key, once there is one.
    cluster_key: Option<String>,
    /// The CA certificates that clients trust, as PEM.
    ca_pem: String,
    /// The file that holds `ca_pem`.
    ca_file: PathBuf,
    running: BTreeMap<u64, NodeProcess>,
    /// Per-node overrides of address, data folder and launcher.
    places: BTreeMap<u64, Place>,
    /// The zones of the nodes that name one.
    zones: BTreeMap<u64, String>,
    /// A file lock that reserves the addresses for as long as the fleet lives.
    _claim: File,
}

impl Fleet {
    /// Makes keys and certificates in an empty folder. Nodes that an earlier run left behind on the
    /// same data are stopped. Blocks the thread.
    ///
    /// # Errors
    /// There is no binary, the folder cannot be written, or a command fails.
    pub fn prepare(plan: FleetPlan) -> anyhow::Result<Self> {
        Self::prepare_with(plan, Vec::new())
    }

    /// Like [`Fleet::prepare`], with a command prefix for `roost pki`, which can backdate the certificates.
    ///
    /// # Errors
    /// As for [`Fleet::prepare`].
    pub fn prepare_with(plan: FleetPlan, pki_launcher: Vec<String>) -> anyhow::Result<Self> {
        let release = Release::current()?;
        let claim = claim(plan.first_address)?;
        for id in 1..=plan.most {
            node_process::stop_stale(&data_of(&plan.folder, id))?;
        }
        if plan.folder.exists() {
            fs::remove_dir_all(&plan.folder).context("cannot empty the fleet's folder")?;
        }
        fs::create_dir_all(&plan.folder)?;
        let pki = |arguments: &[&str]| pki(&pki_launcher, &release.binary, &plan.folder, arguments);
        let printed = pki(&["init", "--hub", HUB])?;
        let owner = printed.lines().find_map(|line| line.strip_prefix("owner"));
        let owner = owner
            .context("roost pki init did not print the owner's connection string")?
            .trim()
            .to_owned();
        let mut server = vec!["issue", "server", "--dns", HUB];
        let addresses: Vec<String> = (1..=plan.most)
            .map(|id| address_of(&plan, id).to_string())
            .collect();
        for address in &addresses {
            server.extend(["--ip", address]);
        }
        pki(&server)?;
        let ca_file = plan.folder.join("ca.pem");
        let ca_pem = fs::read_to_string(&ca_file)?;
        Ok(Self {
            plan,
            hub: HUB,
            release,
            releases: BTreeMap::new(),
            pki_launcher,
            trims_at_once: false,
            owner,
            cluster_key: None,
            ca_pem,
            ca_file,
            running: BTreeMap::new(),
            places: BTreeMap::new(),
            zones: BTreeMap::new(),
            _claim: claim,
        })
    }

    /// Starts node `id` with its existing data, if any. `peers` is the peer list in its configuration. For one of the
    /// initial nodes, it lists all initial nodes.
    ///
    /// # Errors
    /// The node is already running, or cannot be started.
    pub fn start(&mut self, id: u64, peers: impl IntoIterator<Item = u64>) -> anyhow::Result<()> {
        if self.running.contains_key(&id) {
            bail!("node {id} is already running");
        }
        let file = self.configure(id, peers)?;
        let release = self.releases.get(&id).unwrap_or(&self.release);
        // Keep the previous log, which has the exit reason.
        let log = self.log_of(id);
        if log.exists() {
            fs::rename(&log, log.with_extension("log.before"))?;
        }
        let launcher = self.places.get(&id).map(|place| place.launcher.as_slice());
        let launcher = launcher.unwrap_or_default();
        let node = NodeProcess::start(launcher, &release.binary, &file, &log)?;
        self.running.insert(id, node);
        Ok(())
    }

    /// Starts `nodes` as each other's peers, and waits until all are ready.
    ///
    /// # Errors
    /// As for [`Fleet::start`] and [`Fleet::until_ready`].
    pub async fn start_all(&mut self, nodes: RangeInclusive<u64>) -> anyhow::Result<()> {
        for id in nodes.clone() {
            self.start(id, nodes.clone())?;
        }
        for id in nodes {
            self.until_ready(id).await?;
        }
        Ok(())
    }

    /// Waits until node `id` is ready.
    ///
    /// # Errors
    /// The wait times out. The error contains the node's log.
    pub async fn until_ready(&self, id: u64) -> anyhow::Result<()> {
        let ready = self.probes(id)?.until_ready(START_TIMEOUT).await;
        ready.with_context(|| format!("node {id}:\n{}", self.log(id)))
    }

    /// Writes the certificate and configuration file of node `id`, and returns the configuration file's path.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn configure(
        &self,
        id: u64,
        peers: impl IntoIterator<Item = u64>,
    ) -> anyhow::Result<PathBuf> {
        let folder = &self.plan.folder;
        let words = ["issue", "node", "--id", &id.to_string()];
        pki(&self.pki_launcher, &self.release.binary, folder, &words)?;
        let release = self.releases.get(&id).unwrap_or(&self.release);
        let config = NodeConfig {
            id,
            hub: self.hub,
            address: self.address(id),
            addresses: (1..=self.plan.most)
                .map(|id| address_of(&self.plan, id))
                .collect(),
            peers: peers.into_iter().map(|id| (id, self.address(id))).collect(),
            partitions: self.plan.partitions,
            events: self.plan.events,
            limits: self.plan.limits,
            retention: self.plan.retention,
            logs: self.plan.logs,
            trims_at_once: self.trims_at_once && release.is_current,
            data: self.data(id),
            zone: self.zones.get(&id).cloned(),
        };
        let file = folder.join(format!("node-{id}.toml"));
        fs::write(&file, config.to_string())?;
        Ok(file)
    }

    /// Kills node `id` with SIGKILL and returns its exit status.
    ///
    /// # Errors
    /// The node does not run.
    pub fn kill(&mut self, id: u64) -> anyhow::Result<ExitStatus> {
        let node = self.running.remove(&id);
        node.with_context(|| format!("node {id} does not run"))?
            .kill()
    }

    /// Sends a signal to the process of node `id`.
    ///
    /// # Errors
    /// The node does not run.
    pub fn signal(&self, id: u64, signal: Signal) -> anyhow::Result<()> {
        Ok(rustix::process::kill_process(self.pid(id)?, signal)?)
    }

    /// Returns the PID of node `id`. It cannot be reused until the fleet has reaped the process.
    ///
    /// # Errors
    /// The node does not run.
    pub fn pid(&self, id: u64) -> anyhow::Result<Pid> {
        let node = self.running.get(&id);
        node.with_context(|| format!("node {id} does not run"))?
            .pid()
    }

    /// Sets where node `id` runs from its next start on.
    pub fn place(&mut self, id: u64, place: Place) {
        self.places.insert(id, place);
    }

    /// Sets the command prefix that launches node `id` from its next start on.
    pub fn set_launcher(&mut self, id: u64, launcher: impl IntoIterator<Item = impl Into<String>>) {
        let place = Place {
            address: self.address(id),
            data: self.data(id),
            launcher: launcher.into_iter().map(Into::into).collect(),
        };
        self.place(id, place);
    }

    /// Sets the zone of node `id` from its next start on.
    pub fn set_zone(&mut self, id: u64, zone: &str) {
        self.zones.insert(id, zone.to_owned());
    }

    /// Sets which release node `id` runs from its next start on.
    pub fn install(&mut self, id: u64, release: &Release) {
        self.releases.insert(id, release.clone());
    }

    /// Makes nodes apply retention immediately after a time jump, from their next start. The default delay of an hour
    /// would hide the effect of a wrong clock.
    pub fn trim_at_once(&mut self) {
        self.trims_at_once = true;
    }

    /// Deletes the data of node `id`, which must not run.
    ///
    /// # Errors
    /// The node is running, or the folder cannot be deleted.
    pub fn erase(&self, id: u64) -> anyhow::Result<()> {
        if self.running.contains_key(&id) {
            bail!("cannot erase node {id} while it is running");
        }
        Ok(fs::remove_dir_all(self.data(id))?)
    }

    /// Returns the exit status of node `id`, or `None` while it runs.
    ///
    /// # Errors
    /// The node was not started.
    pub fn ended(&mut self, id: u64) -> anyhow::Result<Option<ExitStatus>> {
        let node = self.running.get_mut(&id);
        let ended = node
            .with_context(|| format!("node {id} was not started"))?
            .ended()?;
        if ended.is_some() {
            self.running.remove(&id);
        }
        Ok(ended)
    }

    /// The log of node `id` since its last start.
    pub fn log(&self, id: u64) -> String {
        fs::read_to_string(self.log_of(id)).unwrap_or_default()
    }

    /// Returns a client with the hub owner's rights for node `id`.
    ///
    /// # Errors
    /// The connection string or the certificate cannot be read.
    pub fn service(&self, id: u64) -> anyhow::Result<ServiceClient> {
        let mut service = self.service_as(id, &self.owner)?;
        if let Some(key) = &self.cluster_key {
            service.operator = Some(Box::new(self.service_as(id, key)?));
        }
        Ok(service)
    }

    /// Returns the hub owner's connection string, with the hub's name as its host name.
    pub fn connection_string(&self) -> &str {
        &self.owner
    }

    /// The hub owner's connection string, with the address of node `id` as its host name.
    pub fn owner_connection_string(&self, id: u64) -> String {
        self.owner.replace(self.hub, &self.address(id).to_string())
    }

    /// Uses this connection string for all later CLI commands and `/admin/cluster` requests.
    pub fn use_cluster_key(&mut self, connection_string: &str) {
        self.cluster_key = Some(connection_string.to_owned());
    }

    /// Returns a client of node `id` that uses a policy's connection string for any hub.
    ///
    /// # Errors
    /// The connection string cannot be read.
    pub fn service_as(&self, id: u64, connection_string: &str) -> anyhow::Result<ServiceClient> {
        ServiceClient::at(
            (self.address(id), 443).into(),
            &self.ca_pem,
            connection_string,
        )
    }

    /// Returns a readiness and metrics client for node `id`.
    ///
    /// # Errors
    /// No HTTP client can be made.
    pub fn probes(&self, id: u64) -> anyhow::Result<Probes> {
        Probes::at((self.address(id), 9600).into())
    }

    /// Returns a CLI runner that connects to node `via`.
    pub fn operator(&self, via: u64) -> Operator {
        Operator {
            binary: self.release.binary.clone(),
            connection_string: self.cluster_key.as_ref().unwrap_or(&self.owner).clone(),
            ca: self.ca_file.clone(),
            via: (self.address(via), 443).into(),
        }
    }

    /// Returns the CA certificates that devices trust.
    ///
    /// # Errors
    /// The certificate cannot be read.
    pub fn trust(&self) -> anyhow::Result<Trust> {
        Trust::from_pem(&self.ca_pem)
    }

    /// Returns the MQTT over TLS address of node `id`.
    pub fn mqtt_address(&self, id: u64) -> SocketAddr {
        (self.address(id), 8883).into()
    }

    /// Where other nodes reach node `id`.
    pub fn peer_address(&self, id: u64) -> SocketAddr {
        (self.address(id), 7600).into()
    }

    /// The folder with keys, configurations and logs.
    pub fn folder(&self) -> &Path {
        &self.plan.folder
    }

    /// The data folder of node `id`.
    pub fn data(&self, id: u64) -> PathBuf {
        let place = self.places.get(&id).map(|place| place.data.clone());
        place.unwrap_or_else(|| data_of(&self.plan.folder, id))
    }

    /// Returns the IP address of node `id`.
    pub fn address(&self, id: u64) -> Ipv4Addr {
        let place = self.places.get(&id).map(|place| place.address);
        place.unwrap_or_else(|| address_of(&self.plan, id))
    }

    fn log_of(&self, id: u64) -> PathBuf {
        self.plan.folder.join(format!("node-{id}.log"))
    }
}

fn address_of(plan: &FleetPlan, id: u64) -> Ipv4Addr {
    let offset = u32::try_from(id.saturating_sub(1)).unwrap_or(u32::MAX);
    Ipv4Addr::from(u32::from(plan.first_address).saturating_add(offset))
}

fn data_of(folder: &Path, id: u64) -> PathBuf {
    folder.join(format!("node-{id}"))
}

/// Runs `roost pki` with the command prefix `launcher`, which may be empty, and returns its output.
fn pki(
    launcher: &[String],
    binary: &Path,
    folder: &Path,
    arguments: &[&str],
) -> anyhow::Result<String> {
    let output = launched(launcher, binary)
        .arg("pki")
        .args(arguments)
        .arg("--pki")
        .arg(folder)
        .output()
        .context("cannot start roost pki")?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!(
            "roost pki {arguments:?} ended with {}: {stderr}",
            output.status
        );
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Reserves the addresses with a file lock, waiting until no other fleet holds it.
fn claim(first_address: Ipv4Addr) -> anyhow::Result<File> {
    let path = std::env::temp_dir().join(format!("roost-fleet-{first_address}.lock"));
    // Another user may own the file, and locking needs no write permission.
    let file = File::open(&path).or_else(|_| File::create(&path));
    let file = file.with_context(|| format!("cannot open {}", path.display()))?;
    file.lock()
        .with_context(|| format!("cannot lock {}", path.display()))?;
    Ok(file)
}
