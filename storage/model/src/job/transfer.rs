//! Jobs that import the registry from a Blob container, or export it to one.
//!
//! Source: IoT Hub developer guide, "Import and export IoT Hub device identities in bulk".

use bincode::{Decode, Encode};

use super::error::InvalidJob;
use crate::configuration::HubConfiguration;
use crate::file::CONTAINER;
use crate::routing::{Endpoint, Secret};
use crate::time::Timestamp;

/// An import or export job. One runs at a time, the oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TransferJob {
    /// A UUID that the hub has chosen.
    pub id: String,
    /// Incremented on every change, for compare-and-swap.
    pub revision: u64,
    pub spec: TransferSpec,
    pub status: TransferStatus,
    pub created_at: Timestamp,
    pub started_at: Option<Timestamp>,
    pub ended_at: Option<Timestamp>,
    /// The percentage completed, from 0 to 100.
    pub progress: u8,
    pub failure_reason: Option<String>,
    /// The job's saved progress, in an opaque, versioned format. After a failover the job resumes from it.
    pub checkpoint: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TransferSpec {
    pub kind: TransferKind,
    /// A container's URL with its signature.
    pub input_container: Option<Secret>,
    pub input_blob: Option<String>,
    pub output_container: Option<Secret>,
    pub output_blob: Option<String>,
    pub exclude_keys: bool,
    /// Whether the job's creator had ServiceConnect, which is required to transfer twins and configurations.
    pub has_twins: bool,
    pub include_configurations: bool,
    pub configurations_blob: Option<String>,
}

/// The direction of a transfer job. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TransferKind {
    Import,
    Export,
}

/// The status of an import or export job. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TransferStatus {
    Enqueued,
    Running,
    Completed,
    Failed,
    Cancelled,
}

/// The location of an import's or export's files.
#[derive(Debug, Clone)]
pub enum Container {
    /// A folder of the hub's own files: empty, or ending with a slash.
    Own(String),
    /// An external Blob container, represented as a routing endpoint.
    Blob(Box<Endpoint>),
}

impl Container {
    /// Returns the host of a container's URL, which is safe to log.
    pub fn host(url: &str) -> Option<String> {
        url::Url::parse(url.trim())
            .ok()?
            .host_str()
            .map(str::to_owned)
    }

    /// # Errors
    /// Fails if `url` is neither `https://{hub}/files/{folder}` nor a container's URL with a signature. The error omits
    /// the signature.
    pub fn parse(url: &str, configuration: &HubConfiguration) -> Result<Self, InvalidJob> {
        let hub = &configuration.name;
        let invalid = || {
            InvalidJob(format!(
                "expected the URL of a Blob container with its signature, or https://{hub}/{CONTAINER}/FOLDER"
            ))
        };
        let mut url = url::Url::parse(url.trim()).map_err(|_| invalid())?;
        let path = url.path().trim_matches('/').to_owned();
        let (first, folder) = path.split_once('/').unwrap_or((&path, ""));
        let is_own = url.host_str().is_some_and(|host| {
            configuration
                .hosts()
                .any(|own| host.eq_ignore_ascii_case(own.as_str()))
        });
        if is_own && first == CONTAINER {
            let folder = percent_encoding::percent_decode_str(folder).decode_utf8_lossy();
            return Ok(Self::Own(
                folder
                    .split_terminator('/')
                    .flat_map(|name| [name, "/"])
                    .collect(),
            ));
        }
        let signature = url.query().filter(|query| query.contains("sig="));
        let signature = signature.ok_or_else(invalid)?.replace(';', "%3B");
        let (account, name) = path.rsplit_once('/').unwrap_or(("", &path));
        url.set_query(None);
        url.set_path(account);
        if name.is_empty()
            || !["https", "http"].contains(&url.scheme())
            || url.as_str().contains(';')
        {
            return Err(invalid());
        }
        let endpoint = serde_json::from_value(serde_json::json!({
            "name": name,
            "containerName": name,
            "connectionString": format!("BlobEndpoint={url};SharedAccessSignature={signature}"),
        }));
        endpoint.map(Self::Blob).map_err(|_| invalid())
    }
}

impl TransferJob {
    /// Ends the job and discards its signed container URLs.
    pub fn end(&mut self, status: TransferStatus, at: Timestamp) {
        self.status = status;
        self.ended_at = Some(at);
        self.checkpoint = Vec::new();
        self.spec.input_container = None;
        self.spec.output_container = None;
        if status == TransferStatus::Completed {
            self.progress = 100;
        }
    }

    pub fn has_ended(&self) -> bool {
        !matches!(
            self.status,
            TransferStatus::Enqueued | TransferStatus::Running
        )
    }
}
