use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use super::Logs;

/// The configuration file of one node. Keys and certificates are in the file's own folder.
#[derive(Debug)]
pub(super) struct NodeConfig {
    pub(super) id: u64,
    pub(super) hub: &'static str,
    pub(super) address: Ipv4Addr,
    /// The addresses of all present and future nodes, which clients may use as names of the hub.
    pub(super) addresses: Vec<Ipv4Addr>,
    pub(super) peers: Vec<(u64, Ipv4Addr)>,
    pub(super) partitions: u16,
    pub(super) events: &'static [&'static str],
    pub(super) limits: &'static str,
    pub(super) retention: u64,
    pub(super) logs: Logs,
    /// Whether age-based retention runs immediately after the cluster's time jumps, rather than an hour later.
    pub(super) trims_at_once: bool,
    pub(super) data: PathBuf,
    pub(super) zone: Option<String>,
}

impl fmt::Display for NodeConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            id,
            hub,
            address,
            partitions,
            events,
            limits,
            retention,
            logs,
            ..
        } = self;
        if let Some(zone) = &self.zone {
            writeln!(f, "[node]\nzone = {zone:?}")?;
        }
        writeln!(f, "[cluster]\nnode_id = {id}\nlisten = \"{address}:7600\"")?;
        writeln!(f, "peers = [")?;
        for (id, address) in &self.peers {
            writeln!(f, "    {{ id = {id}, address = \"{address}:7600\" }},")?;
        }
        writeln!(f, "]")?;
        if self.trims_at_once {
            writeln!(f, "clock_settle = \"0s\"")?;
        }
        writeln!(f, "[cluster.certificates]\nca = \"ca.pem\"")?;
        writeln!(
            f,
            "certificate = \"node-{id}.pem\"\nkey = \"node-{id}-key.pem\""
        )?;
        if *logs == Logs::Short {
            writeln!(f, "[cluster.raft]\nflush_interval = \"1s\"")?;
            writeln!(f, "log_entries_kept = 100\nlog_bytes_for_absent = 0")?;
        }
        writeln!(
            f,
            "[storage]\ndir = {:?}\ncache_bytes = 33554432",
            self.data
        )?;
        let aliases: Vec<String> = self.addresses.iter().map(|a| format!("\"{a}\"")).collect();
        writeln!(
            f,
            "[hub]\nname = \"{hub}\"\naliases = [{}]",
            aliases.join(", ")
        )?;
        writeln!(
            f,
            "partitions = {partitions}\npolicies_file = \"policies.toml\"\nevents = {events:?}"
        )?;
        writeln!(
            f,
            "[hub.retention]\nage = \"1day\"\npartition_size = {retention}"
        )?;
        writeln!(f, "[limits]\n{limits}")?;
        writeln!(
            f,
            "[tls]\ncertificate = \"server.pem\"\nkey = \"server-key.pem\""
        )?;
        writeln!(f, "[mqtt]\nlisten = [\"{address}:8883\"]")?;
        writeln!(f, "[amqp]\nlisten = [\"{address}:5671\"]")?;
        writeln!(
            f,
            "[https]\nlisten = [\"{address}:443\"]\nprobes = \"{address}:9600\""
        )
    }
}
