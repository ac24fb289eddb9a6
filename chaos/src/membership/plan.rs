use std::net::Ipv4Addr;
use std::path::PathBuf;

/// How large the cluster and its load are.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The number of devices, spread evenly over the initial nodes.
    pub devices: usize,
    /// Maximum unacknowledged messages per device.
    pub window: usize,
    /// Target messages per second per device.
    pub rate: u32,
    /// Partitions of the hub, at least one per node.
    pub partitions: u16,
    /// Folder for keys, configurations and data; its contents are deleted.
    pub folder: PathBuf,
    /// Loopback address of the first node.
    pub first_address: Ipv4Addr,
}
