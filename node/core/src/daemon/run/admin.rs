//! Implements the admin routes with the cluster layer.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use roost_actors::FileStorage;
use roost_admin::monitor::{Problem, ProblemKind};
use roost_admin::restart::RestartStatus;
use roost_admin::standby::StandbyCopy;
use roost_admin::{ClientPorts, ClusterLevel, MissingLinks, ReplicaChecksums, Verification};
use roost_cluster::{
    BackupPart, Cluster, Hub, JoinError, MetaRejection, RemovalError, UpgradeError,
};
use roost_http::{Admin, AdminError, ClusterReport, RestoreOptions, RestoredHub, StandbyOptions};
use roost_model::document::{DocumentKind, Issuance};
use roost_model::x509::certificates_from;
use roost_model::{NodeId, PartitionId};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task;

use super::certificates::Certificates;
use super::restore::restore;
use super::standby::create_standby;
use crate::daemon::config::NodeConfig;

/// The implementation of `/admin/cluster`.
#[derive(Clone)]
pub(super) struct NodeAdmin {
    cluster: Cluster,
    /// The hub whose partitions are listed, compared and backed up.
    hub: Hub,
    certificates: Certificates,
    files: FileStorage,
    ports: ClientPorts,
    /// The certificates of the cluster's CAs, in DER.
    cas: Arc<[Vec<u8>]>,
    /// The HTTP threads have runtimes of their own; the cluster's work runs here.
    runtime: Handle,
}

impl NodeAdmin {
    /// Must be called on the cluster's runtime.
    pub(super) fn new(cluster: Cluster, certificates: Certificates, config: &NodeConfig) -> Self {
        let port = |addresses: &[SocketAddr]| addresses.first().map(SocketAddr::port);
        let ports = ClientPorts {
            mqtt: port(&config.mqtt.listen),
            amqp: port(&config.amqp.listen),
            https: port(&config.https.listen),
            kafka: config.kafka.client_port(),
        };
        // The cluster has already read this file, and does not start if it is invalid.
        let ca_file = std::fs::read(&config.cluster.certificates.ca).unwrap_or_default();
        Self {
            hub: cluster.first_hub(),
            cluster,
            certificates,
            files: config.file_storage(),
            ports,
            cas: certificates_from(&ca_file).unwrap_or_default().into(),
            runtime: Handle::current(),
        }
    }

    /// Runs `work` on the cluster's runtime.
    async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, AdminError> {
        self.runtime.spawn(work).await.map_err(shutdown_error)
    }

    async fn verify_partition(&self, partition: PartitionId) -> Result<Verification, AdminError> {
        let hub = self.hub.clone();
        let (compared, mut problems) = self
            .run(async move {
                tokio::join!(
                    hub.verify_replicas(partition),
                    hub.cluster().verify_stores(hub.id(), partition)
                )
            })
            .await?;
        let (compared, errors) =
            compared.map_err(|error| AdminError::Unavailable(error.to_string()))?;
        problems.extend(errors);
        let checksums = ReplicaChecksums {
            partition: compared.partition,
            applied_index: compared.applied_index,
            replicas: compared.replicas,
        };
        Ok(Verification::new(checksums, problems))
    }

    async fn report(&self) -> Result<ClusterReport, AdminError> {
        let hub = self.hub.clone();
        let certificates = self.certificates.clone();
        let surveys = async move {
            tokio::join!(
                hub.survey_findings(),
                hub.cluster().survey_disks(),
                hub.cluster().survey_restarts(),
                certificates.survey()
            )
        };
        let ((mut status, mut findings), (storage, disk_findings), restarts, expiring) =
            self.run(surveys).await?;
        findings.extend(disk_findings);
        let obstacles = restarts.values().flatten();
        findings.extend(obstacles.map(|text| Problem::warning(ProblemKind::Node, text.clone())));
        let restarts = restarts.into_iter().map(|(node, obstacle)| RestartStatus {
            node: node.get(),
            obstacle,
        });
        for expiry in expiring {
            findings.push(if expiry.has_node_or_server_certificate_expired() {
                Problem::error(ProblemKind::Cluster, expiry.to_string())
            } else {
                Problem::warning(ProblemKind::Cluster, expiry.to_string())
            });
        }
        let cluster = self.hub.cluster();
        // A node that is out of service collects no reports, not even its own.
        let me = status.answered_by;
        if let Some(node) = status.nodes.iter_mut().find(|node| node.id == me) {
            node.release
                .get_or_insert_with(|| env!("CARGO_PKG_VERSION").to_owned());
        }
        // These are not findings, because the problems of each hub already include its own CAs.
        status.notes.extend(expiring_authority_notes(cluster));
        let links = MissingLinks {
            withdrawn: cluster.has_withdrawn(),
            other_cluster_nodes: cluster
                .foreign_nodes()
                .into_iter()
                .map(NodeId::get)
                .collect(),
        };
        Ok(ClusterReport {
            status: status.with_findings(&findings),
            links,
            storage,
            findings,
            restarts: restarts.collect(),
            removed_nodes: Vec::from_iter(cluster.meta_state().retired.iter().map(|id| id.get())),
        })
    }
}

