//! Checks that an endpoint's store would take a file, without publishing one.

use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use roost_actors::sink::{Report, SinkError, Step};

use super::object::{failure, has_code};
use super::store::OpenStore;
use crate::failure::transient;

/// The name of the file that a check begins or looks for.
pub(super) const FILE_NAME: &str = "roost-endpoint-test";

/// Begins and aborts a multipart upload to S3 or Google, which needs the same right as a file.
pub(super) async fn bucket(
    store: &OpenStore,
    path: &str,
    report: &mut Report,
) -> Result<(), SinkError> {
    let path = Path::parse(path).map_err(transient)?;
    let mut upload = store.objects.put_multipart(&path).await.map_err(failure)?;
    report.pass(Step::Login, "the store accepts the credentials");
    report.pass(Step::Target, format!("the bucket {} exists", store.bucket));
    report.pass(Step::Right, "the credentials may begin an upload");
    if let Err(error) = upload.abort().await {
        let detail = format!(
            "the empty upload {path} cannot be aborted: {}",
            failure(error)
        );
        report.warn(Step::Right, detail, &[]);
        report.advise("allow aborting, or let a lifecycle rule remove incomplete uploads");
    }
    Ok(())
}

/// Asks Azure for a blob that does not exist. Azure has no write that can be taken back, but its error codes tell a
/// missing blob from a missing container and a wrong key.
pub(super) async fn container(
    store: &OpenStore,
    path: &str,
    report: &mut Report,
) -> Result<(), SinkError> {
    let path = Path::parse(path).map_err(transient)?;
    let refusal = store.objects.get(&path).await.err();
    match refusal.filter(|error| !has_code(error, "BlobNotFound")) {
        None => {
            report.pass(Step::Login, "the store accepts the credentials");
            let detail = format!("the container {} exists", store.bucket);
            report.pass(Step::Target, detail);
        }
        Some(error) if has_code(&error, "AuthorizationPermissionMismatch") => {
            report.pass(Step::Login, "the store accepts the signature");
            report.skip(Step::Target, "the signature does not allow reading");
        }
        Some(error) => return Err(failure(error)),
    }
    report.skip(Step::Right, "Azure checks write access only on a write");
    Ok(())
}
