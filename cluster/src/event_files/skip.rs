//! Gives up damaged events that no other replica has, when the operator asks for it.
//!
//! The damaged file is replaced by one with gaps, and nothing is proposed. So a standby and an archive keep their copies
//! of the events.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_admin::storage::DamagedEvents;
use roost_engine::DamagedFile;
use roost_model::Timestamp;
use roost_model::document::SiteRole;
use roost_partition::LostEvents;

use super::repair;
use crate::blocking;
use crate::control::hub_admin::HubAdminError;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::replica::partition::PartitionHandle;
use crate::shared::{Cluster, Shared};

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) enum DamageRequest {
    List,
    /// Replaces the files whose unreadable events are all among these.
    Skip(Vec<DamagedEvents>),
}

impl PeerCall for DamageRequest {
    const KIND: u8 = message_kinds::DAMAGED_EVENTS;
    /// The work grows with the damaged files. The call fails as soon as the node stops or its link breaks.
    const TIMEOUT: Duration = Duration::MAX;
    type Response = Result<Vec<DamagedEvents>, String>;
}

impl Cluster {
    /// Returns the events that the reachable nodes know to be damaged, in the partitions that have only one replica.
    ///
    /// # Errors
    /// Fails if a node cannot examine a damaged file, or the file belongs to a standby.
    pub async fn damaged_events(&self) -> Result<Vec<DamagedEvents>, HubAdminError> {
        at_all_nodes(self.shared(), DamageRequest::List).await
    }

    /// Replaces the damaged events with gaps, and returns them. All of them must be among the `confirmed` ones.
    ///
    /// # Errors
    /// Fails at the first file that cannot be replaced. Earlier ones stay replaced.
    pub async fn skip_damaged_events(
        &self,
        confirmed: Vec<DamagedEvents>,
    ) -> Result<Vec<DamagedEvents>, HubAdminError> {
        at_all_nodes(self.shared(), DamageRequest::Skip(confirmed)).await
    }
}

async fn at_all_nodes(
    shared: &Arc<Shared>,
    request: DamageRequest,
) -> Result<Vec<DamagedEvents>, HubAdminError> {
    let mut nodes = Vec::from_iter(shared.meta_state().nodes.keys().copied());
    nodes.retain(|node| shared.reaches(*node));
    let mut all = Vec::new();
    for node in nodes {
        let found = if node == shared.me {
            at_this_node(shared, &request).await
        } else {
            let response = peer_call::call_peer(&shared.network, node, &request).await;
            response.map_err(|error| error.to_string()).flatten()
        };
        let failed = |error| HubAdminError::Impossible(format!("node {node}: {error}"));
        all.extend(found.map_err(failed)?);
    }
    Ok(all)
}

pub(crate) async fn handle_request(
    shared: &Arc<Shared>,
    request: DamageRequest,
) -> Result<<DamageRequest as PeerCall>::Response, Refused> {
    Ok(at_this_node(shared, &request).await)
}

async fn at_this_node(
    shared: &Arc<Shared>,
    request: &DamageRequest,
) -> Result<Vec<DamagedEvents>, String> {
    let _files = shared.event_files.lock().await;
    let mut all = Vec::new();
    for file in shared.storage.state.damaged_files() {
        let Some((hub, id)) = repair::owner(shared, &file) else {
            continue;
        };
        if hub.site_role() == SiteRole::Standby {
            return Err(format!(
                "{} is a standby, whose primary has these events: run `roost standby create --discard`",
                hub.label()
            ));
        }
        let Some(replica) = hub.partition(id) else {
            continue;
        };
        // A node that has joined since cannot vote, because its copy stops at the damage.
        let voters = replica.inner.group.voter_sets().await;
        if !voters.iter().flatten().eq([&shared.me.get()]) {
            continue;
        }
        let found = match request {
            DamageRequest::List => list(shared, &replica, &file).await,
            DamageRequest::Skip(confirmed) => skip(shared, &replica, &file, confirmed).await,
        };
        let others = match request {
            DamageRequest::Skip(_) if !all.is_empty() => {
                "; the events of other files were given up"
            }
            _ => "",
        };
        for lost in found.map_err(|error| format!("{}: {error}{others}", file.path.display()))? {
            // A damaged block within the keys of a removed file is found twice.
            if !all.iter().any(|listed| contains(listed, &lost)) {
                all.retain(|listed| !contains(&lost, listed));
                all.push(lost);
            }
        }
    }
    Ok(all)
}

async fn list(
    shared: &Shared,
    replica: &PartitionHandle,
    file: &DamagedFile,
) -> io::Result<Vec<DamagedEvents>> {
    let (reader, file) = (replica.reader().clone(), file.clone());
    let lost = blocking::run(move || reader.lost_events(&file)).await?;
    Ok(describe(shared, replica, &lost.map_err(io::Error::other)?))
}

async fn skip(
    shared: &Shared,
    replica: &PartitionHandle,
    file: &DamagedFile,
    confirmed: &[DamagedEvents],
) -> io::Result<Vec<DamagedEvents>> {
    repair::write_sessions(replica, file).await;
    let reader = replica.reader().clone();
    if reader.needs_to_open(file) {
        return Err(io::Error::other("its partition accepts no writes now"));
    }
    let mut repair = repair::begin(shared, reader.clone(), file).await?;
    let salvaged = blocking::run(move || reader.salvage_into(&mut repair).map(|it| (it, repair)));
    let (lost, repair) = salvaged.await?.map_err(io::Error::other)?;
    let lost = describe(shared, replica, &lost);
    let is_confirmed = |lost: &DamagedEvents| confirmed.iter().any(|it| contains(it, lost));
    if !lost.iter().all(is_confirmed) {
        return Err(io::Error::other(
            "more events are damaged than were confirmed; list them again",
        ));
    }
    repair::install(repair).await?;
    let path = file.path.to_string_lossy();
    tracing::warn!(%path, given_up = ?lost, "a damaged file of events is replaced by its readable events");
    Ok(lost)
}

fn contains(outer: &DamagedEvents, inner: &DamagedEvents) -> bool {
    (&outer.hub, outer.partition) == (&inner.hub, inner.partition)
        && outer.first_sequence_number <= inner.first_sequence_number
        && inner.last_sequence_number <= outer.last_sequence_number
}

fn describe(shared: &Shared, replica: &PartitionHandle, lost: &[LostEvents]) -> Vec<DamagedEvents> {
    let described = lost.iter().map(|lost| DamagedEvents {
        hub: shared.meta_state().hub_label(replica.hub_id()),
        partition: replica.id().get(),
        first_sequence_number: lost.events.start.get(),
        last_sequence_number: lost.events.end.get() - 1,
        not_before: lost.not_before.map(Timestamp::to_iso),
        not_after: Some(lost.not_after.to_iso()),
    });
    described.collect()
}
