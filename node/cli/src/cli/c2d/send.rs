//! `roost c2d send`

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use roost::output::{Paint, outln};
use roost::{clock, files};
use roost_model::DeviceId;

use crate::cli::duration;
use crate::cli::input::device_id;
use crate::service::{MessageDraft, ServiceClient, TargetArgs};
use crate::style;

/// Send a message to a device; it stays queued until the device receives it
#[derive(Debug, Args)]
pub(super) struct SendArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    device: DeviceId,

    /// The message's body
    #[arg(
        value_name = "TEXT",
        required_unless_present = "file",
        conflicts_with = "file"
    )]
    text: Option<String>,

    /// Send the contents of a file instead; `-` is standard input
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,

    /// The topic on which a plain MQTT device receives the message
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,

    /// An application property; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = property)]
    property: Vec<(String, String)>,

    /// The message's id, by which feedback refers to it
    #[arg(long, value_name = "ID")]
    message_id: Option<String>,

    /// The correlation id, such as the id of a related message
    #[arg(long, value_name = "ID")]
    correlation_id: Option<String>,

    /// The body's media type, for instance application/json
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,

    /// The body's encoding, such as utf-8
    #[arg(long, value_name = "ENCODING")]
    content_encoding: Option<String>,

    /// The outcomes for which feedback is kept
    #[arg(long, value_enum)]
    ack: Option<Ack>,

    /// Time until the message expires; an hour unless the hub is configured otherwise
    #[arg(long, value_name = "TIME", value_parser = duration)]
    expires_in: Option<Duration>,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Ack {
    None,
    Positive,
    Negative,
    Full,
}

impl SendArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let draft = self.draft()?;
        let sent = client.send_message(&self.device, &draft).await?;
        let paint = Paint::stdout();
        outln!(
            "{} message {} for {}; {} waiting, expires {}",
            paint.good("stored"),
            paint.strong(sent.sequence_number),
            paint.name(&self.device),
            sent.waiting,
            style::time(&sent.expiry_time_utc)
        );
        Ok(())
    }

    fn draft(&self) -> anyhow::Result<MessageDraft> {
        let expiry = self.expires_in.map(|time| clock::after(time).to_iso());
        let system = [
            ("iothub-messageid", &self.message_id),
            ("iothub-correlationid", &self.correlation_id),
            ("iothub-contenttype", &self.content_type),
            ("iothub-contentencoding", &self.content_encoding),
            ("iothub-expiry", &expiry),
            ("iothub-app-mqtt-topic", &self.topic),
        ];
        let mut properties: Vec<(String, String)> = system
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value.clone()?)))
            .collect();
        properties.extend(
            self.property
                .iter()
                .map(|(name, value)| (format!("iothub-app-{name}"), value.clone())),
        );
        let ack = self.ack.and_then(|ack| ack.to_possible_value());
        Ok(MessageDraft {
            body: self.body()?,
            properties,
            ack: ack.map(|ack| ack.get_name().to_owned()),
        })
    }

    fn body(&self) -> anyhow::Result<Vec<u8>> {
        let Some(file) = &self.file else {
            return Ok(self.text.clone().unwrap_or_default().into_bytes());
        };
        Ok(files::read_bytes(file)?)
    }
}

fn property(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("write NAME=VALUE".to_owned()),
    }
}
