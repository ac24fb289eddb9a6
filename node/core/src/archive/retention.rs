//! How far back an archive stays restorable. The period is stored in the archive, so that one start with a wrong or
//! missing `--keep` deletes nothing.
//!
//! Each change is a new object, `retention-N`, of which the newest counts.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, ensure};
use roost_model::{Timestamp, duration};
use serde::{Deserialize, Serialize};

use super::store::Archive;
use super::timeline::{Timeline, format_time};
use super::writer::TimelineWriter;

const PREFIX: &str = "retention-";
const DAY: u64 = 24 * 3600;
const DEFAULT_KEEP: Duration = Duration::from_secs(7 * DAY);
/// How long a shorter period waits before it takes effect.
const GRACE_PERIOD: Duration = Duration::from_secs(DAY);
/// How far regular pruning may lag behind the retention period.
const PRUNING_LAG: Duration = Duration::from_secs(2 * 3600);

/// An archive's retention period. Displays as `7d`, or `30d until TIME, then 7d`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveRetention {
    #[serde(with = "duration")]
    pub keep: Duration,
    /// Whether a command line has ever named a period.
    is_explicit: bool,
    /// The longer period that `keep` replaces, while it still applies.
    previous: Option<PreviousRetention>,
}

/// A retention period that has been shortened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct PreviousRetention {
    #[serde(with = "duration")]
    keep: Duration,
    /// The end of its grace period, in Unix milliseconds of cluster time.
    until: u64,
}

/// What a command line says about retention.
#[derive(Debug, Clone, Copy, Default)]
pub struct RetentionRequest {
    pub keep: Option<Duration>,
    /// Whether a shorter period takes effect without a grace period.
    pub is_immediate: bool,
}

impl ArchiveRetention {
    /// Returns the period that applies at `now`.
    pub fn period_at(self, now: Timestamp) -> Duration {
        let previous = self.previous.filter(|previous| now.0 < previous.until);
        previous.map_or(self.keep, |previous| previous.keep)
    }

    /// Returns the retention after `request`. If none is `stored`, `unpruned` stands in for the previous period.
    fn updated(
        stored: Option<Self>,
        unpruned: Duration,
        request: RetentionRequest,
        now: Timestamp,
    ) -> Self {
        let stored_period = stored.map(|stored| stored.period_at(now));
        let keep = request
            .keep
            .unwrap_or(stored_period.unwrap_or_default().max(DEFAULT_KEEP));
        let was_explicit = stored.is_some_and(|stored| stored.is_explicit);
        let grace_period = if was_explicit {
            GRACE_PERIOD
        } else {
            GRACE_PERIOD.min(keep)
        };
        let period = stored_period.unwrap_or(unpruned.saturating_sub(PRUNING_LAG));
        let previous = match stored {
            _ if request.is_immediate || keep >= period => None,
            // A restart does not prolong the grace period.
            Some(stored) if keep >= stored.keep => stored.previous,
            _ => Some(PreviousRetention {
                keep: stored_period.unwrap_or(unpruned.saturating_add(grace_period)),
                until: now.saturating_add(grace_period).0,
            }),
        };
        Self {
            keep,
            is_explicit: was_explicit || request.keep.is_some(),
            previous,
        }
    }
}

impl fmt::Display for ArchiveRetention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(previous) = self.previous {
            let until = format_time(Timestamp(previous.until));
            write!(f, "{} until {until}, then ", format_period(previous.keep))?;
        }
        f.write_str(&format_period(self.keep))
    }
}

/// Formats a period as in `--keep 7d`.
fn format_period(period: Duration) -> String {
    let rest = duration::to_text(Duration::from_secs(period.as_secs() % DAY));
    match (period.as_secs() / DAY, period.as_secs() % DAY) {
        (0, _) => rest,
        (days, 0) => format!("{days}d"),
        (days, _) => format!("{days}d {rest}"),
    }
}

