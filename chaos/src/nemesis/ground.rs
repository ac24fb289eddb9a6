//! The nodes' environment: networks, disks and clocks that can be broken, as far as this host permits. Each node
//! runs on a numbered, simulated machine that has one of each.

mod burden;
mod disks;
mod network;
mod torn;
mod trial;
mod wire;

pub(super) use burden::Impairment;
pub(super) use disks::Disks;
pub(super) use network::Network;

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::harness::{Clocks, Place, sweep_clocks};

/// The nodes' networks, disks and clocks, or the reasons why they are unavailable.
///
/// They are removed on drop. If a run is killed, the next one removes its leftovers.
#[derive(Debug)]
pub(super) struct Environment {
    pub(super) network: Result<Network, String>,
    pub(super) disks: Result<Disks, String>,
    pub(super) clocks: Result<Clocks, String>,
    folder: PathBuf,
    tag: u8,
    /// A file lock that reserves `tag`, the number that distinguishes concurrent runs.
    _claim: File,
}

impl Environment {
    /// Claims `tag` and removes an earlier run's leftovers. Blocks the thread.
    ///
    /// # Errors
    /// The lock file cannot be locked.
    pub(super) fn clear(folder: &Path, tag: u8) -> anyhow::Result<Self> {
        let path = std::env::temp_dir().join(format!("roost-nemesis-{tag}.lock"));
        // Another user may own the file, and locking needs no write permission.
        let claim = File::open(&path).or_else(|_| File::create(&path));
        let claim = claim.with_context(|| format!("cannot open {}", path.display()))?;
        claim
            .lock()
            .with_context(|| format!("cannot lock {}", path.display()))?;
        network::sweep(tag);
        disks::sweep(folder);
        sweep_clocks();
        let not_yet = || "not made yet".to_owned();
        Ok(Self {
            network: Err(not_yet()),
            disks: Err(not_yet()),
            clocks: Err(not_yet()),
            folder: folder.to_owned(),
            tag,
            _claim: claim,
        })
    }

    /// Makes a network for each simulated machine, if this host permits it.
    ///
    /// # Errors
    /// Creation fails although the host supports it.
    pub(super) fn create_network(&mut self, machines: u64) -> anyhow::Result<()> {
        self.network = match trial::networks(self.tag) {
            Ok(()) => Ok(Network::create(self.tag, machines).context("networks")?),
            Err(why) => Err(format!("{why:#}")),
        };
        Ok(())
    }

    /// Makes a disk of `size` bytes for each simulated machine, if this host permits it. The run's folder must
    /// exist.
    ///
    /// # Errors
    /// Creation fails although the host supports it.
    pub(super) fn create_disks(&mut self, machines: u64, size: u64) -> anyhow::Result<()> {
        self.disks = match trial::disks() {
            Ok(()) => Ok(Disks::create(&self.folder, machines, size).context("disks")?),
            Err(why) => Err(format!("{why:#}")),
        };
        Ok(())
    }

    /// Makes a clock for each simulated machine, if `libfaketime` is installed. The run's folder must exist.
    ///
    /// # Errors
    /// Creation fails although the library is installed.
    pub(super) fn create_clocks(&mut self, machines: u64) -> anyhow::Result<()> {
        self.clocks = if Clocks::are_permitted() {
            Ok(Clocks::create(&self.folder, machines).context("clocks")?)
        } else {
            Err("libfaketime is not installed".to_owned())
        };
        Ok(())
    }

    /// The address of the first machine; the others have the addresses after it.
    pub(super) fn first_address(&self) -> Ipv4Addr {
        match &self.network {
            Ok(network) => network.address(1),
            Err(_) => Ipv4Addr::new(127, 0, self.tag, 1),
        }
    }

    /// Returns the address, data folder and launcher of node `id` on `machine`.
    pub(super) fn node_location(&self, machine: u64, id: u64) -> Place {
        let first = u32::from(self.first_address());
        let offset = u32::try_from(machine.saturating_sub(1)).unwrap_or(u32::MAX);
        let disk = match &self.disks {
            Ok(disks) => disks.folder(machine),
            Err(_) => self.folder.clone(),
        };
        let network = self.network.as_ref().ok();
        let clocks = self.clocks.as_ref().ok();
        let launcher = network.map(|network| network.launcher(machine));
        // Frequent retention checks expose a wrong clock's effect within seconds.
        let retention = ["env", "ROOST_SESSIONS__RETENTION_INTERVAL=2s"].map(String::from);
        let launcher = launcher
            .into_iter()
            .chain(clocks.map(|_| retention.to_vec()))
            .chain(clocks.map(|clocks| clocks.launcher(machine)));
        Place {
            address: Ipv4Addr::from(first.saturating_add(offset)),
            data: disk.join(format!("node-{id}")),
            launcher: launcher.flatten().collect(),
        }
    }

    /// Returns the network, or the reason why it is unavailable.
    pub(super) fn network(&self) -> Result<&Network, String> {
        let why = |why: &String| format!("no network namespaces here: {why}");
        self.network.as_ref().map_err(why)
    }

    /// Returns the disks, or the reason why they are unavailable.
    pub(super) fn disks(&self) -> Result<&Disks, String> {
        let why = |why: &String| format!("per-node disks are unavailable: {why}");
        self.disks.as_ref().map_err(why)
    }

    /// Returns the clocks, or the reason why they are unavailable.
    pub(super) fn clocks(&self) -> Result<&Clocks, String> {
        let why = |why: &String| format!("per-node clocks are unavailable: {why}");
        self.clocks.as_ref().map_err(why)
    }
}
