//! Code shared by the Blob protocol and `/admin/files`: bodies of any length, conditions, properties and ranges.

mod body;
mod conditions;
mod download;
mod link;
mod properties;
mod range;

pub(crate) use body::StreamingBody;
pub(crate) use conditions::write_condition;
pub(crate) use download::{add_version_headers, download};
pub(crate) use link::{download_link, link_token};
pub(crate) use properties::{content_md5, properties};

use roost_model::file::{FileName, FileRefusal, StoredFile};
use roost_service::prelude::*;

use crate::call::Call;
use crate::error::FileFailure;

/// Returns the parameter `{path}` as a file's name.
pub(crate) fn name(call: &Call) -> Result<FileName, FileFailure> {
    Ok(FileName::parse(call.params.get("path"))?)
}

/// Returns the file that the path names.
pub(crate) async fn find(call: &Call) -> Result<StoredFile, FileFailure> {
    let file = call.hub().file(&name(call)?).await?;
    Ok(file.ok_or(FileRefusal::NotFound)?)
}

/// Deletes the file that the path names, if the request's conditional headers allow it.
pub(crate) async fn delete(call: &Call) -> Result<(), FileFailure> {
    let file = find(call).await?;
    let condition = write_condition(call.headers(), Some(&file))?;
    Ok(call.hub().delete_file(&file.name, condition).await?)
}
