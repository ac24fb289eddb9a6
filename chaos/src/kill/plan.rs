use std::net::Ipv4Addr;
use std::path::PathBuf;

/// The cluster, the load and the rounds of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    pub nodes: usize,
    /// Devices, spread evenly over the nodes.
    pub devices: usize,
    /// How often a node is killed.
    pub rounds: usize,
    /// Maximum unacknowledged messages per device.
    pub window: usize,
    /// Target messages per second per device.
    pub rate: u32,
    /// Folder for the cluster's data; its contents are deleted.
    pub folder: PathBuf,
    /// Loopback address of the first node.
    pub first_address: Ipv4Addr,
}
