//! The calls between the two sites of a hub. They travel over HTTPS, not over the links between nodes.
//!
//! A response is a stream of chunks. The first is a [`SiteResponse`]; a record or a file follows it. Variants and
//! fields are encoded by position: append only.

pub mod file;

use bincode::{Decode, Encode};
use roost_cluster::LogField;
use roost_files::BlockVersion;
use roost_model::codec::Extension;
use roost_model::document::SiteRole;
use roost_model::file::{BlockRecord, FileContent, UploadId};
use roost_model::{Level, PartitionId, Timestamp};
use roost_partition::LogPage;

pub const VERSION: u8 = 1;

/// Asks a node of the same site whether it knows that the site is still the primary.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct IsPrimaryConfirmed;

/// What a site says about itself in every call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SiteSummary {
    pub cluster: u128,
    pub pair: u128,
    pub epoch: u64,
    pub role: SiteRole,
    pub level: Level,
    pub now: Timestamp,
}

#[derive(Debug, Encode, Decode)]
pub struct SiteRequest {
    pub from: SiteSummary,
    /// The id of the cluster that is meant. Both sites have one name, so the name does not identify it.
    pub to: u128,
    pub operation: SiteOperation,
}

#[derive(Debug, Clone, Encode, Decode)]
pub enum SiteOperation {
    /// Asks for the site's summary.
    Exchange,
    /// Asks for the site's role and replicated time, and whether it would hand over: a [`SiteReport`].
    ReadReport,
    /// Asks the primary to become the standby. This commits a planned failover.
    HandOver,
    /// Without `from`, reads from the entry after the partition's promotion.
    ReadLog {
        partition: PartitionId,
        extension: Extension<LogField>,
        from: Option<u64>,
    },
    /// Advances the standby's slot.
    Advance {
        positions: Vec<u64>,
        replicated_at: Option<Timestamp>,
    },
    ReadRecord,
    ReadFile {
        partition: PartitionId,
        content: FileContent,
    },
    /// Asks for an upload's newest block for the id of each record, or for all ids.
    ListBlocks {
        partition: PartitionId,
        upload: UploadId,
        records: Option<Vec<BlockRecord>>,
    },
    ReadBlock {
        partition: PartitionId,
        upload: UploadId,
        block: BlockVersion,
    },
    /// Has the site wait for replay and test the caller's addresses, for [`SiteFindings`].
    RunChecks,
}

#[derive(Debug, Encode, Decode)]
pub enum SiteResponse {
    /// Nothing was changed, and repeating the call at another node would not help.
    Refused(String),
    Summary(SiteSummary),
    Report(SiteReport),
    Done,
    /// The page's first entry has the index `from`.
    Page {
        from: u64,
        page: LogPage,
    },
    /// The pieces of the hub's record follow.
    Record {
        revision: u64,
    },
    /// The file's export or the block's bytes follow, as written by [`file::encode`].
    File,
    Blocks(Vec<BlockVersion>),
    Findings(SiteFindings),
}

/// The results of the checks that only this site can run, for the other site's status.
#[derive(Debug, Default, Encode, Decode)]
pub struct SiteFindings {
    pub obstacles: Vec<String>,
    pub warnings: Vec<String>,
    /// The refusals of new connections by the caller's addresses.
    pub refusals: Vec<String>,
    pub lag_milliseconds: Option<u64>,
}

/// What a site has checked for the other site's status.
#[derive(Debug, Encode, Decode)]
pub struct SiteReport {
    pub summary: SiteSummary,
    /// Why this site would not hand over, if it is the primary.
    pub obstacle: Option<String>,
    /// This site's replicated time, if it follows.
    pub replicated_at: Option<Timestamp>,
    /// Why this site cannot call the caller.
    pub callback_error: Option<String>,
}
