//! `roost import`

mod mosquitto;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use roost::output::{Paint, one_line, outln};
use roost::{backup, files};

use crate::service::{ServiceClient, TargetArgs};
use crate::transfer::{Generations, Import, Imported, Tags};

/// The error file to use when the input is not a regular file.
const DEFAULT_ERROR_FILE: &str = "roost-import.errors";

const EXAMPLES: &str = "\
Examples:
  roost import devices.txt
  roost import devices.txt --dry-run               show what would change
  roost import devices.txt --errors failed.txt
  roost import devices.txt --first-line 250001     resume an interrupted import
  roost import devices.txt --keep-generations      keep IoT Edge modules working
  roost import sites.csv --replace-tags            remove the tags that the file omits
  roost import new-keys.csv --force                replace the keys of existing devices
  roost import sensors.csv --id-column Sensor_ID
  roost import - < devices.txt
  roost import --mosquitto-passwords /etc/mosquitto/passwd --profile unrestricted
  roost import --mosquitto-passwords /etc/mosquitto/passwd --mosquitto-acl /etc/mosquitto/acl
  roost import --mosquitto-acl /etc/mosquitto/acl  for users with certificates

The file has the format of `roost export` and of Azure IoT Hub's exports: one JSON document per
line, each a device or a module, with an optional importMode (createOrUpdate by default). Also
accepted: multi-line documents, a JSON array of documents, the output of `az iot hub state export`,
and CSV whose first line names the columns: id, status, …, and tags such as site or tags.room.floor.
The columns profile and password give a device its login for plain MQTT.

An existing device keeps the fields that its line omits. The tags of CSV are merged into the old
ones. Tags and properties in JSON replace the old ones. A line that would enable a disabled device,
or give an existing one other credentials, fails without --force.";

/// Create, change or delete the devices listed in a file
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ImportArgs {
    /// The file, as an export writes it; `-` is standard input
    #[arg(value_name = "FILE", required_unless_present_any = ["mosquitto_passwords", "mosquitto_acl"])]
    file: Option<PathBuf>,

    /// Import a mosquitto password file instead: each user becomes a device with the same password
    #[arg(long, value_name = "FILE", requires = "permissions", conflicts_with_all = ["file", "errors", "first_line", "keep_generations"])]
    mosquitto_passwords: Option<PathBuf>,

    /// A mosquitto ACL file, whose rules become profiles; a user without a password becomes a device that logs in with
    /// a certificate
    #[arg(long, value_name = "FILE", group = "permissions", conflicts_with_all = ["file", "errors", "first_line", "keep_generations"])]
    mosquitto_acl: Option<PathBuf>,

    /// Without an ACL file, the profile of these devices (`roost profile list`)
    #[arg(
        long,
        value_name = "NAME",
        group = "permissions",
        requires = "mosquitto_passwords",
        conflicts_with = "file"
    )]
    profile: Option<String>,

    /// Where to write the lines that failed, and why [default: FILE.errors]
    #[arg(long, value_name = "FILE")]
    errors: Option<PathBuf>,

    /// Begin at this line
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    first_line: u64,

    /// Give new identities the generation ids in the file, from which IoT Edge derives the keys of its modules; only
    /// an owner may
    #[arg(long)]
    keep_generations: bool,

    /// Keep the tags that a line does not name, as is the default for CSV
    #[arg(long, conflicts_with_all = ["mosquitto_passwords", "mosquitto_acl"])]
    merge_tags: bool,

    /// Replace all tags of a device by those of its line, as is the default for JSON
    #[arg(long, conflicts_with_all = ["merge_tags", "mosquitto_passwords", "mosquitto_acl"])]
    replace_tags: bool,

    /// The column of a CSV file that holds the device ids [default: id or deviceId]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["mosquitto_passwords", "mosquitto_acl"])]
    id_column: Option<String>,

    /// Show what each line would change, field by field, and change nothing; fails if a line would
    #[arg(long, conflicts_with = "errors")]
    dry_run: bool,

    /// Let lines enable disabled devices and replace credentials, even with ones that were revoked
    #[arg(long)]
    force: bool,

    /// Has no effect, because an import asks nothing
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ImportArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        if let (Some(passwords), Some(profile)) = (&self.mosquitto_passwords, &self.profile) {
            let client = ServiceClient::new(&self.target.resolve()?)?;
            return mosquitto::import(&client, passwords, profile, self.dry_run, self.force).await;
        }
        if let Some(acl) = &self.mosquitto_acl {
            let passwords = self.mosquitto_passwords.as_deref();
            let client = ServiceClient::new(&self.target.resolve()?)?;
            return mosquitto::import_with_acl(&client, passwords, acl, self.dry_run, self.force)
                .await;
        }
        let file = self.file.context("name a file to import")?;
        ensure!(
            !backup::is_backup(&file),
            "{} is a backup, not a list of devices: `roost restore` reads it",
            files::shown(&file, "input")
        );
        let client = ServiceClient::new(&self.target.resolve()?)?;
        if let Some(errors) = self.errors.as_ref().filter(|errors| **errors != file) {
            files::check_replaceable(errors, "a list of errors", is_error_file)?;
        }
        let errors = self.errors.unwrap_or_else(|| error_file_for(&file));
        let import = if self.dry_run {
            Import::dry_run(client, &file, self.first_line, self.id_column)?
        } else {
            Import::new(client, &file, &errors, self.first_line, self.id_column)?
        };
        let generations = if self.keep_generations {
            Generations::Keep
        } else {
            Generations::New
        };
        let tags = match (self.merge_tags, self.replace_tags) {
            (true, _) => Tags::Merge,
            (_, true) => Tags::Replace,
            _ => Tags::ByFormat,
        };
        let import = import.with_generations(generations).with_tags(tags);
        let imported = import.with_force(self.force).run().await?;
        print_warnings(&imported);
        if let Some(totals) = imported.dry_run {
            return totals.report();
        }
        // Standard output keeps the one line that scripts parse.
        match imported.deleted {
            0 => {}
            1 => eprintln!("deleted 1 device or module"),
            count => eprintln!("deleted {count} devices and modules"),
        }
        let keys = match imported.new_keys {
            0 => None,
            1 => Some(
                "1 device had no key in the file and got a new one, which must be installed on it"
                    .into(),
            ),
            devices => Some(format!(
                "{devices} devices had no keys in the file and got new ones, which must be installed on them"
            )),
        };
        let total = format_count(imported.total, &imported);
        let failed = imported.failed + imported.unlisted;
        if failed > 0 {
            keys.iter().for_each(|keys| eprintln!("{keys}"));
            let errors_file = files::shown(&errors, "output");
            let causes = &imported.causes;
            bail!("{failed} of {total} failed; {errors_file} lists the errors{causes}");
        }
        let keys = keys.map(|keys| format!("; {keys}")).unwrap_or_default();
        outln!("{} {total}{keys}", Paint::stdout().good("imported"));
        Ok(())
    }
}

