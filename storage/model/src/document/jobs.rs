//! The section `jobs` of a hub's settings.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;

/// Limits on a hub's jobs, configurations and job file downloads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct JobSettings {
    /// Maximum queued or running jobs. Import and export jobs are counted separately against the same limit.
    pub max_active_jobs: u32,
    pub max_configurations: u32,
    /// How long a job and its records are kept after its end.
    pub job_history_seconds: u32,
    /// Maximum concurrent link downloads per node.
    pub max_downloads: u32,
    /// Combined download rate per node; 0 is unlimited.
    pub max_download_bytes_per_second: u64,
    /// The host in links, which must be an alias of the hub. If empty, the hub's name is used.
    pub link_host: String,
}

impl Default for JobSettings {
    fn default() -> Self {
        Self {
            max_active_jobs: 100,
            max_configurations: 100,
            job_history_seconds: 30 * 24 * 3600,
            max_downloads: 1000,
            max_download_bytes_per_second: 0,
            link_host: String::new(),
        }
    }
}

impl Document for JobSettings {
    const KIND: DocumentKind = DocumentKind::JobSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for JobSettings {
    const NAME: &'static str = "jobs";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let (setting, problem) = if self.max_active_jobs > 1000 {
            ("max_active_jobs", "must be 0 to 1000")
        } else if self.max_configurations > 1000 {
            ("max_configurations", "must be 0 to 1000")
        } else if self.job_history_seconds == 0 {
            ("job_history_seconds", "must be at least 1")
        } else if (1..4096).contains(&self.max_download_bytes_per_second) {
            (
                "max_download_bytes_per_second",
                "must be 0 or at least 4096",
            )
        } else if !self.link_host.is_empty() && crate::HubName::parse(&self.link_host).is_err() {
            ("link_host", "must be a host name or an address")
        } else {
            return Ok(());
        };
        Err(InvalidConfiguration::Setting {
            key: format!("jobs.{setting}"),
            problem: problem.to_owned(),
        })
    }
}
