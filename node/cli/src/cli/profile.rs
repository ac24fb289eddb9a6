//! `roost profile …`

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_broker::{Filter, Profile, Rights, check_topic};
use roost_model::DeviceId;
use roost_model::text::document;
use serde_json::Value;

use super::confirm::Confirm;
use super::input::device_id;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost profile list
  roost profile show tasmota > lamps.json          a template for a profile of your own
  roost profile set lamps --file lamps.json
  roost profile test lamps --device lamp-1 tele/lamp-1/STATE
  roost profile delete lamps

A profile grants MQTT topics to the devices that have it: roost device set-profile lamp-1 lamps.
A change of its rules closes their connections.";

/// Manage the profiles of devices that speak plain MQTT, with their own topics
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ProfileArgs {
    #[command(subcommand)]
    command: ProfileCommand,
}

#[derive(Debug, Subcommand)]
enum ProfileCommand {
    /// List the profiles
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,

        #[command(flatten)]
        target: TargetArgs,
    },
    /// Print a profile as JSON
    Show(ProfileRef),
    /// Create or replace a profile
    Set {
        #[command(flatten)]
        profile: ProfileRef,

        /// The profile as JSON; `-` is standard input
        #[arg(long, value_name = "FILE")]
        file: PathBuf,
    },
    /// Delete a profile that no device uses
    Delete {
        #[command(flatten)]
        named: ProfileRef,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Check whether a profile lets a device publish and subscribe to a topic
    Test {
        #[command(flatten)]
        profile: ProfileRef,

        /// The device; it need not exist
        #[arg(long, value_name = "DEVICE", value_parser = device_id)]
        device: DeviceId,

        /// The client id that fills %c [default: any]
        #[arg(long, value_name = "ID")]
        client_id: Option<String>,

        /// A topic, or a filter with wildcards
        #[arg(value_name = "TOPIC", value_parser = Filter::parse)]
        topic: Filter,
    },
}

#[derive(Debug, Args)]
struct ProfileRef {
    /// The profile
    name: String,

    #[command(flatten)]
    target: TargetArgs,
}

impl ProfileArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let paint = Paint::stdout();
        match self.command {
            ProfileCommand::List { json, target } => {
                list(&ServiceClient::new(&target.resolve()?)?, json).await?
            }
            ProfileCommand::Show(named) => outln!(
                "{}",
                pretty_json(&fields(&named.client()?, &named.name).await?)?
            ),
            ProfileCommand::Set { profile, file } => {
                let not_json = || format!("{} is not JSON", files::shown(&file, "input"));
                let json = document(&files::read(&file)?).with_context(not_json)?;
                let path = ["admin", "profiles", profile.name.as_str()];
                profile
                    .client()?
                    .send_json(Method::PUT, &path, &json)
                    .await?;
                outln!("{} {}", paint.good("set"), paint.name(&profile.name));
            }
            ProfileCommand::Delete { named, confirm } => {
                let client = named.client()?;
                confirm.ask_to_delete(&client, "profile", &[&named.name])?;
                client
                    .delete(&["admin", "profiles", named.name.as_str()])
                    .await?;
                outln!("{} {}", paint.good("deleted"), paint.name(&named.name));
            }
            ProfileCommand::Test {
                profile,
                device,
                client_id,
                topic,
            } => {
                test(
                    &read(&profile.client()?, &profile.name).await?,
                    &device,
                    client_id.as_deref(),
                    &topic,
                )?;
            }
        }
        Ok(())
    }
}

impl ProfileRef {
    fn client(&self) -> anyhow::Result<ServiceClient> {
        Ok(ServiceClient::new(&self.target.resolve()?)?)
    }
}

/// Reads a profile of the hub.
pub(super) async fn read(client: &ServiceClient, name: &str) -> anyhow::Result<Profile> {
    Ok(Profile::from_json(fields(client, name).await?)?)
}

/// Reads a profile without its read-only fields.
async fn fields(client: &ServiceClient, name: &str) -> anyhow::Result<Value> {
    let json: Value = client
        .get(&["admin", "profiles", name], &[])
        .await?
        .json()
        .await?;
    Ok(writable_fields(json))
}

/// Removes the read-only fields from a profile as the hub returns it.
pub(super) fn writable_fields(mut json: Value) -> Value {
    if let Some(fields) = json.as_object_mut() {
        fields.retain(|name, _| !matches!(name.as_str(), "name" | "builtIn" | "etag"));
    }
    json
}

async fn list(client: &ServiceClient, json: bool) -> anyhow::Result<()> {
    let profiles: Vec<Value> = client
        .get(&["admin", "profiles"], &[])
        .await?
        .json()
        .await?;
    if json {
        outln!("{}", pretty_json(&profiles)?);
        return Ok(());
    }
    let mut table = Table::new(["profile", "built in", "description"]);
    for profile in &profiles {
        let text = |field: &str| one_line(profile[field].as_str().unwrap_or_default()).to_string();
        let built_in = if profile["builtIn"] == true {
            "yes"
        } else {
            "no"
        };
        table.row([text("name"), built_in.to_owned(), text("description")]);
    }
    out!("{table}");
    Ok(())
}

fn test(
    profile: &Profile,
    device: &DeviceId,
    client_id: Option<&str>,
    filter: &Filter,
) -> anyhow::Result<()> {
    let rights = match client_id {
        Some(id) => Rights::of_client(profile, device, id)?,
        None => Rights::new(profile, device)?,
    };
    let topic = filter.as_str();
    match (check_topic(topic), rights.check_publish(topic)) {
        (Err(error), _) => outln!("publish    refused: a topic {error}"),
        (Ok(()), Err(refusal)) => outln!("publish    refused: {refusal}"),
        (Ok(()), Ok(())) => outln!("publish    allowed"),
    }
    match rights.restrict(filter).as_slice() {
        [] => outln!(
            "subscribe  refused: no template in the profile's \"subscribe\" overlaps it, or it is denied"
        ),
        parts => {
            let parts: Vec<_> = parts.iter().map(Filter::as_str).collect();
            outln!("subscribe  allowed, for {}", one_line(&parts.join(", ")));
        }
    }
    for mapping in profile.mappings(device, topic) {
        outln!("maps to    {}", one_line(&mapping));
    }
    Ok(())
}