fn print_warnings(imported: &Imported) {
    for warning in &imported.warnings {
        eprintln!("warning: {}", one_line(warning));
    }
    if imported.without_generation > 0 {
        let lines = format_count(imported.without_generation, imported);
        eprintln!(
            "warning: {lines} had no generationId, so any new identity among them got a new one"
        );
    }
    if !imported.skipped_parts.is_empty() {
        let parts = imported.skipped_parts.join(" and ");
        let parts = one_line(&parts);
        eprintln!("the file's {parts} do not describe devices, and were not imported");
    }
}

/// Returns the path of the error file: next to the input, unless that is a pipe or a device.
fn error_file_for(file: &Path) -> PathBuf {
    if files::is_standard(file) || file.starts_with("/dev") || file.starts_with("/proc") {
        DEFAULT_ERROR_FILE.into()
    } else {
        files::beside(file, ".errors")
    }
}

fn is_error_file(path: &Path) -> bool {
    files::starts_with_object(path, &["errorStatus"])
}

/// Formats a count in lines if the input has one document per line, and otherwise in devices.
fn format_count(total: u64, imported: &Imported) -> String {
    match (total, imported.is_line_delimited) {
        (1, true) => "1 line".to_owned(),
        (total, true) => format!("{total} lines"),
        (1, false) => "1 device".to_owned(),
        (total, false) => format!("{total} devices and modules"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_file_is_beside_the_input_unless_that_is_a_pipe() {
        for (file, errors) in [
            ("devices.txt", "devices.txt.errors"),
            ("-", DEFAULT_ERROR_FILE),
            ("/dev/fd/63", DEFAULT_ERROR_FILE),
        ] {
            assert_eq!(error_file_for(Path::new(file)), Path::new(errors));
        }
    }

    #[test]
    fn counts_are_singular_or_plural() {
        let text = |total, is_line_delimited| {
            let imported = Imported {
                total,
                is_line_delimited,
                ..Imported::default()
            };
            format_count(total, &imported)
        };
        assert_eq!([text(1, true), text(0, true)], ["1 line", "0 lines"]);
        assert_eq!(
            [text(1, false), text(2, false)],
            ["1 device", "2 devices and modules"]
        );
    }
}
