//! Reads and writes the files of import and export jobs, in a Blob container or in the hub's own file store.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use easy_ext::ext;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use roost_actors::{HubClient, HubError};
use roost_model::Action;
use roost_model::file::{FileCondition, FileHeaders, FileName};
use roost_model::job::{Container, TransferJob, TransferKind, TransferOrigin};
use roost_model::routing::{EndpointType, Failure, Secret};

use crate::files::upload::UploadsExt as _;
use crate::files::{FileBody, FilesExt as _};

/// How long the creation of a job waits for a Blob container to report a file's version.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A file that is being read. Its stream fails if the file changes meanwhile.
pub struct ContainerFile {
    pub size: u64,
    /// An opaque tag that changes whenever the content does.
    pub version: String,
    pub bytes: BoxStream<'static, io::Result<Bytes>>,
}

/// The input and output files of import and export jobs.
#[ext(JobContainersExt)]
pub impl HubClient {
    /// Reads an input file of a job, with the permissions of the job's creator.
    ///
    /// # Errors
    /// The store's error, with the container's signature removed. Also fails if the creator's credential is revoked, or
    /// the file has changed since the job was created.
    async fn read_job_input(&self, job: &TransferJob, name: &str) -> io::Result<ContainerFile> {
        let url = job.spec.input_container.as_ref().ok_or_else(no_container)?;
        let origin = job.origin().map_err(io::Error::other)?;
        let is_confined = requires_confinement(self, origin.as_ref()).map_err(io::Error::other)?;
        let file = open_input(self, url, name, is_confined).await?;
        match origin.as_ref().and_then(|origin| origin.inputs.get(name)) {
            Some(version) if version.as_ref() != Some(&file.version) => Err(io::Error::other(
                "the file has changed since the job was created",
            )),
            _ => Ok(file),
        }
    }

    /// Writes an output file of a job, with the permissions of the job's creator.
    ///
    /// # Errors
    /// The store's error, with the container's signature removed. Also fails if `bytes` yields an error, or the
    /// creator's credential is revoked.
    async fn write_job_output(
        &self,
        job: &TransferJob,
        name: &str,
        bytes: BoxStream<'static, io::Result<Bytes>>,
    ) -> io::Result<()> {
        let url = job
            .spec
            .output_container
            .as_ref()
            .ok_or_else(no_container)?;
        let origin = job.origin().map_err(io::Error::other)?;
        let is_confined = requires_confinement(self, origin.as_ref()).map_err(io::Error::other)?;
        let hub = self.clone();
        // Check the credential after reading each chunk, so that no chunk contains a change made after a revocation.
        let bytes = bytes.map(move |chunk| -> io::Result<Bytes> {
            if let Some(origin) = &origin {
                hub.revalidate_credential(&origin.credential, origin.actions)
                    .map_err(io::Error::other)?;
            }
            chunk
        });
        let headers = match job.spec.kind {
            TransferKind::Export if self.export_forbids_enrollment_keys(job) => {
                FileHeaders::of_export(!job.spec.exclude_keys).without_enrollment_keys()
            }
            TransferKind::Export => FileHeaders::of_export(!job.spec.exclude_keys),
            TransferKind::Import => FileHeaders::default(),
        };
        store_output(self, url, name, bytes.boxed(), headers, is_confined).await
    }

    /// Returns whether an export may not contain the keys that could obtain a certificate.
    fn export_forbids_enrollment_keys(&self, job: &TransferJob) -> bool {
        let needed = Action::WriteEnrollments.into();
        self.is_least_privilege()
            && job.origin().unwrap_or_default().is_some_and(|origin| {
                self.revalidate_credential(&origin.credential, needed)
                    .is_err()
            })
    }

