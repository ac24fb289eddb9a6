//! The command-line options of an archive in a bucket.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use roost_model::routing::Endpoint;
use roost_sinks::BlockingBucket;
use serde_json::{Value, json};

use super::credentials::{Credentials, Source};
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

    /// The session token of a temporary S3 key, or @FILE [env: ROOST_ARCHIVE_SESSION_TOKEN]
    #[arg(long, value_name = "SECRET", help_heading = HEADING)]
    session_token: Option<String>,

    /// The JSON key of a Google service account, or an AWS credentials file, which may be renewed at any time
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    credentials: Option<PathBuf>,

    /// The connection string of Azure Storage, or @FILE, which may be renewed at any time [env: ROOST_ARCHIVE_CONNECTION_STRING]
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
            ("session-token", self.session_token.is_some()),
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
        let (mut settings, credentials) = match scheme {
            "s3" => (json!({"url": url}), self.s3_credentials()?),
            "gs" => {
                self.allow_only(&["service-url", "credentials", "ca-certificate"], "gs://")?;
                let key = self
                    .credentials
                    .as_deref()
                    .context("gs:// needs --credentials")?;
                (json!({"url": url}), Credentials::Google(files::read(key)?))
            }
            "azure" => {
                let option = "endpoint-connection-string";
                self.allow_only(&[option, "ca-certificate"], "azure://")?;
                let secret = required(
                    self.endpoint_connection_string.as_deref(),
                    option,
                    "CONNECTION_STRING",
                )?;
                let credentials = Credentials::Azure(Source::of_secret(&secret)?);
                (json!({"containerName": bucket}), credentials)
            }
            _ => bail!("an archive is a folder, or a URL with s3://, gs:// or azure://"),
        };
        let ca = self
            .ca_certificate
            .as_deref()
            .map(files::read)
            .transpose()?;
        settings["caCertificate"] = json!(ca);
        settings["serviceUrl"] = json!(self.service_url);
        settings["region"] = json!(self.region);
        let folders = folder.split('/').filter(|name| !name.is_empty());
        let folder: String = folders.flat_map(|name| [name, "/"]).collect();
        let endpoint = read_endpoint(&settings, &credentials)?;
        // Only the secrets of a renewed endpoint are used.
        let renew = move || read_endpoint(&Value::Null, &credentials).ok();
        Ok(Some(BlockingBucket::open(endpoint, &folder, renew)?))
    }

    fn s3_credentials(&self) -> anyhow::Result<Credentials> {
        let location = ["service-url", "region", "ca-certificate"];
        if let Some(file) = &self.credentials {
            let allowed = [&location[..], &["credentials"][..]].concat();
            self.allow_only(&allowed, "s3:// with --credentials")?;
            return Ok(Credentials::S3File(Source::of_file(file)?));
        }
        let allowed = [
            &location[..],
            &["username", "password", "session-token"][..],
        ]
        .concat();
        self.allow_only(&allowed, "s3://")?;
        let key_id = required(self.username.as_deref(), "username", "USERNAME")?;
        let secret = required(self.password.as_deref(), "password", "PASSWORD")?;
        let token = optional(self.session_token.as_deref(), "SESSION_TOKEN");
        let token = token.as_deref().filter(|token| !token.is_empty());
        Ok(Credentials::S3 {
            key_id,
            secret: Source::of_secret(&secret)?,
            token: token.map(Source::of_secret).transpose()?,
        })
    }
}

/// Returns the endpoint that has `settings` and the current credentials.
fn read_endpoint(settings: &Value, credentials: &Credentials) -> anyhow::Result<Endpoint> {
    let mut fields = credentials.read()?;
    for (name, value) in settings.as_object().into_iter().flatten() {
        fields[name] = value.clone();
    }
    Ok(serde_json::from_value(fields)?)
}

fn optional(given: Option<&str>, variable: &str) -> Option<String> {
    let from_environment = || std::env::var(format!("ROOST_ARCHIVE_{variable}")).ok();
    given.map(str::to_owned).or_else(from_environment)
}

fn required(given: Option<&str>, option: &str, variable: &str) -> anyhow::Result<String> {
    optional(given, variable).with_context(|| {
        format!("the bucket needs --{option}, or ROOST_ARCHIVE_{variable} in the environment")
    })
}

impl fmt::Debug for StoreArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreArgs").finish_non_exhaustive()
    }
}
