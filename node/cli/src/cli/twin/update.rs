//! `roost twin update`

use clap::Args;
use reqwest::Method;
use roost::output::{outln, pretty_json};
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::print;
use crate::cli::identity::IdentityArgs;
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost twin update thermostat-1 --desired '{\"interval\": 10}'
  roost twin update thermostat-1 --tags '{\"site\": {\"floor\": 3}}' --desired '{\"old\": null}'
  roost twin update gateway --module filter --replace --desired '{}'
  roost twin update thermostat-1 --tags null
  roost twin update thermostat-1 --desired desired.json
  jq .desired backup.json | roost twin update thermostat-1 --replace --desired -

Objects are merged, and null removes a property, unless --replace is given; null in place of an
object removes all of it. Other fields stay as they are. A connected device is notified of desired
properties at once.";

/// Change tags and desired properties of a device or module
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct UpdateArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// Tags as JSON, or a file with them; `-` is standard input
    #[arg(long, value_name = "JSON", required_unless_present = "desired")]
    tags: Option<String>,

    /// Desired properties as JSON, or a file with them; `-` is standard input
    #[arg(long, value_name = "JSON")]
    desired: Option<String>,

    /// Replace the given sections instead of merging into them
    #[arg(long)]
    replace: bool,

    /// Update only if the twin has this etag
    #[arg(long, value_name = "ETAG")]
    if_match: Option<String>,

    /// Print the whole twin as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl UpdateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let body = self.body()?;
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let method = if self.replace {
            Method::PUT
        } else {
            Method::PATCH
        };
        let path = self.identity.twin_path(&[]);
        let condition = self.if_match.as_deref();
        let response = client.send_json_if(method, &path, &body, condition).await?;
        let twin: Value = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&twin)?);
            return Ok(());
        }
        print::twin(&self.identity.identity(), &twin)
    }

    fn body(&self) -> anyhow::Result<Body> {
        let input::TwinSections { tags, desired } =
            input::twin_sections(self.tags.as_deref(), self.desired.as_deref())?;
        let properties = desired.map(|desired| Properties { desired });
        Ok(Body { tags, properties })
    }
}

/// The request body, with the user's JSON kept verbatim.
#[derive(Debug, Serialize)]
struct Body {
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    properties: Option<Properties>,
}

#[derive(Debug, Serialize)]
struct Properties {
    desired: Box<RawValue>,
}
