use std::net::Ipv4Addr;
use std::path::PathBuf;

/// How large the cluster and its load are.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Devices, spread evenly over the nodes. Each has back ends of its own.
    pub devices: usize,
    /// Additional devices that only send telemetry.
    pub publishers: usize,
    /// How often a node is killed.
    pub rounds: usize,
    /// Kill the next node as soon as the workload resumes, before leaders are rebalanced.
    pub hasty: bool,
    /// Folder for keys, configurations and data; its contents are deleted.
    pub folder: PathBuf,
    /// Loopback address of the first node; the others have the addresses after it.
    pub first_address: Ipv4Addr,
}
