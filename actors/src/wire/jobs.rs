//! Requests about jobs and configurations.

use bincode::{Decode, Encode};
use roost_model::file::FileName;
use roost_model::job::{Job, JobId, JobSpec, JobTargets, LinkToken, TransferJob, Window};
use roost_model::query::Source;
use roost_model::{Identity, Patch, Timestamp};
use roost_partition::{CatalogOperation, DirectShare, DropShare};

/// Changes the job catalog. Sent to the coordinator, which leads partition 0.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ChangeCatalog(pub CatalogOperation);

#[derive(Debug, Clone, Encode, Decode)]
pub enum CatalogResponse {
    Done,
    Job(Box<Job>),
    Transfer(Box<TransferJob>),
}

/// A job's state and specification.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JobView {
    pub job: Job,
    pub spec: JobSpec,
}

#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadJob(pub JobId);

/// Lists the newest jobs numbered below `before`, as many as fit in one response.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListJobs {
    pub before: u64,
    pub limit: u32,
}

#[derive(Debug, Clone, Encode, Decode)]
pub struct ListTransfers;

/// Lists the jobs that are paused, or were aborted since this time.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListHaltedJobs(pub Timestamp);

/// Fails if the quota of ended jobs leaves no room for a new job.
#[derive(Debug, Clone, Encode, Decode)]
pub struct CheckJobQuota;

/// Lists the files to which unfinished jobs hand out links.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListJobFiles;

/// Sends a partition the coordinator's directives (instructions for each job). The partition commits those that are
/// newer than its own, and returns a report per job, or `None` for a job that it does not have.
#[derive(Debug, Clone, Encode, Decode)]
pub struct SyncShares(pub Vec<DirectShare>);

/// Makes a partition check the targets of a rollout whose soaks have ended. Returns whether it has checked all that
/// have succeeded in the wave; the coordinator repeats the request until then.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CheckSoakEnd {
    pub(crate) id: JobId,
    pub(crate) number: u64,
    /// The wave, numbered from 1.
    pub(crate) wave: u32,
    /// The job's revision. Except in the last wave, the check starts again when it changes, as on resuming.
    pub(crate) revision: u64,
}

/// Lists a job's latest failures in a partition.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListLatestFailures(pub(crate) JobId);

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct TargetFailure {
    pub(crate) identity: Identity,
    pub(crate) at: Timestamp,
    pub(crate) description: String,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RemoveShare(pub(crate) DropShare);

/// Counts a page of the targets that a job or configuration would have.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewTargets {
    pub targets: JobTargets,
    pub source: Source,
    pub tags: Option<Patch>,
    pub desired: Option<Patch>,
    pub after: Vec<u8>,
}

/// Like [`PreviewTargets`], and also counts as refused the targets whose time zone tag is invalid.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewWindow(pub PreviewTargets, pub Window);

/// The result of a dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Preview {
    pub devices: u64,
    pub connected: u64,
    /// Targets that do not exist, whose twins would exceed a limit, or whose time zone is unknown.
    pub refused: u64,
    /// Up to twenty of the targets.
    pub sample: Vec<Identity>,
    /// The cumulative number of targets after each wave of a rollout.
    pub waves: Vec<u64>,
}

/// Asks for the file that a download link refers to.
#[derive(Debug, Clone, Encode, Decode)]
pub struct OpenLink(pub LinkToken);

/// Authenticates a target, and asks for a new link that is bound to its credential.
#[derive(Debug, Clone, Encode, Decode)]
pub struct RenewBoundLink {
    pub link: RenewLink,
    pub credential: super::credential::Credential,
}

/// The target and the file of a new link.
#[derive(Debug, Clone, Encode, Decode)]
pub struct RenewLink {
    pub job: JobId,
    pub identity: Identity,
    pub file: FileName,
}

#[derive(Debug, Clone, Encode, Decode)]
pub struct CountConfigurations;

/// Reads the configurations that match an identity, with its twin.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadAppliedConfigurations(pub Identity);

impl Preview {
    const SAMPLE: usize = 20;

    pub fn add(&mut self, other: Preview) {
        self.devices += other.devices;
        self.connected += other.connected;
        self.refused += other.refused;
        self.sample.extend(other.sample);
        self.sample.truncate(Self::SAMPLE);
    }
}
