//! `/admin/outages`: the outages of nodes, and the elections of the hub's partitions.

use roost_monitor::{Election, Outage, OutageEnd};
use serde::Serialize;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// The last 500 outages and elections, the latest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct OutageHistory {
    outages: Vec<NodeOutage>,
    elections: Vec<PartitionElection>,
}

/// A period in which a node was down or unreachable.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeOutage {
    node: u64,
    /// When the outage was first noticed.
    start_time: String,
    /// False if no node saw the outage begin, as when all were down. It then began before `startTime`.
    is_start_known: bool,
    /// Null while it lasts.
    end_time: Option<String>,
    /// `restarted`, `reconnected` (without a restart) or `removed`; null while it lasts.
    end_reason: Option<String>,
}

/// The start of a leader's term.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct PartitionElection {
    time: String,
    partition: u16,
    leader: u64,
    term: u64,
    /// An upper bound of the time for which the partition had no leader; null if it is not known.
    gap_seconds: Option<f64>,
}

/// Lists the latest outages of nodes and elections of partition leaders. Needs no quorum. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/outages", operation_id = "listOutages",
    responses((status = 200, body = OutageHistory))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let history = roost_monitor::cluster_history(call.edge()).await;
    respond::document(&OutageHistory {
        outages: history.outages.iter().rev().map(outage).collect(),
        elections: history.elections.iter().rev().map(election).collect(),
    })
}

fn outage(outage: &Outage) -> NodeOutage {
    let reason = outage.end.map(|(_, end)| match end {
        OutageEnd::Reconnected => "reconnected",
        OutageEnd::Restarted => "restarted",
        OutageEnd::Removed => "removed",
    });
    NodeOutage {
        node: outage.node.get(),
        start_time: outage.from.to_iso(),
        is_start_known: outage.is_start_known,
        end_time: outage.end.map(|(at, _)| at.to_iso()),
        end_reason: reason.map(str::to_owned),
    }
}

fn election(election: &Election) -> PartitionElection {
    let gap = election.last_led_at.map(|at| election.at.since(at));
    PartitionElection {
        time: election.at.to_iso(),
        partition: election.partition.get(),
        leader: election.leader.get(),
        term: election.term,
        gap_seconds: gap.map(|gap| gap.as_secs_f64()),
    }
}
