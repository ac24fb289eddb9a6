//! A device that uploads files, replaces them and reads them back, and a back end that deletes some.

use std::io;

use anyhow::ensure;
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _, stream};
use roost_actors::HubClient;
use roost_files::{BlockId, ListEntry};
use roost_model::file::{FileCondition, FileHeaders, FileName};

use super::{Client, Device, Shared};
use roost_harness::uploads::content;
use roost_service::prelude::*;
use roost_service::{FileBody, OpenUpload};

const NAMES_PER_CLIENT: u64 = 3;

pub(super) async fn run(mut client: Client) {
    let device = client.pick_device();
    let folder = client.next_value();
    let hub = client.services.system.hub();
    while !client.is_stopping() {
        let blob = format!("{folder}/{}", client.random.between(1, NAMES_PER_CLIENT));
        let name = format!("{}/{blob}", device.name);
        let version = client.random.chance(85).then(|| client.next_value());
        let in_blocks = client.random.chance(50);
        let write = async {
            client.shared.uploads.begin(&name, version);
            match version {
                Some(number) => upload(&hub, &device, &blob, content(number), in_blocks).await?,
                None => {
                    hub.delete_file(&FileName::parse(&name)?, FileCondition::None)
                        .await?
                }
            }
            client.shared.uploads.acknowledge(&name, version);
            let violation = check(&hub, &client.shared, &name).await?;
            client.shared.file_violations.lock().extend(violation);
            anyhow::Ok(())
        };
        let outcome = tokio::select! {
            biased;
            () = client.stopped() => return,
            outcome = Box::pin(write) => outcome.map_err(|error| error.to_string()),
        };
        let history = &client.history;
        history.note(format_args!("file {name} = {version:?}: {outcome:?}"));
        client.idle(600).await;
    }
}

async fn upload(
    hub: &HubClient,
    device: &Device,
    blob: &str,
    bytes: Vec<u8>,
    in_blocks: bool,
) -> anyhow::Result<()> {
    let id = &device.identity.device;
    let token = hub.start_upload(id, blob).await?.token;
    let written = write(&hub.upload(&token).await?, &bytes, in_blocks).await;
    // Ignore errors: the file is durable even if reporting the upload's completion fails.
    let _ = hub.finish_upload(id, token.upload, written.is_ok()).await;
    written
}

async fn write(upload: &OpenUpload, bytes: &[u8], in_blocks: bool) -> anyhow::Result<()> {
    let headers = FileHeaders::default();
    let condition = FileCondition::None;
    if !in_blocks {
        upload.put_whole(body(bytes), headers, condition).await?;
        return Ok(());
    }
    let mut list = Vec::new();
    for (index, block) in (0u8..).zip(bytes.chunks(bytes.len().div_ceil(3))) {
        let id = BlockId::new(&[index])?;
        upload.put_block(id.clone(), body(block)).await?;
        list.push(ListEntry::Latest(id));
    }
    upload.put_list(&list, headers, condition).await?;
    Ok(())
}

fn body(bytes: &[u8]) -> FileBody<impl Stream<Item = io::Result<Bytes>> + use<>> {
    FileBody {
        bytes: stream::iter([Ok(Bytes::copy_from_slice(bytes))]),
        length: Some(bytes.len() as u64),
        md5: None,
    }
}

/// Reads a file, and returns a violation if its content is not what was written.
async fn check(hub: &HubClient, shared: &Shared, name: &str) -> anyhow::Result<Option<String>> {
    let Some(file) = hub.file(&FileName::parse(name)?).await? else {
        return Ok(shared.uploads.check(name, None));
    };
    let pieces = hub.read_file(&file, 0..file.content.size).await?;
    let pieces: Vec<Bytes> = pieces.try_collect().await?;
    Ok(shared.uploads.check(name, Some(&pieces.concat())))
}

/// Returns a violation for each file that does not match the acknowledged writes. Fails until every replica has all
/// files.
pub(super) async fn audit(hub: &HubClient, shared: &Shared) -> anyhow::Result<Vec<String>> {
    let incomplete = hub.file_status().await?.incomplete;
    ensure!(incomplete.is_empty(), "replicas lack files: {incomplete:?}");
    let mut violations = shared.file_violations.lock().clone();
    for name in shared.uploads.names() {
        violations.extend(check(hub, shared, &name).await?);
    }
    Ok(violations)
}