    /// Records the current version of an input file, unless it is in a Blob container that does not report it in time.
    ///
    /// # Errors
    /// Fails if the hub's files cannot be read, or the credential is revoked.
    async fn pin_job_input(
        &self,
        origin: &mut TransferOrigin,
        url: &Secret,
        name: &str,
    ) -> Result<(), HubError> {
        let version = if let Ok(Container::Own(folder)) = container(self, url) {
            match FileName::parse(&(folder + name)) {
                Ok(name) => self.file(&name).await?.map(|file| file.etag.to_string()),
                Err(_) => None,
            }
        } else {
            let opening = Box::pin(open_input(
                self,
                url,
                name,
                requires_confinement(self, Some(&*origin))?,
            ));
            match tokio::time::timeout(DESCRIBE_TIMEOUT, opening).await {
                Ok(Ok(file)) => Some(file.version),
                _ => return Ok(()),
            }
        };
        origin.inputs.insert(name.to_owned(), version);
        Ok(())
    }
}

/// Returns whether a job must not connect to the nodes' own addresses, even in the first hub.
fn requires_confinement(
    hub: &HubClient,
    origin: Option<&TransferOrigin>,
) -> Result<bool, HubError> {
    let Some(origin) = origin else {
        return Ok(false);
    };
    let permissions = hub.revalidate_credential(&origin.credential, origin.actions)?;
    let is_owner = origin.covers_hub && permissions.allows(Action::ManageHub);
    Ok(!is_owner && hub.enforces_least_privilege(permissions, Action::ExportDevices))
}

async fn open_input(
    hub: &HubClient,
    url: &Secret,
    name: &str,
    is_confined: bool,
) -> io::Result<ContainerFile> {
    let endpoint = match container(hub, url)? {
        Container::Blob(endpoint) => endpoint,
        Container::Own(folder) => {
            let name = FileName::parse(&(folder + name)).map_err(io::Error::other)?;
            let file = hub.file(&name).await.map_err(io::Error::other)?;
            let file =
                file.ok_or_else(|| io::Error::other(format!("the hub has no file {name}")))?;
            let bytes = hub.read_file(&file, 0..file.content.size).await;
            return Ok(ContainerFile {
                size: file.content.size,
                version: file.etag.to_string(),
                bytes: bytes.map_err(io::Error::other)?,
            });
        }
    };
    let store =
        hub.context
            .open_object_store(EndpointType::StorageContainers, &endpoint, is_confined);
    let store = store.await.map_err(reason)?;
    let (size, version) = store.describe(name).await.map_err(reason)?;
    let source = (store, name.to_owned(), version.clone());
    let chunks = futures::stream::try_unfold(0, move |offset| {
        let (store, name, version) = source.clone();
        async move {
            if offset == size {
                return Ok(None);
            }
            let chunk = store.read(&name, offset..size).await.map_err(reason)?;
            if store.describe(&name).await.map_err(reason)?.1 != version {
                return Err(io::Error::other("the file changed while it was being read"));
            }
            let next = offset + chunk.len() as u64;
            Ok(Some((chunk, next)))
        }
    });
    Ok(ContainerFile {
        size,
        version,
        bytes: chunks.into_stream().boxed(),
    })
}

async fn store_output(
    hub: &HubClient,
    url: &Secret,
    name: &str,
    bytes: BoxStream<'static, io::Result<Bytes>>,
    headers: FileHeaders,
    is_confined: bool,
) -> io::Result<()> {
    match container(hub, url)? {
        Container::Own(folder) => {
            let name = FileName::parse(&(folder + name)).map_err(io::Error::other)?;
            let body = FileBody {
                bytes: bytes.fuse(),
                length: None,
                md5: None,
            };
            let put = hub.put_file(name, body, headers, FileCondition::None);
            put.await.map(drop).map_err(io::Error::other)
        }
        Container::Blob(endpoint) => {
            let store = hub.context.open_object_store(
                EndpointType::StorageContainers,
                &endpoint,
                is_confined,
            );
            let store = store.await.map_err(reason)?;
            store.replace(name, bytes).await.map_err(reason)
        }
    }
}

fn container(hub: &HubClient, url: &Secret) -> io::Result<Container> {
    let (configuration, _) = hub.configuration().map_err(io::Error::other)?;
    Container::parse(url.expose(), &configuration).map_err(io::Error::other)
}

impl std::fmt::Debug for ContainerFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ContainerFile({}, {} bytes)", self.version, self.size)
    }
}

fn no_container() -> io::Error {
    io::Error::other("the job has no container")
}

fn reason(failure: Failure) -> io::Error {
    io::Error::other(failure.reason)
}
