//! Exports the registry, one partition at a time.

use std::collections::VecDeque;
use std::time::Duration;

use roost_model::{ErrorCode, Identity, IdentityRecord, PartitionId, Twin, codec};
use tokio::time::Instant;

use super::HubClient;
use crate::node::export::{ExportPages, open_export};
use crate::wire::error::HubError;
use crate::wire::export::ExportRow;
use crate::wire::twin::decode_twin;

/// How long an export waits for a partition's leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// An identity's record and twin.
#[derive(Debug, Clone, PartialEq)]
pub struct ExportedIdentity {
    pub record: IdentityRecord,
    pub twin: Twin,
}

/// Reads the registry, each partition from one snapshot. After a leader change it continues from a new snapshot.
#[derive(Debug)]
pub struct Exporter {
    hub: HubClient,
    remaining: VecDeque<PartitionId>,
    pages: Option<ExportPages>,
    /// The last identity read from the current partition.
    last: Option<Identity>,
}

impl HubClient {
    /// Starts an export of all devices and modules.
    ///
    /// # Errors
    /// 503001 before the cluster is formed.
    pub fn exporter(&self) -> Result<Exporter, HubError> {
        let remaining: VecDeque<_> = self.partitions().collect();
        if remaining.is_empty() {
            return Err(self.context.missing_hub_error());
        }
        Ok(Exporter {
            hub: self.clone(),
            remaining,
            pages: None,
            last: None,
        })
    }
}

// === impl Exporter ===

impl Exporter {
    /// Returns the next page of identities, or `None` at the end. A device precedes its modules.
    ///
    /// # Errors
    /// 503001 when a partition has no leader for a while, 500001 for damaged rows.
    pub async fn next(&mut self) -> Result<Option<Vec<ExportedIdentity>>, HubError> {
        let mut deadline = None;
        while let Some(partition) = self.remaining.front().copied() {
            self.hub.context.check_not_deleted()?;
            if self.pages.is_none() {
                self.pages = open_export(&self.hub.context, partition, self.last.as_ref()).await;
            }
            let page = match &mut self.pages {
                Some(pages) => pages.next().await,
                None => None,
            };
            let Some(page) = page else {
                self.pages = None;
                let deadline = *deadline.get_or_insert_with(|| Instant::now() + LEADER_TIMEOUT);
                if Instant::now() >= deadline {
                    return Err(no_leader(partition));
                }
                tokio::time::sleep(RETRY_BACKOFF).await;
                continue;
            };
            if page.rows.is_empty() {
                self.remaining.pop_front();
                self.pages = None;
                self.last = None;
                continue;
            }
            let identities: Vec<ExportedIdentity> = page
                .rows
                .into_iter()
                .map(decode_row)
                .collect::<Result<_, _>>()?;
            self.last = identities.last().map(|entry| entry.record.identity.clone());
            return Ok(Some(identities));
        }
        Ok(None)
    }
}

fn decode_row(row: ExportRow) -> Result<ExportedIdentity, HubError> {
    let damaged =
        |error: codec::CodecError| HubError::new(ErrorCode::ServerError, error.to_string());
    let record = IdentityRecord::read(&row.record).map_err(damaged)?;

    Ok(ExportedIdentity {
        record,
        twin: decode_twin(row.twin)?,
    })
}

fn no_leader(partition: PartitionId) -> HubError {
    HubError::new(
        ErrorCode::ServiceUnavailable,
        format!("partition {partition} has no leader"),
    )
}
