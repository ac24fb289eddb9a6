//! `roost registration …`

use clap::{Args, Subcommand};
use roost::output::{Table, out, outln, pretty_json};
use roost_admin::provisioning::{RegistrationPage, RegistrationState};

use super::confirm::Confirm;
use super::provisioning::CommonArgs;
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost registration list --group line-1     the devices of a group, with their hubs
  roost registration show pump-7             with the cause, if it has failed
  roost registration delete pump-7           its next registration counts as its first";

/// Show which devices have registered, and where they were assigned
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RegistrationArgs {
    #[command(subcommand)]
    command: RegistrationCommand,
}

#[derive(Debug, Subcommand)]
enum RegistrationCommand {
    /// List registrations
    List {
        /// Only those of this enrollment group
        #[arg(long, value_name = "GROUP")]
        group: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show a registration; piped output is JSON
    Show(RegistrationRef),
    /// Delete a registration; the device and its enrollment stay
    Delete {
        #[command(flatten)]
        named: RegistrationRef,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(Debug, Args)]
struct RegistrationRef {
    /// The registration id
    id: String,
    #[command(flatten)]
    common: CommonArgs,
}

impl RegistrationArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            RegistrationCommand::List { group, common } => list(group.as_deref(), &common).await,
            RegistrationCommand::Show(RegistrationRef { id, common }) => {
                let response = common.connect()?.get(&["registrations", &id], &[]).await?;
                outln!(
                    "{}",
                    style::document(&response.json::<RegistrationState>().await?, common.json)?
                );
                Ok(())
            }
            RegistrationCommand::Delete { named, confirm } => {
                let RegistrationRef { id, common } = named;
                let client = common.connect()?;
                confirm.ask_to_delete(&client, "registration", &[&id])?;
                client.delete(&["registrations", &id]).await?;
                common.report("deleted", &id, &serde_json::json!({"registrationId": id}))
            }
        }
    }
}

async fn list(group: Option<&str>, common: &CommonArgs) -> anyhow::Result<()> {
    let client = common.connect()?;
    let mut registrations = Vec::new();
    let mut after = None::<String>;
    loop {
        let mut query = vec![("max", "1000")];
        query.extend(group.map(|group| ("group", group)));
        query.extend(after.as_deref().map(|after| ("after", after)));
        let response = client
            .get(&["admin", "provisioning", "registrations"], &query)
            .await?;
        let page: RegistrationPage = response.json().await?;
        registrations.extend(page.registrations);
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    registrations.sort_by(|a, b| a.registration_id.cmp(&b.registration_id));
    if common.json {
        outln!("{}", pretty_json(&registrations)?);
        return Ok(());
    }
    let mut table = Table::new([
        "registration",
        "group",
        "status",
        "hub",
        "device",
        "updated",
        "error",
    ]);
    for entry in registrations {
        table.row([
            entry.registration_id,
            entry.enrollment_group_id.unwrap_or_default(),
            entry.status,
            entry.assigned_hub.unwrap_or_default(),
            entry.device_id.unwrap_or_default(),
            style::time(entry.last_updated_date_time_utc.unwrap_or_default()),
            entry.error_message.unwrap_or_default(),
        ]);
    }
    out!("{table}");
    Ok(())
}
