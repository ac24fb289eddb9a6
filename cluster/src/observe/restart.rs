//! Predicts whether each node would start and reconnect after a restart.
//!
//! A node reads its configuration only at the start, ignores unusable certificates until then, and keeps a link
//! that has outlived its certificates. So a node that works now may not come back.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::NodeId;
use tokio::time::timeout;

use crate::blocking;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::refusal::{NOT_READY, STOPPED, refused};
use crate::net::restart_report::{RestartCheck, RestartReport};
use crate::net::rpc::Refused;
use crate::net::transport::LinkCertificates;
use crate::net::transport::tcp::CertificatePaths;
use crate::shared::{Cluster, Shared};
use crate::store::{Check, Space};

#[derive(Debug, Encode, Decode)]
pub(crate) struct RestartRequest;

impl PeerCall for RestartRequest {
    const KIND: u8 = message_kinds::RESTART_REPORT;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Response = RestartReport;
}

impl Cluster {
    /// Sets the function that checks this node's configuration, and returns the certificates that it names.
    pub async fn set_restart_check(
        &self,
        check: impl Fn() -> Result<CertificatePaths, String> + Send + Sync + 'static,
    ) {
        let report: RestartCheck =
            Box::new(move || LinkCertificates::read(&check()?).map_err(|error| error.to_string()));
        *self.shared().restart_check.lock().await = Some(report);
    }

    /// Returns why each node would not come back from a restart, or `None` if it would. Omits the nodes that do not
    /// respond.
    pub async fn survey_restarts(&self) -> BTreeMap<NodeId, Option<String>> {
        let shared = self.shared();
        let meta = shared.meta_state();
        let reports = join_all(meta.nodes.keys().map(|node| query(shared, *node))).await;
        let reports = meta.nodes.keys().zip(reports);
        let reports =
            BTreeMap::from_iter(reports.filter_map(|(node, report)| Some((*node, report?))));
        reports
            .keys()
            .map(|node| (*node, find_obstacle(*node, &reports)))
            .collect()
    }
}

fn find_obstacle(node: NodeId, reports: &BTreeMap<NodeId, RestartReport>) -> Option<String> {
    let next = match &reports.get(&node)?.next {
        Ok(next) => next,
        Err(error) => return Some(format!("node {node} would not start again: {error}")),
    };
    let mut peers = reports.iter().filter(|(peer, _)| **peer != node);
    let reason = peers.find_map(|(peer, report)| {
        let current = report.current.as_ref()?;
        if let Err(error) = current.verify(node, next) {
            return Some(format!(
                "node {peer} would refuse its certificate ({error})"
            ));
        }
        let error = next.verify(*peer, current).err()?;
        Some(format!(
            "it would refuse the certificate of node {peer} ({error})"
        ))
    })?;
    Some(format!(
        "node {node} would not reconnect after a restart: {reason}"
    ))
}

async fn query(shared: &Shared, node: NodeId) -> Option<RestartReport> {
    if node == shared.me {
        return handle_request(shared, RestartRequest).await.ok();
    }
    peer_call::call_peer(&shared.network, node, &RestartRequest)
        .await
        .ok()
}

/// Handles [`message_kinds::RESTART_REPORT`].
pub(crate) async fn handle_request(
    shared: &Shared,
    _: RestartRequest,
) -> Result<RestartReport, Refused> {
    let lock = shared.restart_check.clone();
    let read = timeout(RestartRequest::TIMEOUT, async move {
        // The thread holds the lock, so a hung disk blocks only one.
        let guard = lock.lock_owned().await;
        blocking::run(move || guard.as_ref().map(|check| check())).await
    });
    let read = read.await.map_err(|error| refused(NOT_READY, error))?;
    let next = read.map_err(|error| refused(STOPPED, error))?;
    let mut report = RestartReport {
        next: next.ok_or_else(|| refused(NOT_READY, "the node is starting"))?,
        current: shared.network.link_certificates(),
    };
    let stores = shared.stores.health(Check::Known).await;
    if stores
        .iter()
        .any(|store| store.is_database && store.space == Space::Full)
    {
        report.next = Err("its disk is full".to_owned());
    }
    Ok(report)
}
