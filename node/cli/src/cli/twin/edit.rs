//! `roost twin edit`

mod patch;

use std::env;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use reqwest::Method;
use roost::files;
use roost::output::{outln, pretty_json};
use roost_model::twin::Object;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::print::{self, without_metadata};
use crate::cli::identity::IdentityArgs;
use crate::service::{ServiceClient, ServiceError, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost twin edit thermostat-1
  EDITOR='code --wait' roost twin edit gateway --module filter

The editor is $VISUAL, $EDITOR or vi. Only what you change is sent, so other changes made meanwhile
are kept. If the update fails, the error names a file with your text. An empty file cancels.";

/// Edit the tags and desired properties of a device or module in a text editor
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct EditArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    #[command(flatten)]
    target: TargetArgs,
}

/// The part of a twin that can be edited.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Draft {
    tags: Map<String, Value>,
    properties: Properties,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Properties {
    desired: Map<String, Value>,
}

impl EditArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let editor = editor()?;
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let original = editable(&self.read(&client).await?);
        let mut file = tempfile::Builder::new()
            .prefix("roost-twin-")
            .suffix(".json")
            .tempfile()
            .context("cannot create a temporary file")?;
        let initial_text = pretty_json(&original)? + "\n";
        file.write_all(initial_text.as_bytes())?;
        let path = file.into_temp_path();
        let outcome = match run_editor(&editor, &path) {
            Ok(()) => self.save(&client, &original, &path).await,
            Err(error) => Err(error),
        };
        match outcome {
            Ok(Some(twin)) => print::twin(&self.identity.identity(), &twin),
            Ok(None) => {
                outln!("nothing changed");
                Ok(())
            }
            Err(error) if files::read(&path).is_ok_and(|text| text == initial_text) => Err(error),
            Err(error) => {
                let kept = path.keep()?;
                Err(error.context(format!(
                    "the edit failed; your text is in {}",
                    kept.display()
                )))
            }
        }
    }

    async fn read(&self, client: &ServiceClient) -> Result<Value, ServiceError> {
        let path = self.identity.twin_path(&[]);
        client.get(&path, &[]).await?.json().await
    }

    /// Sends the difference between `original` and the file. Returns the new twin, or `None` if there is no difference.
    async fn save(
        &self,
        client: &ServiceClient,
        original: &Value,
        file: &Path,
    ) -> anyhow::Result<Option<Value>> {
        let text = files::read(file)?;
        if text.trim().is_empty() {
            return Ok(None);
        }
        let Some(changes) = patch::between(original, &parse(&text)?) else {
            return Ok(None);
        };
        let current = self.read(client).await?;
        if let Some(path) = patch::first_conflict(&changes, original, &editable(&current)) {
            bail!("another client has changed {path} meanwhile");
        }
        let path = self.identity.twin_path(&[]);
        let response = client
            .send_json_if(
                Method::PATCH,
                &path,
                &[],
                &changes,
                current["etag"].as_str(),
            )
            .await?;
        Ok(Some(response.json().await?))
    }
}

/// Returns the command line of the user's editor.
fn editor() -> anyhow::Result<String> {
    let chosen = ["VISUAL", "EDITOR"]
        .into_iter()
        .find_map(|name| env::var(name).ok().filter(|value| !value.trim().is_empty()));
    chosen
        .or_else(|| io::stdin().is_terminal().then(|| "vi".to_owned()))
        .context("there is no terminal for an editor: set EDITOR, or use `roost twin update`")
}

fn run_editor(editor: &str, file: &Path) -> anyhow::Result<()> {
    // As with git, the variable is a shell command, and may have arguments.
    let status = Command::new("/bin/sh")
        .args(["-c", &format!("{editor} \"$1\""), "sh"])
        .arg(file)
        .status()
        .context("cannot start the editor")?;
    ensure!(status.success(), "the editor {editor} failed ({status})");
    Ok(())
}

/// Returns a twin's tags and desired properties, without the hub's own keys.
fn editable(twin: &Value) -> Value {
    let section = |section: &Value| match section {
        Value::Null => json!({}),
        section => without_metadata(section),
    };
    json!({
        "tags": section(&twin["tags"]),
        "properties": {"desired": section(&twin["properties"]["desired"])},
    })
}

fn parse(text: &str) -> anyhow::Result<Value> {
    // Unlike a `Value`, an `Object` refuses duplicate keys.
    serde_json::from_str::<Object>(text).context("invalid JSON")?;
    let Draft { tags, properties } = serde_json::from_str(text)
        .context("the document must have exactly the objects tags and properties.desired")?;
    Ok(json!({"tags": tags, "properties": {"desired": properties.desired}}))
}
