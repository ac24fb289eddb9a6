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
use crate::service::{ServiceClient, ServiceError, TargetArgs};

/// The maximum number of removed paths that are listed.
const MAX_LISTED: usize = 20;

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

    /// Replace the given sections instead of merging into them, and list the properties that this removes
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
        // Replacing needs no right to read, so a failed read does not stop it.
        let before = if self.replace {
            Some(read(&client, &path).await)
        } else {
            None
        };
        let response = client
            .send_json_if(method, &path, &[], &body, condition)
            .await?;
        let twin: Value = response.json().await?;
        match before {
            Some(Ok(before)) => report_removed(&before, &twin),
            Some(Err(error)) => {
                input::warn(&format!("cannot tell what --replace removed: {error}"))
            }
            None => {}
        }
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

async fn read(client: &ServiceClient, path: &[&str]) -> Result<Value, ServiceError> {
    client.get(path, &[]).await?.json().await
}

fn report_removed(before: &Value, after: &Value) {
    let mut removed = removed_paths("tags", &before["tags"], &after["tags"]);
    let [old, new] = [before, after].map(|twin| &twin["properties"]["desired"]);
    removed.extend(removed_paths("properties.desired", old, new));
    let unlisted = removed.len().saturating_sub(MAX_LISTED);
    if unlisted > 0 {
        removed.truncate(MAX_LISTED);
        removed.push(format!("and {unlisted} more"));
    }
    if !removed.is_empty() {
        input::warn(&format!("--replace removed {}", removed.join(", ")));
    }
}

/// Returns the outermost paths below `path` that `before` has and `after` lacks.
fn removed_paths(path: &str, before: &Value, after: &Value) -> Vec<String> {
    let fields = before.as_object().into_iter().flatten();
    let properties = fields.filter(|(name, _)| !name.starts_with('$'));
    properties
        .flat_map(|(name, old)| {
            let path = format!("{path}.{name}");
            match after.get(name) {
                Some(new) => removed_paths(&path, old, new),
                None => vec![path],
            }
        })
        .collect()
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
