//! Predicts the growth of events and summaries from their recent rate and their retention.

use std::time::Duration;

use roost_model::duration::{to_rough_text, to_text};
use roost_model::{ByteSize, Level, Retention};
use roost_partition::EventUsage;

/// Incompressible events with their index take about this much disk space for each byte. A higher ratio comes from other
/// tables, which do not grow with events.
const MAX_DISK_RATIO: f64 = 1.1;
/// A suggested size leaves this much room for a rising rate.
const SIZE_MARGIN: f64 = 1.25;

/// Returns the disk space that a replica's new events take each second.
pub(super) fn disk_rate(usage: &EventUsage) -> f64 {
    let summaries: u64 = usage.summaries.0.iter().map(|it| it.disk_bytes).sum();
    let ratio = usage.disk_bytes.saturating_sub(summaries) as f64 / usage.bytes.max(1) as f64;
    usage.bytes_per_second * ratio.min(MAX_DISK_RATIO)
}

/// Returns for how many seconds a replica grows until retention deletes as much as arrives.
fn seconds_of_growth(usage: &EventUsage, retention: &Retention) -> f64 {
    let by_age = usage.bytes_per_second * retention.age.as_secs_f64();
    let final_bytes = by_age.min(retention.size_limit(Level::NEWEST) as f64);
    ((final_bytes - usage.bytes as f64) / usage.bytes_per_second).max(0.0)
}

/// Returns when the replicas will have grown by `headroom` bytes, or `None` if retention stops them before that.
pub(super) fn time_until_full(
    headroom: u64,
    replicas: &[(EventUsage, &Retention)],
) -> Option<Duration> {
    let growth = |(usage, retention): &(EventUsage, &Retention)| {
        (seconds_of_growth(usage, retention), disk_rate(usage))
    };
    let summaries = replicas.iter().flat_map(|(usage, _)| &usage.summaries.0);
    let summaries = summaries.map(|it| (it.growth.as_secs_f64(), it.bytes_per_second));
    let mut growing = Vec::from_iter(replicas.iter().map(growth).chain(summaries));
    growing.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    let mut total_rate: f64 = growing.iter().map(|(_, rate)| rate).sum();
    let mut left = headroom as f64;
    for (seconds, rate) in growing {
        if total_rate * seconds > left {
            return Duration::try_from_secs_f64(left / total_rate).ok();
        }
        left -= rate * seconds;
        total_rate -= rate;
    }
    None
}

/// Returns how far back a hub has all its events. A quiet partition says nothing about that.
pub(super) fn history(partitions: &[EventUsage], retention: &Retention) -> Duration {
    let is_cut = |usage: &&EventUsage| {
        usage.is_trimmed && usage.bytes >= retention.size_limit(Level::NEWEST) / 2
    };
    let cut = partitions
        .iter()
        .filter(is_cut)
        .map(|usage| usage.history)
        .min();
    cut.or(partitions.iter().map(|usage| usage.history).max())
        .unwrap_or_default()
}

/// Returns a warning if a size limit that was set deletes a hub's events before their age, or will.
pub(super) fn retention_warning(
    hub: &str,
    partitions: &[EventUsage],
    retention: &Retention,
) -> Option<String> {
    let rate = partitions
        .iter()
        .map(|usage| usage.bytes_per_second)
        .fold(0.0, f64::max);
    let size = retention.partition_size;
    let needed = rate * retention.age.as_secs_f64();
    (needed > retention.size_limit(Level::NEWEST) as f64).then(|| {
        let kept = to_rough_text(Duration::from_secs_f64(size.bytes() as f64 / rate));
        let enough = (needed * SIZE_MARGIN / ByteSize::gibibytes(1).bytes() as f64).ceil();
        format!(
            "at the present rate, retention.partition_size ({size}) keeps the events of {hub} for only {kept}, \
             although retention.age is {}: `roost hub set retention.partition_size={enough}GiB` would keep them",
            to_text(retention.age)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retention(seconds: u64, bytes: u64) -> Retention {
        Retention {
            age: Duration::from_secs(seconds),
            partition_size: ByteSize::new(bytes),
            ..Retention::default()
        }
    }

    fn usage(bytes_per_second: f64) -> EventUsage {
        EventUsage {
            bytes: 1000,
            disk_bytes: 500,
            bytes_per_second,
            ..EventUsage::default()
        }
    }

    #[test]
    fn each_replica_grows_until_its_size_or_its_age_stops_it() {
        let (by_size, by_age) = (retention(9999, 2000), retention(1100, 1 << 30));
        let replicas = [
            (usage(10.0), &by_age),
            (usage(10.0), &by_size),
            (usage(0.0), &by_age),
        ];
        let seconds = [500, 3000, 5500]
            .map(|free| time_until_full(free, &replicas).map(|time| time.as_secs()));
        assert_eq!(seconds, [Some(50), Some(500), None]);
    }

    #[test]
    fn the_suggested_size_ends_the_warning() {
        let partitions = [usage(10.0), usage(72_000.0)];
        let warning = |gibibytes: u64| {
            retention_warning("hub", &partitions, &retention(7 * 86_400, gibibytes << 30))
        };
        let text = warning(4).unwrap();
        assert!(
            text.contains("only 16 hours") && text.contains("partition_size=51GiB"),
            "{text}"
        );
        assert_eq!(warning(51), None);
    }
}
