//! Lists the files of a backup, and restores some of them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _, Seek as _};

use anyhow::{Context as _, bail, ensure};
use indicatif::HumanBytes;
use reqwest::Body;
use roost::backup::{Backup, Extract, Found, InputArgs};
use roost::clock;
use roost::output::{Paint, one_line, out, outln};
use roost_cluster::HubRecord;
use roost_model::PartitionId;
use roost_model::file::{FileContent, FileName, FilePiece, StoredFile};

use super::plan::Policy;
use crate::service::ServiceClient;

const CHUNK_BYTES: u64 = 256 << 10;

/// The files of a backup, and the contents of those that were requested.
#[derive(Default)]
pub(super) struct SavedFiles {
    rows: BTreeMap<FileName, (PartitionId, StoredFile)>,
    contents: BTreeMap<FileContent, Extracted>,
    extracting: Option<(FileContent, Extract)>,
}

struct Extracted {
    file: File,
    sha256: [u8; 32],
}

pub(super) fn list(input: &InputArgs) -> anyhow::Result<()> {
    let mut saved = SavedFiles::default();
    let backup = saved.read(input, None)?;
    let omitted = BTreeSet::from_iter(
        backup
            .partitions
            .iter()
            .flat_map(|partition| partition.files().missing_names()),
    );
    let mut table = crate::style::table(["NAME", "SIZE", "MODIFIED", "CONTENT"]);
    for (name, (_, file)) in &saved.rows {
        let location = match file.object {
            Some(_) => "in an object store",
            None if omitted.contains(name) => "left out",
            None => "in the backup",
        };
        table.row([
            name.to_string(),
            HumanBytes(file.content.size).to_string(),
            clock::to_the_second(file.modified_at),
            location.to_owned(),
        ]);
    }
    out!("{table}");
    Ok(())
}

/// Reads the named files, and the record of their hub.
pub(super) fn read(
    input: &InputArgs,
    names: &[FileName],
) -> anyhow::Result<(SavedFiles, HubRecord)> {
    let mut saved = SavedFiles::default();
    let backup = saved.read(input, Some(names))?;
    Ok((saved, backup.hub))
}

/// Restores files, after checking that all of them can be restored.
pub(super) async fn restore(
    client: &ServiceClient,
    saved: &SavedFiles,
    names: &[FileName],
    policy: Policy,
) -> anyhow::Result<()> {
    let mut uploads = Vec::new();
    for name in BTreeSet::from_iter(names) {
        let (stored, file) = saved.open(name)?;
        let expected = roost_admin::File::new(stored.clone(), client.host());
        let page = client.list_files(name.as_str(), None).await?;
        let current = page.value.first().filter(|item| item.name == expected.name);
        if let Some(current) = current {
            let is_untouched =
                current.etag == expected.etag && current.last_modified == expected.last_modified;
            if is_untouched || current.sha256 == expected.sha256 {
                outln!("{name} is unchanged");
                continue;
            }
            ensure!(
                policy.force,
                "the hub has another version of {name}: give --force to replace it; nothing was restored"
            );
        }
        uploads.push((stored, file, current.map(|item| item.etag.clone())));
    }
    for (stored, file, etag) in uploads {
        let name = &stored.name;
        let size = HumanBytes(stored.content.size);
        if let Some(device) = &stored.device {
            let warning = Paint::stdout().bad("warning");
            outln!(
                "{warning}: {name} becomes a file of the back end, which {device} cannot overwrite"
            );
        }
        if policy.is_dry_run {
            let verb = if etag.is_some() { "replace" } else { "create" };
            outln!("would {verb} {name} ({size})");
        } else {
            let restored = client
                .restore_file(&stored, body(file)?, etag.as_deref())
                .await;
            restored.with_context(|| format!("cannot restore {name}"))?;
            outln!("{} {name} ({size})", Paint::stdout().good("restored"));
        }
    }
    Ok(())
}

fn body(mut file: File) -> io::Result<Body> {
    file.rewind()?;
    let chunks = std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        let read = (&mut file).take(CHUNK_BYTES).read_to_end(&mut chunk);
        read.map(|length| (length > 0).then_some(chunk)).transpose()
    });
    Ok(Body::wrap_stream(futures::stream::iter(chunks)))
}

impl SavedFiles {
    /// Reads the named files with their contents. If `names` is `None`, reads only the metadata of all files.
    fn read(&mut self, input: &InputArgs, names: Option<&[FileName]>) -> anyhow::Result<Backup> {
        input.read(|item| {
            match item {
                Found::Discard(id) => self.rows.retain(|_, (partition, _)| *partition != id),
                Found::Rows(id, rows) => {
                    for row in rows {
                        if let Some(file) = row.file()?
                            && names.is_none_or(|names| names.contains(&file.name))
                        {
                            self.rows.insert(file.name.clone(), (id, file));
                        }
                    }
                }
                Found::File(_, piece) if names.is_some() => {
                    self.extract(piece)
                        .context("cannot extract a file to the temporary folder")?;
                }
                Found::Hub(_) | Found::File(..) => {}
            }
            Ok(())
        })
    }

    fn extract(&mut self, piece: FilePiece) -> io::Result<()> {
        match (piece, self.extracting.take()) {
            (FilePiece::Begin(content), _)
                if self.rows.values().any(|(_, file)| file.content == content) =>
            {
                self.extracting = Some((content, Extract::new(content, tempfile::tempfile()?)));
            }
            (FilePiece::Bytes(bytes), Some((content, mut extract))) => {
                extract.write(&bytes)?;
                self.extracting = Some((content, extract));
            }
            (FilePiece::End, Some((content, extract))) => {
                let (file, sha256) = extract.finish()?;
                self.contents.insert(content, Extracted { file, sha256 });
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns a file's metadata, including its SHA-256, and its content.
    fn open(&self, name: &FileName) -> anyhow::Result<(StoredFile, File)> {
        let Some((_, stored)) = self.rows.get(name) else {
            bail!("the backup has no file {name}; --list files shows what it has");
        };
        if let Some(object) = &stored.object {
            bail!(
                "{name} is not in the backup, but in an object store: {}",
                one_line(&object.url)
            );
        }
        let Some(content) = self.contents.get(&stored.content) else {
            bail!("the content of {name} was left out of the backup");
        };
        let mut stored = stored.clone();
        stored.headers.sha256 = Some(content.sha256);
        Ok((stored, content.file.try_clone()?))
    }
}
