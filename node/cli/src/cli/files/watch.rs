//! `roost files watch`

use std::time::Duration;

use clap::Args;
use indicatif::HumanBytes;
use roost::output::{Paint, json, one_line, outln};

use crate::service::{FileNotification, Received, ServiceClient, ServiceError, TargetArgs};

/// The polling interval while there is no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Print file notifications as they arrive; each is removed from the queue, so no back end receives it
#[derive(Debug, Args)]
pub(super) struct WatchArgs {
    /// Exit after this many notifications
    #[arg(long, value_name = "N")]
    count: Option<u64>,

    /// Print the notifications as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl WatchArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut printed = 0;
        let mut has_reached_hub = false;
        let mut is_failing = false;
        while self.count.is_none_or(|count| printed < count) {
            match client.receive_file_notification().await {
                Ok(Some((lock, notification))) => {
                    self.print(&notification)?;
                    printed += 1;
                    if let Err(error) = client.complete_file_notification(&lock).await {
                        warn("the notification may come again", &error);
                    }
                }
                Ok(None) => tokio::time::sleep(POLL_INTERVAL).await,
                Err(error) if has_reached_hub && error.is_transient() => {
                    if !std::mem::replace(&mut is_failing, true) {
                        warn("trying again", &error);
                    }
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            }
            has_reached_hub = true;
            is_failing = false;
        }
        Ok(())
    }

    fn print(&self, notification: &Received<FileNotification>) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", json(notification)?);
            return Ok(());
        }
        let at = one_line(&notification.enqueued_time_utc);
        let name = Paint::stdout().name(&notification.blob_name);
        let size = HumanBytes(notification.blob_size_in_bytes).to_string();
        outln!("{at}  {size:>11}  {name}");
        Ok(())
    }
}

fn warn(consequence: &str, error: &ServiceError) {
    eprintln!("{}; {consequence}", one_line(&error.to_string()));
}
