//! The command-line options of an archive in a bucket.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use roost_sinks::BlockingBucket;
use serde_json::json;

use crate::files;

const HEADING: &str = "Archive in a bucket";

/// The options of `roost endpoint create objects` that apply to an archive.
#[derive(Clone, Default, PartialEq, Eq, Args)]
pub struct StoreArgs {
    /// The URL of an object store other than Amazon's or Google's, such as https://minio:9000
    #[arg(long, value_name = "URL", help_heading = HEADING)]
    service_url: Option<String>,

    /// The S3 region [default: us-east-1]
    #[arg(long, help_heading = HEADING)]
    region: Option<String>,

    /// The S3 access key id [env: ROOST_ARCHIVE_USERNAME]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    username: Option<String>,

    /// The S3 secret access key, or @FILE [env: ROOST_ARCHIVE_PASSWORD]
    #[arg(long, value_name = "SECRET", help_heading = HEADING)]
    password: Option<String>,

    /// The JSON key of a Google service account
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    credentials: Option<PathBuf>,

    /// The connection string of Azure Storage, or @FILE [env: ROOST_ARCHIVE_CONNECTION_STRING]
    #[arg(long, value_name = "SECRET", help_heading = HEADING)]
    endpoint_connection_string: Option<String>,

    /// The CA of the object store's certificate [default: the system's]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    ca_certificate: Option<PathBuf>,
}

/// Returns whether `target` is a URL.
pub fn is_bucket(target: &Path) -> bool {
    split_url(target).is_some()
}

/// Returns whether `target` is a folder or a bucket, rather than the file of a single backup.
pub fn is_archive(target: &Path) -> bool {
    is_bucket(target) || target.is_dir()
}

fn split_url(target: &Path) -> Option<(&str, &str)> {
    let parts = target.to_str()?.split_once("://");
    parts.filter(|(scheme, _)| !scheme.contains('/'))
}

impl StoreArgs {
    /// # Errors
    /// An option is given, although the target is not a bucket.
    pub fn require_unused(&self) -> anyhow::Result<()> {
        self.allow_only(&[], "a file or a folder")
    }

    fn allow_only(&self, allowed: &[&str], target: &str) -> anyhow::Result<()> {
        for (name, is_given) in [
            ("service-url", self.service_url.is_some()),
            ("region", self.region.is_some()),
            ("username", self.username.is_some()),
            ("password", self.password.is_some()),
            ("credentials", self.credentials.is_some()),
            (
                "endpoint-connection-string",
                self.endpoint_connection_string.is_some(),
            ),
            ("ca-certificate", self.ca_certificate.is_some()),
        ] {
            ensure!(
                !is_given || allowed.contains(&name),
                "--{name} does not apply to {target}"
            );
        }
        Ok(())
    }

    /// Opens the bucket that `target` names, or returns `None` for a folder.
    pub(super) fn open(&self, target: &Path) -> anyhow::Result<Option<BlockingBucket>> {
        let Some((scheme, rest)) = split_url(target) else {
            return self.require_unused().map(|()| None);
        };
        ensure!(
            !rest.contains(['@', '?', '#']),
            "the URL of an archive takes no credentials and no query"
        );
        let (bucket, folder) = rest.split_once('/').unwrap_or((rest, ""));
        let url = format!("{scheme}://{bucket}");
        let mut endpoint = match scheme {
            "s3" => {
                self.allow_only(
                    &[
                        "service-url",
                        "region",
                        "username",
                        "password",
                        "ca-certificate",
                    ],
                    "s3://",
                )?;
                let username = required(self.username.as_deref(), "username", "USERNAME")?;
                let password = required(self.password.as_deref(), "password", "PASSWORD")?;
                let password = files::secret(&password)?;
                json!({"url": url, "username": username, "password": password.trim()})
            }
            "gs" => {
                self.allow_only(&["service-url", "credentials", "ca-certificate"], "gs://")?;
                let key = self
                    .credentials
                    .as_deref()
                    .context("gs:// needs --credentials")?;
                json!({"url": url, "credentials": files::read(key)?})
            }
            "azure" => {
                let option = "endpoint-connection-string";
                self.allow_only(&[option, "ca-certificate"], "azure://")?;
                let secret = required(
                    self.endpoint_connection_string.as_deref(),
                    option,
                    "CONNECTION_STRING",
                )?;
                let secret = files::secret(&secret)?;
                json!({"containerName": bucket, "connectionString": secret.trim()})
            }
            _ => bail!("an archive is a folder, or a URL with s3://, gs:// or azure://"),
        };
        let ca = self
            .ca_certificate
            .as_deref()
            .map(files::read)
            .transpose()?;
        endpoint["caCertificate"] = json!(ca);
        endpoint["serviceUrl"] = json!(self.service_url);
        endpoint["region"] = json!(self.region);
        let folders = folder.split('/').filter(|name| !name.is_empty());
        let folder: String = folders.flat_map(|name| [name, "/"]).collect();
        Ok(Some(BlockingBucket::open(
            serde_json::from_value(endpoint)?,
            &folder,
        )?))
    }
}

fn required(given: Option<&str>, option: &str, variable: &str) -> anyhow::Result<String> {
    let variable = format!("ROOST_ARCHIVE_{variable}");
    let value = given
        .map(str::to_owned)
        .or_else(|| std::env::var(&variable).ok());
    value.with_context(|| format!("the bucket needs --{option}, or {variable} in the environment"))
}

impl fmt::Debug for StoreArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreArgs").finish_non_exhaustive()
    }
}