/// Describes each issuing CA, of any hub, that has less than two lifetimes left.
fn expiring_authority_notes(cluster: &Cluster) -> Vec<String> {
    let meta = cluster.meta_state();
    let now = cluster.clock().now();
    let mut notes = Vec::new();
    for (id, documents) in &meta.documents {
        for (name, stored) in documents.of_kind(DocumentKind::Issuance) {
            if let Ok(issuance) = stored.read::<Issuance>()
                && issuance.is_expiring(now)
                && let Some(expiry) = issuance.expiry()
                && let Some(hub) = meta.hubs.get(id)
            {
                notes.push(format!(
                    "the issuing CA {name} of {} is valid only until {expiry}: run {}",
                    hub.settings.configuration.name,
                    issuance.expiry_remedy(name)
                ));
            }
        }
    }
    notes
}

impl Admin for NodeAdmin {
    fn for_hub(&self, hub: Hub) -> Arc<dyn Admin> {
        Arc::new(Self {
            hub,
            ..self.clone()
        })
    }

    fn client_ports(&self) -> ClientPorts {
        self.ports
    }

    fn cluster_cas(&self) -> &[Vec<u8>] {
        &self.cas
    }

    fn status(&self) -> BoxFuture<'_, Result<ClusterReport, AdminError>> {
        self.report().boxed()
    }

    fn compare(&self, partition: PartitionId) -> BoxFuture<'_, Result<Verification, AdminError>> {
        self.verify_partition(partition).boxed()
    }

    fn backup(&self, part: BackupPart) -> BoxFuture<'_, Result<mpsc::Receiver<Bytes>, AdminError>> {
        async move {
            let hub = self.hub.clone();
            let pieces = self.run(async move { hub.backup(part).await }).await?;
            pieces.map_err(|error| AdminError::Unavailable(error.to_string()))
        }
        .boxed()
    }

    fn restore(
        &self,
        backup: mpsc::Receiver<Bytes>,
        options: RestoreOptions,
    ) -> BoxFuture<'_, Result<RestoredHub, AdminError>> {
        async move {
            let cluster = self.cluster.clone();
            let files = self.files.clone();
            self.run(restore(cluster, files, backup, options)).await?
        }
        .boxed()
    }

    fn create_standby(
        &self,
        body: mpsc::Receiver<Bytes>,
        options: StandbyOptions,
    ) -> BoxFuture<'_, Result<StandbyCopy, AdminError>> {
        async move {
            let cluster = self.cluster.clone();
            let files = self.files.clone();
            self.run(create_standby(cluster, files, body, options))
                .await?
        }
        .boxed()
    }

    fn join(
        &self,
        node: NodeId,
        address: String,
    ) -> BoxFuture<'_, Result<ClusterReport, AdminError>> {
        async move {
            tracing::info!(%node, address, "adding a node at an operator's request");
            let cluster = self.cluster.clone();
            let joined = self
                .run(async move { cluster.join_node(node, address).await })
                .await?;
            joined.map_err(|error| {
                tracing::warn!(%node, %error, "the node was not admitted");
                match error {
                    JoinError::Rejected(rejection) => rejection_error(&rejection),
                    JoinError::Unavailable(_) => AdminError::Unavailable(error.to_string()),
                    JoinError::Absent { .. } => AdminError::Conflict(error.to_string()),
                }
            })?;
            self.report().await
        }
        .boxed()
    }

    fn remove(&self, node: NodeId) -> BoxFuture<'_, Result<(), AdminError>> {
        async move {
            tracing::info!(%node, "removing a node at an operator's request");
            let cluster = self.cluster.clone();
            let removed = self
                .run(async move { cluster.remove_node(node).await })
                .await?;
            removed.map_err(|error| {
                tracing::warn!(%node, %error, "the node was not removed");
                match error {
                    RemovalError::Rejected(rejection) => rejection_error(&rejection),
                    RemovalError::Unavailable(_) => AdminError::Unavailable(error.to_string()),
                    // `NeedsIt`: a group would have no majority without the node.
                    RemovalError::NeedsIt { .. }
                    | RemovalError::NoLeader(_)
                    | RemovalError::FilesIncomplete(_)
                    | RemovalError::NoQuorum { .. } => AdminError::Conflict(error.to_string()),
                }
            })
        }
        .boxed()
    }

    fn upgrade(&self) -> BoxFuture<'_, Result<ClusterLevel, AdminError>> {
        async move {
            let cluster = self.cluster.clone();
            let finished = self
                .run(async move { cluster.finish_upgrade().await })
                .await?;
            let level = finished.map_err(|error| match &error {
                UpgradeError::Rejected(rejection) => rejection_error(rejection),
                UpgradeError::Unavailable(_) => AdminError::Unavailable(error.to_string()),
                // Some nodes run an older release (`Older`) or are unreachable (`Away`).
                UpgradeError::Older(_) | UpgradeError::Away(_) => {
                    AdminError::Conflict(error.to_string())
                }
            })?;
            Ok(ClusterLevel { level: level.0 })
        }
        .boxed()
    }
}

fn shutdown_error(_: task::JoinError) -> AdminError {
    AdminError::Unavailable("the node is stopping".to_owned())
}

fn rejection_error(rejection: &MetaRejection) -> AdminError {
    let text = rejection.to_string();
    match rejection {
        MetaRejection::UnknownNode(_) => AdminError::UnknownNode(text),
        MetaRejection::NotFormed => AdminError::Unavailable(text),
        _ => AdminError::Conflict(text),
    }
}
