//! `roost enrollment …`

mod create;
mod replace_ca;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_model::text::tidy;
use roost_model::{ErrorCode, SymmetricKey, exponential_backoff};
use serde_json::json;

use super::confirm::Confirm;
use super::provisioning::CommonArgs;
use crate::service::{EnrollmentDocument, ServiceClient, ServiceError, enrollments_path};
use crate::style;
use crate::transfer::{export_enrollments, import_enrollments};

const EXAMPLES: &str = "\
Examples:
  roost enrollment create pump-7                          one device, with new keys
  roost enrollment create pump-8 --certificate pump-8.pem
  roost enrollment create line-1 --group --twin '{\"tags\":{\"line\":1}}'
  roost enrollment derive-key line-1 pump-9               the key that the factory puts on pump-9
  roost enrollment create line-2 --group --ca factory     all devices with a certificate of this CA
  roost enrollment create line-3 --group --issuing-ca fleet
  roost enrollment disable line-1                         blocks registrations; devices stay connected
  roost enrollment export enrollments.jsonl
  roost enrollment import enrollments.jsonl
  roost enrollment import factory.csv";

/// Manage which devices may register themselves, individually or in groups
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct EnrollmentArgs {
    #[command(subcommand)]
    command: EnrollmentCommand,
}

#[derive(Debug, Subcommand)]
enum EnrollmentCommand {
    Create(Box<create::CreateArgs>),
    /// List groups and individual enrollments
    List {
        /// Only groups
        #[arg(long)]
        group: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show an enrollment; piped output is JSON
    Show {
        #[command(flatten)]
        named: EnrollmentRef,
        /// Include its keys or certificates
        #[arg(long)]
        keys: bool,
    },
    /// Let the devices of an enrollment register again
    Enable(EnrollmentRef),
    /// Refuse the registrations of an enrollment; devices that are assigned still connect
    Disable(EnrollmentRef),
    /// Delete an enrollment; its devices and their registrations stay
    Delete {
        #[command(flatten)]
        named: EnrollmentRef,
        #[command(flatten)]
        confirm: Confirm,
    },
    ReplaceCa(replace_ca::ReplaceCaArgs),
    /// Create or update enrollments and groups from a file; fields that it omits keep their values
    Import {
        /// JSON documents of the service API, or CSV with a header such as registrationId,primaryKey,secondaryKey; `-` is standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Let the file enable disabled enrollments and replace credentials, even with ones that were revoked
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Write all groups and enrollments with their keys, one JSON document per line
    Export {
        /// The file, which may be an earlier export, and which only its owner can read; `-` is standard output
        #[arg(value_name = "FILE", default_value = "-")]
        file: PathBuf,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Print the key of a device in a group
    DeriveKey {
        /// A group with keys
        group: String,
        /// The registration id, in the same letter case as the device uses
        id: String,
        /// Derive from the group's secondary key
        #[arg(long)]
        secondary: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
}

#[derive(Debug, Args)]
struct EnrollmentRef {
    /// The registration id, or the group's id
    id: String,
    /// Select the group, even if an individual enrollment has the same id
    #[arg(long)]
    group: bool,
    #[command(flatten)]
    common: CommonArgs,
}

impl EnrollmentArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            EnrollmentCommand::Create(args) => args.execute().await,
            EnrollmentCommand::ReplaceCa(args) => args.execute().await,
            EnrollmentCommand::List { group, common } => list(group, &common).await,
            EnrollmentCommand::Show { named, keys } => named.show(keys).await,
            EnrollmentCommand::Enable(named) => named.set_status("enabled").await,
            EnrollmentCommand::Disable(named) => named.set_status("disabled").await,
            EnrollmentCommand::Delete { named, confirm } => named.delete(confirm).await,
            EnrollmentCommand::Import {
                file,
                force,
                common,
            } => {
                let (imported, failed) =
                    import_enrollments(&common.connect()?, &file, force).await?;
                let counts = json!({"imported": imported, "failed": failed});
                common.report(
                    "imported",
                    &style::count(imported, "enrollment", "enrollments"),
                    &counts,
                )?;
                ensure!(
                    failed == 0,
                    "{} not imported",
                    style::count(failed, "enrollment was", "enrollments were")
                );
                Ok(())
            }
            EnrollmentCommand::Export { file, common } => {
                let count = export_enrollments(&common.connect()?, &file).await?;
                // The enrollments may be on standard output.
                let verb = Paint::stderr().good("exported");
                let file = files::shown(&file, "output");
                eprintln!(
                    "{verb} {} to {file}",
                    style::count(count, "enrollment", "enrollments")
                );
                Ok(())
            }
            EnrollmentCommand::DeriveKey {
                group,
                id,
                secondary,
                common,
            } => derive_key(&group, tidy(&id), secondary, &common).await,
        }
    }
}

impl EnrollmentRef {
    /// Looks up the individual enrollment with this id, or else the group. Also returns the client and the first
    /// segment of the enrollment's API path.
    async fn find(&self) -> anyhow::Result<(ServiceClient, &'static str, EnrollmentDocument)> {
        let client = self.common.connect()?;
        let kinds: &[bool] = if self.group { &[true] } else { &[false, true] };
        for is_group in kinds {
            let path = enrollments_path(*is_group);
            match client.get(&[path, &self.id], &[]).await {
                Ok(response) => return Ok((client, path, response.json().await?)),
                Err(error) if error.is(ErrorCode::EnrollmentNotFound) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let noun = if self.group {
            "enrollment group"
        } else {
            "enrollment or group"
        };
        bail!("there is no {noun} {:?}", self.id)
    }

    async fn show(&self, with_keys: bool) -> anyhow::Result<()> {
        let (client, path, mut document) = self.find().await?;
        if with_keys {
            document.enrollment.attestation = Some(client.attestation(path, &self.id).await?);
        }
        outln!("{}", style::document(&document, self.common.json)?);
        Ok(())
    }

    async fn delete(&self, confirm: Confirm) -> anyhow::Result<()> {
        let client = self.common.connect()?;
        confirm.ask_to_delete(&client, "enrollment", &[&self.id])?;
        let lookup = self.find().await;
        if !lookup.as_ref().is_err_and(is_throttled) {
            let (client, path, enrollment) = lookup?;
            client.delete(&[path, &self.id]).await?;
            return self.common.report("deleted", &self.id, &enrollment);
        }
        // Deleting is exempt from the rate limit, but reading is not.
        let path = enrollments_path(self.group);
        match client.delete(&[path, &self.id]).await {
            Err(error) if !self.group && error.is(ErrorCode::EnrollmentNotFound) => {
                client.delete(&[enrollments_path(true), &self.id]).await?
            }
            deleted => deleted?,
        };
        self.common
            .report("deleted", &self.id, &json!({"id": self.id}))
    }

    async fn set_status(&self, status: &str) -> anyhow::Result<()> {
        const MAX_RETRIES: u32 = 30;
        const MIN_BACKOFF: Duration = Duration::from_secs(1);
        const MAX_BACKOFF: Duration = Duration::from_secs(2);
        // The update replaces the whole enrollment, so it must be read first.
        let mut lookup = self.find().await;
        for failures in 0..MAX_RETRIES {
            if !lookup.as_ref().is_err_and(is_throttled) {
                break;
            }
            tokio::time::sleep(exponential_backoff(MIN_BACKOFF, MAX_BACKOFF, failures)).await;
            lookup = self.find().await;
        }
        let (client, path, EnrollmentDocument { mut enrollment, .. }) = lookup?;
        enrollment.provisioning_status = Some(status.to_owned());
        // The hub keeps the stored attestation and issuing CA if the request has none.
        enrollment.attestation = None;
        let etag = enrollment.etag.as_deref();
        client
            .send_json_if(Method::PUT, &[path, &self.id], &[], &enrollment, etag)
            .await?;
        self.common.report(
            status,
            &self.id,
            &json!({"id": self.id, "provisioningStatus": status}),
        )
    }
}

fn is_throttled(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<ServiceError>()
        .is_some_and(|error| error.is(ErrorCode::ThrottlingException))
}

async fn derive_key(
    group: &str,
    id: &str,
    is_secondary: bool,
    common: &CommonArgs,
) -> anyhow::Result<()> {
    roost_provisioning::check_registration_id(id)?;
    let keys = common
        .connect()?
        .attestation(enrollments_path(true), group)
        .await?
        .symmetric_key;
    let key = keys.and_then(|keys| {
        if is_secondary {
            keys.secondary_key
        } else {
            keys.primary_key
        }
    });
    let key = key.with_context(|| {
        format!("the group {group:?} has certificates: only a group with keys derives keys")
    })?;
    let key = roost_provisioning::derive_key(&SymmetricKey::from_base64(&key)?, id).to_base64();
    if common.json {
        outln!(
            "{}",
            pretty_json(&json!({"registrationId": id, "key": key}))?
        )
    } else {
        outln!("{key}")
    }
    Ok(())
}

async fn list(only_groups: bool, common: &CommonArgs) -> anyhow::Result<()> {
    let client = common.connect()?;
    let mut enrollments: Vec<EnrollmentDocument> = Vec::new();
    let mut add = |enrollment| {
        enrollments.push(enrollment);
        Ok(())
    };
    client.for_each_enrollment(true, false, &mut add).await?;
    if !only_groups {
        client.for_each_enrollment(false, false, add).await?;
    }
    enrollments.sort_by(|a, b| {
        a.enrollment
            .registration_id
            .cmp(&b.enrollment.registration_id)
    });
    if common.json {
        outln!("{}", pretty_json(&enrollments)?);
        return Ok(());
    }
    let mut table = Table::new([
        "enrollment",
        "kind",
        "attestation",
        "status",
        "allocation",
        "registration",
    ]);
    for entry in enrollments.into_iter().map(|document| document.enrollment) {
        let kind = if entry.enrollment_group_id.is_some() {
            "group"
        } else {
            "individual"
        };
        table.row([
            entry
                .enrollment_group_id
                .or(entry.registration_id)
                .unwrap_or_default(),
            kind.to_owned(),
            entry
                .attestation
                .and_then(|attestation| attestation.kind)
                .unwrap_or_default(),
            entry.provisioning_status.unwrap_or_default(),
            entry.allocation_policy.unwrap_or_default(),
            entry
                .registration_state
                .map(|state| state.status)
                .unwrap_or_default(),
        ]);
    }
    out!("{table}");
    Ok(())
}
