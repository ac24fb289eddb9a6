//! `roost measurement forget`, and the descriptions of a kept measurement.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use roost::output::{Paint, outln};
use roost_admin::measurement::{ErasedSummaries, Measurement, MeasurementKeep, SummaryStatus};
use roost_model::DeviceId;
use roost_model::duration::to_rough_text;
use roost_model::telemetry::Keep;

use crate::cli::confirm::Confirm;
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};
use crate::time::Bound;

pub(super) const COLUMNS: [&str; 4] = ["kept", "size", "oldest", "lag"];

#[derive(Debug, Args)]
pub(super) struct ForgetArgs {
    /// The measurement's name
    name: String,
    /// The device, which may have been deleted
    #[arg(long, value_name = "ID", value_parser = input::device_id)]
    device: DeviceId,
    /// Begin on this date in UTC (2026-05-01), at this time, or this long ago (7d)
    #[arg(long, value_name = "TIME", value_parser = Bound::parse)]
    from: Option<Bound>,
    /// End before this date or time, or this long ago
    #[arg(long, value_name = "TIME", value_parser = Bound::parse)]
    to: Option<Bound>,
    #[command(flatten)]
    confirm: Confirm,
    #[command(flatten)]
    target: TargetArgs,
}

impl ForgetArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let (name, device) = (&self.name, &self.device);
        self.confirm.ask(&format!(
            "Erase summaries of {name} for {device} from {}?",
            client.host()
        ))?;
        let mut query = BTreeMap::from([("device", device.to_string())]);
        query.extend(self.from.map(|it| ("from", it.exact())));
        query.extend(self.to.map(|it| ("to", it.exact())));
        let response = client
            .delete_matching(&["measurements", name, "summaries"], &query)
            .await?;
        let ErasedSummaries { erased } = response.json().await?;
        if erased == 0 {
            outln!("{device} has no summaries of {name} in this range");
        } else {
            let noun = if erased == 1 { "summary" } else { "summaries" };
            outln!(
                "{} {erased} {noun} of {device}",
                Paint::stdout().good("erased")
            );
        }
        Ok(())
    }
}

/// Returns the clause that follows the name of a saved measurement.
pub(super) fn describe(keep: &MeasurementKeep) -> String {
    let Ok((period, Some(step))) = keep.parse() else {
        return String::new();
    };
    format!(
        "; kept for {} in steps of {}, which takes about {} for each sensor",
        keep.period,
        keep.step.as_deref().unwrap_or_default(),
        megabytes(Keep::bytes_per_sensor(period, step))
    )
}

/// Returns the cells of [`COLUMNS`].
pub(super) async fn cells(client: &ServiceClient, measurement: &Measurement) -> [String; 4] {
    let mut cells = COLUMNS.map(|_| "-".to_owned());
    let (Some(name), Some(keep)) = (&measurement.name, &measurement.keep) else {
        return cells;
    };
    cells[0].clone_from(&keep.period);
    let status = async {
        client
            .get(&["measurements", name, "summaries"], &[])
            .await?
            .json::<SummaryStatus>()
            .await
    };
    match status.await {
        Ok(status) => {
            cells[1] = megabytes(status.bytes);
            if let Some(oldest) = status
                .oldest
                .and_then(|it| Some(it.split_once('T')?.0.to_owned()))
            {
                cells[2] = oldest;
            }
            cells[3] = to_rough_text(Duration::from_secs(status.lag_seconds));
        }
        Err(error) if error.is_limited_to_customers() => {}
        Err(error) => input::warn(&format!("the summaries of {name} are unknown: {error}")),
    }
    cells
}

fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes.div_ceil(100_000) as f64 / 10.0)
}
