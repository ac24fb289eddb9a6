//! Reads and checks the primary before anything is changed.

use std::path::Path;

use anyhow::{Context as _, ensure};
use indicatif::HumanBytes;
use roost_admin::standby::{PrimarySite, RegisteredStandby};
use roost_cluster::HubRecord;
use roost_model::document::{PeerSite, SiteRecord};
use roost_model::{HubName, Level, PartitionId};
use roost_partition::PartitionBackup;

use crate::cli::input;
use crate::cli::standby::peer;
use crate::fetch_backup::Chunks;
use crate::follow_backup::hub_record;
use crate::service::{Credential, ServiceClient, Target, read_connection_string};

/// A hub that can have a standby, with the rights of its owner.
pub(super) struct Primary {
    pub(super) client: ServiceClient,
    /// Names the hub itself, because an alias may be local to the primary's site.
    pub(super) credential: Credential,
    pub(super) record: HubRecord,
    /// The uncompressed size of its events.
    pub(super) event_bytes: u64,
    pub(super) level: Level,
    addresses: Vec<String>,
    /// The CAs of its certificate, in PEM.
    ca: Option<String>,
}

impl Primary {
    /// # Errors
    /// The hub is unreachable or is not a primary, or `key` is not its owner's.
    pub(super) async fn connect(
        key: &str,
        addresses: &[String],
        ca: Option<&Path>,
    ) -> anyhow::Result<Self> {
        let mut key = read_connection_string(key).context("--from")?;
        let mut target = Target {
            credential: Credential::Key(key.clone()),
            ca: ca.map(Path::to_owned),
            hosts: addresses.to_vec(),
            is_development: false,
        };
        ensure!(
            target.policy()? != SiteRecord::POLICY,
            "--from has the policy {}, whose keys this command replaces: use that of the hub's owner",
            SiteRecord::POLICY
        );
        let listed = PeerSite {
            addresses: addresses.to_vec(),
            ..PeerSite::default()
        };
        listed.check().map_err(anyhow::Error::msg)?;
        let ca = ca.map(peer::read_ca).transpose()?;
        let mut client = ServiceClient::by_hub_name(&target).await?.at_primary(None);
        let record = hub_record(&client).await?;
        let name = &record.definition.settings.configuration.name;
        if key.host != *name {
            // The standby's nodes will verify the certificate for this name, and not for an alias.
            key.host = name.clone();
            target.credential = Credential::Key(key);
            client = ServiceClient::by_hub_name(&target).await?.at_primary(None);
            client.whoami().await?;
        }
        let mut primary = Self {
            client,
            credential: target.credential,
            record,
            addresses: listed.addresses,
            ca,
            event_bytes: 0,
            level: Level::FLOOR,
        };
        for id in (0..primary.record.definition.partitions).map(PartitionId) {
            let measured = Box::pin(primary.measure(id)).await;
            measured.with_context(|| format!("cannot read partition {id}"))?;
        }
        Ok(primary)
    }

    pub(super) fn name(&self) -> &HubName {
        &self.record.definition.settings.configuration.name
    }

    /// Returns what the standby needs to follow this primary.
    pub(super) fn site(&self, registered: &RegisteredStandby) -> PrimarySite {
        PrimarySite {
            cluster: registered.cluster.clone(),
            pair: registered.pair.clone(),
            epoch: registered.epoch,
            addresses: self.addresses.clone(),
            ca_certificate: self.ca.clone(),
        }
    }

    /// Returns the CAs with which the primary verifies the standby, given those of the standby's nodes. `None` stands
    /// for the system's.
    pub(super) fn ca_of_standby(&self, of_nodes: Option<String>) -> Option<String> {
        if self.record.certificate.is_none() {
            return of_nodes;
        }
        // Both sites present the hub's own certificate, and their nodes' if that is deleted.
        let of_hub = self.ca.as_deref()?;
        let of_nodes = of_nodes.filter(|ca| ca != of_hub).unwrap_or_default();
        Some(format!("{of_hub}{of_nodes}"))
    }

    /// Warns if the events alone exceed `free_bytes`. That is no refusal, because they are compressed on the disk.
    pub(super) fn warn_if_larger_than(&self, free_bytes: u64) {
        if self.event_bytes > free_bytes {
            input::warn(&format!(
                "the node with the most room has {} free, and the copy may need {}",
                HumanBytes(free_bytes),
                HumanBytes(self.event_bytes)
            ));
        }
    }

    /// Reads only the first chunk of a partition's rows, which holds its counters.
    async fn measure(&mut self, id: PartitionId) -> anyhow::Result<()> {
        let number = id.to_string();
        let path = ["admin", "backup", "partitions", &number, "rows"];
        let mut chunks = Chunks::open(self.client.download(&path, &[])).await?;
        let mut partition = PartitionBackup::new(id);
        if let Some(chunk) = chunks.next().await? {
            partition.read_rows(chunk)?;
        }
        self.event_bytes += partition.event_bytes();
        self.level = chunks.level;
        Ok(())
    }
}
