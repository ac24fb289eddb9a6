//! `roost decoder`

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::{ArgGroup, Args, Subcommand};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::decoder::{Decoder, DecoderPreview};
use roost_model::body::{self, BodyFormat};
use serde_json::json;

use super::confirm::Confirm;
use super::input;
use crate::service::{Received, ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost decoder set meters --device-prefix meter- --cbor
  roost decoder set pumps --topic 'heat/+/tele' --protobuf pump.proto --message heat.Tele

Gzip needs no decoder, nor does a message whose content type is that of CBOR or MessagePack.";

/// Say which messages are in CBOR, MessagePack or protobuf, so that the hub can read their values
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DecoderArgs {
    #[command(subcommand)]
    command: DecoderCommand,
}

#[derive(Debug, Subcommand)]
enum DecoderCommand {
    /// Create or replace a decoder, and try it on recent messages
    Set(Box<SetArgs>),
    /// List the decoders, in the order in which they are tried
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Print a decoder as JSON, which `set --file` accepts
    Show {
        /// The decoder's name
        name: String,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete a decoder; stored events stay
    Delete {
        /// The decoder's name
        name: String,
        /// Delete it although rules, routes or endpoints read bodies
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("format").required(true))]
struct SetArgs {
    /// The decoder's name. Of those that match a message, the first by name decodes it
    name: String,
    /// Only plain MQTT messages on this topic, which may have +, # and {deviceId}
    #[arg(long, value_name = "FILTER")]
    topic: Option<String>,
    /// Only messages with this content type
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Only devices whose ids begin with this
    #[arg(long, value_name = "TEXT")]
    device_prefix: Option<String>,
    /// The bodies are CBOR
    #[arg(long, group = "format")]
    cbor: bool,
    /// The bodies are MessagePack
    #[arg(long, group = "format")]
    msgpack: bool,
    /// The bodies are protobuf, as described by this .proto file or descriptor set
    #[arg(long, value_name = "FILE", group = "format", requires = "message")]
    protobuf: Option<PathBuf>,
    /// The full name of the protobuf message, such as heat.Tele
    #[arg(long, value_name = "NAME", requires = "protobuf")]
    message: Option<String>,
    /// A folder with files that the .proto file imports, besides its own; may be repeated
    #[arg(long, value_name = "FOLDER", requires = "protobuf")]
    include: Vec<PathBuf>,
    /// The whole decoder as JSON, or a file with it; - is standard input
    #[arg(long, value_name = "FILE", group = "format", conflicts_with_all = ["topic", "content_type", "device_prefix"])]
    file: Option<String>,
    /// Change it although rules, routes or endpoints read bodies
    #[arg(long)]
    force: bool,
    /// Save nothing; only try it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl DecoderArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            DecoderCommand::Set(args) => args.execute().await?,
            DecoderCommand::List { json, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let all: Received<Vec<Decoder>> =
                    client.get(&["decoders"], &[]).await?.json().await?;
                if json {
                    outln!("{}", pretty_json(&all)?);
                    return Ok(());
                }
                let mut table = Table::new([
                    "decoder",
                    "format",
                    "message",
                    "topic",
                    "content type",
                    "device prefix",
                ]);
                for it in all.iter().cloned() {
                    let format = json!(it.format).as_str().map(str::to_owned);
                    let cells = [
                        it.name,
                        format,
                        it.message,
                        it.topic,
                        it.content_type,
                        it.device_prefix,
                    ];
                    table.row(
                        cells.map(|cell| one_line(cell.as_deref().unwrap_or("-")).into_owned()),
                    );
                }
                out!("{table}");
            }
            DecoderCommand::Show { name, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let found: Received<Decoder> =
                    client.get(&["decoders", &name], &[]).await?.json().await?;
                outln!("{}", pretty_json(&found)?);
            }
            DecoderCommand::Delete {
                name,
                force,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "decoder", &[&name])?;
                client
                    .delete_matching(&["decoders", &name], &[("force", force)])
                    .await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
            }
        }
        Ok(())
    }
}

impl SetArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let mut decoder = match &self.file {
            Some(file) => input::object("--file", file)?.into(),
            None => json!(Decoder::new(&self.name, self.definition()?)),
        };
        // The file may be a copy of another decoder.
        decoder["name"] = json!(self.name);
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let path = ["decoders", self.name.as_str()];
        if !self.dry_run {
            let query = Vec::from_iter(self.force.then_some(("force", "true")));
            client
                .send_json_with_query(Method::PUT, &path, &query, &decoder)
                .await?;
            outln!("{} {}", Paint::stdout().good("saved"), self.name);
        }
        let preview: DecoderPreview = match client
            .send_json_with_query(Method::PUT, &path, &[("dryRun", "true")], &decoder)
            .await
        {
            Ok(response) => response.json().await?,
            Err(error) if self.dry_run => return Err(error.into()),
            // A preview needs more rights than saving.
            Err(error) => {
                input::warn(&format!("there is no preview: {error}"));
                return Ok(());
            }
        };
        outln!(
            "it decodes {} of {} sampled messages that it matches",
            preview.decoded,
            preview.messages
        );
        if let Some(example) = preview.example {
            outln!("{}", one_line(&example));
        }
        if let Some(failure) = preview.failure {
            input::warn(&format!("it fails for {failure}"));
        }
        Ok(())
    }

    fn definition(&self) -> anyhow::Result<body::Decoder> {
        let format = match (&self.protobuf, self.message.clone()) {
            (Some(file), Some(message)) => BodyFormat::Protobuf {
                descriptors: descriptors(file, &self.include)?,
                message,
            },
            _ if self.cbor => BodyFormat::Cbor,
            _ => BodyFormat::MessagePack,
        };
        Ok(body::Decoder {
            topic: self.topic.clone().unwrap_or_default(),
            content_type: self.content_type.clone().unwrap_or_default(),
            device_prefix: self.device_prefix.clone().unwrap_or_default(),
            format,
        })
    }
}

/// Compiles a `.proto` file with its imports. Any other file is a descriptor set already.
fn descriptors(file: &Path, includes: &[PathBuf]) -> anyhow::Result<Vec<u8>> {
    let bytes = files::read_bytes(file)?;
    if file
        .extension()
        .is_none_or(|it| !it.eq_ignore_ascii_case("proto"))
    {
        return Ok(bytes);
    }
    let file = file.canonicalize()?;
    let folders = includes
        .iter()
        .map(|it| it.canonicalize().unwrap_or_else(|_| it.clone()));
    // Only the debug form of an error has its file and line.
    let invalid = |error: protox::Error| anyhow!("cannot compile {error:?}");
    let mut compiler =
        protox::Compiler::new(folders.chain(file.parent().map(Path::to_owned))).map_err(invalid)?;
    compiler
        .include_imports(true)
        .open_file(&file)
        .map_err(invalid)?;
    Ok(compiler.encode_file_descriptor_set())
}
