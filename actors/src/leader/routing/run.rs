//! The loop of a lane: wait for events, deliver them, back off after a failure.

use std::time::Duration;

use roost_model::routing::{Failure, FileSettings};
use tokio::time::{sleep, timeout};
use tracing::Instrument as _;

use super::lane::Lane;
use crate::node::sink::Destination;

/// A connection without messages is closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A paused lane counts what retention has taken once in this time.
const PAUSED_CHECK_INTERVAL: Duration = Duration::from_secs(30);

impl Lane {
    pub(super) fn run(mut self) -> impl Future<Output = ()> {
        let Destination {
            hub,
            partition,
            endpoint,
            kind,
            ..
        } = &self.destination;
        let span = tracing::error_span!("routing", %hub, endpoint = %endpoint.name, %partition);
        let files = kind.writes_files().then(|| FileSettings::of(endpoint));
        let is_paused = endpoint.is_paused == Some(true);
        let deliver = async move {
            loop {
                self.wait_for_events().await;
                let delivered = match &files {
                    _ if is_paused => self.wait_while_paused().await,
                    Some(settings) => self.write_file(settings).await,
                    None => self.forward().await,
                };
                if let Err(failure) = delivered {
                    self.back_off(failure).await;
                }
            }
        };
        deliver.instrument(span)
    }

    async fn wait_for_events(&mut self) {
        self.observe();
        while timeout(IDLE_TIMEOUT, self.until_appended(self.place()))
            .await
            .is_err()
        {
            self.sink = None;
        }
    }

    async fn wait_while_paused(&mut self) -> Result<(), Failure> {
        self.skip_lost(self.leadership.reader().bounds().begin);
        sleep(PAUSED_CHECK_INTERVAL).await;
        Ok(())
    }
}
