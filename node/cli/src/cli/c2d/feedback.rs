//! `roost c2d feedback`

use std::time::{Duration, Instant};

use clap::Args;
use roost::output::{Paint, json, one_line, outln, value_text};

use crate::cli::duration;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// The polling interval while there is no feedback.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Print the outcomes of messages that were sent with --ack; printed records are removed from the queue
#[derive(Debug, Args)]
pub(super) struct FeedbackArgs {
    /// How long to wait for more; feedback is ready 15 seconds after the outcome
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "0s")]
    wait: Duration,

    /// Print the records as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl FeedbackArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let started = Instant::now();
        let mut count = 0;
        loop {
            if let Some(batch) = client.receive_feedback().await? {
                for record in &batch.records {
                    self.print(record)?;
                }
                count += batch.records.len();
                client.complete_feedback(&batch.lock).await?;
            } else if started.elapsed() >= self.wait {
                break;
            } else {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        if count == 0 && !self.json {
            outln!("there is no feedback yet");
        }
        Ok(())
    }

    fn print(&self, record: &serde_json::Value) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", json(record)?);
            return Ok(());
        }
        let paint = Paint::stdout();
        let status = value_text(&record["statusCode"]);
        let device = value_text(&record["deviceId"]);
        let id = value_text(&record["originalMessageId"]);
        let time = style::time(value_text(&record["enqueuedTimeUtc"]));
        let status = if status == "Success" {
            paint.good(status)
        } else {
            paint.bad(status)
        };
        let time = one_line(&time);
        let id = one_line(&id);
        outln!("{time}  {status}  {}  {id}", paint.name(device));
        Ok(())
    }
}
