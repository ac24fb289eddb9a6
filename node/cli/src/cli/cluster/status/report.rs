//! Formats the cluster status as text.

use std::fmt;
use std::time::Duration;

use indicatif::HumanBytes;
use roost::output::{Paint, Table, one_line};
use roost_admin::storage::StorageStatus;
use roost_admin::{ClusterStatus, NodeStatus};
use roost_model::duration::to_rough_text;

use super::findings::missing_links;
use crate::cli::cluster::healing::healing_line;
use crate::service::{Received, hub_table};

/// Seconds by which a clock may be off without being marked.
const CLOCK_TOLERANCE_SECONDS: f64 = 1.0;

/// The index of the zone column, which is shown only if some node has a zone.
const ZONE_COLUMN: usize = 2;

/// The output of `roost cluster status`.
pub(super) struct Report<'a> {
    pub(super) status: &'a Received<ClusterStatus>,
    /// Whether to print a line for each partition.
    pub(super) partitions: bool,
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status;
        let paint = Paint::stdout();
        let name = paint.strong(&status.name);
        writeln!(f, "{name} as node {} sees it\n", status.answered_by)?;
        write!(f, "{}", nodes(status).indented(2))?;
        if status.hubs.len() > 1 {
            write!(f, "\n{}", hub_table(&status.hubs).indented(2))?;
        }
        let storage =
            serde_json::to_value(status).and_then(serde_json::from_value::<StorageStatus>);
        let storage = storage.unwrap_or_default();
        if storage.events.iter().any(|hub| hub.history_seconds > 0) {
            write!(
                f,
                "\n{}\n  {}\n",
                events(&storage).indented(2),
                forecast(&storage)
            )?;
        }
        writeln!(f, "\n  {}", healing_line(status.healing))?;
        for problem in &status.problems {
            writeln!(f, "\n{}", paint.bad(problem))?;
        }
        for note in &status.notes {
            writeln!(f, "\n{}", one_line(note))?;
        }
        if self.partitions {
            write!(f, "{}", PartitionReport(status))?;
        }
        Ok(())
    }
}

/// The partitions of one hub, under its name if the cluster has several.
pub(super) struct PartitionReport<'a>(pub(super) &'a ClusterStatus);

impl fmt::Display for PartitionReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(status) = self;
        if status.hubs.len() > 1 {
            write!(f, "\n{}", Paint::stdout().strong(&status.hub))?;
        }
        write!(f, "\n{}", partitions(status).indented(2))
    }
}

fn events(storage: &StorageStatus) -> Table {
    let mut table = Table::new(["events of", "reach back", "on disk", "new each day"]);
    for hub in &storage.events {
        table.row([
            hub.hub.clone(),
            to_rough_text(Duration::from_secs(hub.history_seconds)),
            HumanBytes(hub.disk_bytes).to_string(),
            HumanBytes(hub.disk_bytes_per_day).to_string(),
        ]);
    }
    table
}

fn forecast(storage: &StorageStatus) -> String {
    match storage
        .disks
        .iter()
        .filter_map(|disk| disk.full_in_seconds)
        .min()
    {
        Some(0) => "a disk has no space left for events".to_owned(),
        Some(seconds) => format!(
            "at this rate, the first disk is full in {}",
            to_rough_text(Duration::from_secs(seconds))
        ),
        None => "at this rate, no disk fills up".to_owned(),
    }
}

fn nodes(status: &Received<ClusterStatus>) -> Table {
    let links = missing_links(status);
    let has_zones = status.nodes.iter().any(|node| node.zone.is_some());
    let mut header = vec![
        "node",
        "address",
        "state",
        "leads",
        "replicas",
        "starts",
        "release",
        "disk free",
        "clock",
    ];
    if has_zones {
        header.insert(ZONE_COLUMN, "zone");
    }
    let mut table = Table::with_header(header.into_iter().map(str::to_owned).collect());
    for node in &status.nodes {
        let state = match (node.reachable, node.incarnation) {
            (true, _) if links.withdrawn => "withdrawn",
            (true, _) => "up",
            (false, _) if links.withdrawn => "unknown",
            (false, _) if links.other_cluster_nodes.contains(&node.id) => "other cluster",
            (false, 0) => "never started",
            (false, _) => "down",
        };
        let leads_meta = status.meta_leader == Some(node.id);
        let mut row = vec![
            node.id.to_string(),
            node.address.clone(),
            format!("{state}{}", if node.evacuated { ", evacuated" } else { "" }),
            format!("{}{}", node.leads, if leads_meta { " + meta" } else { "" }),
            node.replicas.to_string(),
            node.incarnation.to_string(),
            release(node),
            node.free_bytes
                .map_or("-".to_owned(), |bytes| HumanBytes(bytes).to_string()),
            clock(node),
        ];
        if has_zones {
            row.insert(ZONE_COLUMN, node.zone.as_deref().unwrap_or("-").to_owned());
        }
        table.push(row);
    }
    table
}

/// Returns a node's version. A node that waits to join reports none, so its version is inferred from the newest level
/// that it supports.
fn release(node: &NodeStatus) -> String {
    let inferred = match node.newest_level {
        Some(10) => "0.7.0",
        Some(11) => "0.8.0",
        Some(12..) => "later",
        _ => "-",
    };
    one_line(node.release.as_deref().unwrap_or(inferred)).to_string()
}

/// Formats a node's clock offset in seconds, or `ok` if it is within the tolerance.
fn clock(node: &NodeStatus) -> String {
    match node.clock_offset_seconds {
        None => "-".to_owned(),
        Some(offset) if offset.abs() <= CLOCK_TOLERANCE_SECONDS => "ok".to_owned(),
        Some(offset) => format!("{offset:+.0} s"),
    }
}

fn partitions(status: &ClusterStatus) -> Table {
    let mut table = Table::new(["partition", "leader", "replicas", "voters"]);
    for partition in &status.partitions {
        let leader = partition.leader;
        let voters = match partition.copies.as_slice() {
            [] => &partition.voters,
            _ => &partition.copies,
        };
        table.row([
            partition.id.to_string(),
            leader.map_or("-".to_owned(), |leader| leader.to_string()),
            list(&partition.replicas),
            list(voters),
        ]);
    }
    table
}

fn list(nodes: &[u64]) -> String {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    nodes.join(" ")
}
