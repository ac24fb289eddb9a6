//! The progress bars: on standard error, and only when that is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::Plan;
use super::stats::Stats;

const REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// Creates a bar that counts to `total`.
pub(super) fn counter_bar(label: &'static str, total: usize) -> ProgressBar {
    let bar = ProgressBar::new(total as u64).with_message(label);
    bar.with_style(style("{msg} {wide_bar} {pos}/{len}"))
}

/// Shows a simulation's counters in a progress bar until the future is dropped, which clears the bar.
pub(super) async fn follow(stats: &Stats, plan: &Plan) {
    let bar = ClearOnDrop(match plan.duration {
        Some(duration) => ProgressBar::new(duration.as_secs().max(1))
            .with_style(style("{msg} {wide_bar} {pos}/{len} s")),
        None => ProgressBar::new_spinner().with_style(style("{spinner} {msg} {elapsed}")),
    });
    let mut tick = tokio::time::interval(REFRESH_INTERVAL);
    let mut before = stats.acknowledged();
    loop {
        tick.tick().await;
        let acknowledged = stats.acknowledged();
        let rate = (acknowledged - before) as f64 / REFRESH_INTERVAL.as_secs_f64();
        before = acknowledged;
        bar.0.set_position(bar.0.elapsed().as_secs());
        bar.0.set_message(format!(
            "{} of {}, {acknowledged} acknowledged, {rate:.0}/s",
            stats.connected(),
            crate::style::quantity(plan.devices, "device", "devices")
        ));
    }
}

struct ClearOnDrop(ProgressBar);

impl Drop for ClearOnDrop {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}