impl Archive {
    /// Returns the stored retention period. An archive of an earlier release has none.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn retention(&self) -> anyhow::Result<Option<ArchiveRetention>> {
        self.run(|archive| Ok(archive.read_retention()?.1)).await
    }

    /// Returns the number of the newest retention object, or 0, and its contents unless they are damaged.
    pub(super) fn read_retention(&self) -> anyhow::Result<(u64, Option<ArchiveRetention>)> {
        let names = self
            .list_top_level()
            .with_context(|| format!("cannot list {self}"))?;
        let numbered = names
            .iter()
            .filter_map(|name| Some((name.strip_prefix(PREFIX)?.parse::<u32>().ok()?, name)));
        let Some((number, name)) = numbered.max() else {
            return Ok((0, None));
        };
        let bytes = self.size(name).and_then(|size| self.read(name, 0..size));
        let bytes = bytes.with_context(|| format!("cannot read {name}"))?;
        Ok((number.into(), serde_json::from_slice(&bytes).ok()))
    }
}

impl TimelineWriter {
    /// Applies `request` to the archive's retention period, stores the result and returns it.
    ///
    /// # Errors
    /// The store fails.
    pub async fn update_retention(
        &self,
        request: RetentionRequest,
        now: Timestamp,
    ) -> anyhow::Result<ArchiveRetention> {
        self.archive
            .run(move |archive| {
                let (number, stored) = archive.read_retention()?;
                let unpruned = match stored {
                    Some(_) => None,
                    None => archive
                        .scan(None)?
                        .iter()
                        .map(|timeline| unpruned_span(timeline, now))
                        .max(),
                };
                let retention =
                    ArchiveRetention::updated(stored, unpruned.unwrap_or_default(), request, now);
                if stored != Some(retention) {
                    let name = format!("{PREFIX}{:010}", number + 1);
                    let json = serde_json::to_vec(&retention)?;
                    let is_created = archive
                        .create(&name, |out| out.write_all(&json))
                        .with_context(|| format!("cannot write {name}"))?;
                    ensure!(is_created, "another command has written {name}");
                }
                Ok(retention)
            })
            .await
    }
}

/// Returns the age of a timeline's second oldest base. Any shorter retention period prunes the oldest one.
fn unpruned_span(timeline: &Timeline, now: Timestamp) -> Duration {
    let mut bases = timeline
        .chains
        .iter()
        .flat_map(|chain| chain.bases.values());
    let span = bases
        .nth(1)
        .map(|base| now.since(Timestamp(base.footer.time)));
    span.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts on day `today` with `--keep DAYS`.
    fn start(stored: Option<ArchiveRetention>, days: Option<u64>, today: u64) -> ArchiveRetention {
        let request = RetentionRequest {
            keep: days.map(|days| Duration::from_secs(days * DAY)),
            is_immediate: false,
        };
        ArchiveRetention::updated(
            stored,
            Duration::ZERO,
            request,
            Timestamp::from_secs(today * DAY),
        )
    }

    fn days_on(retention: ArchiveRetention, day: u64) -> u64 {
        retention
            .period_at(Timestamp::from_secs(day * DAY))
            .as_secs()
            / DAY
    }

    #[test]
    fn an_omitted_period_is_the_stored_one_but_at_least_the_default() {
        assert_eq!(days_on(start(None, None, 0), 0), 7);
        for (stored, expected) in [(30, 30), (1, 7)] {
            let first = start(None, Some(stored), 0);
            assert_eq!(days_on(first, 0), stored);
            assert_eq!(days_on(start(Some(first), None, 5), 100), expected);
        }
    }

    #[test]
    fn a_shorter_period_waits_for_a_day_however_often_the_command_restarts() {
        let shortened = start(Some(start(None, Some(30), 0)), Some(3), 5);
        assert_eq!((days_on(shortened, 5), days_on(shortened, 6)), (30, 3));
        assert_eq!(start(Some(shortened), Some(3), 5), shortened);
        assert_eq!(start(Some(shortened), Some(3), 6).previous, None);
    }

    #[test]
    fn a_shorter_period_is_undone_by_the_old_one_or_by_none() {
        let shortened = start(Some(start(None, Some(30), 0)), Some(3), 5);
        for days in [Some(30), None] {
            assert_eq!(days_on(start(Some(shortened), days, 5), 100), 30);
        }
    }

    #[test]
    fn an_archive_without_a_stored_period_waits_only_if_it_reaches_further_back() {
        for (unpruned, expected) in [(29, 30), (7, 7)] {
            let unpruned = Duration::from_secs(unpruned * DAY);
            let retention = ArchiveRetention::updated(
                None,
                unpruned,
                RetentionRequest::default(),
                Timestamp(0),
            );
            assert_eq!(
                (days_on(retention, 0), days_on(retention, 1)),
                (expected, 7)
            );
        }
    }
}
