//! The settings of endpoints for mail and chat.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use url::Position;

use super::{Endpoint, InvalidEndpoint};
use crate::duration;
use crate::routing::route::Enrichment;
use crate::routing::secret::Secret;
use crate::time::Timestamp;

/// The key of the enrichment that has a device's `tags.label`. No key in a routing document has a `$`.
pub const LABEL_KEY: &str = "$label";
/// The key of the enrichment that has the tag `toTag`.
pub const RECIPIENTS_KEY: &str = "$to";

const LONGEST: Duration = Duration::from_hours(30 * 24);
const AFTER: RangeInclusive<Duration> = Duration::from_secs(1)..=LONGEST;
const REPEAT: RangeInclusive<Duration> = Duration::from_mins(5)..=LONGEST;

/// Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "lowercase")]
pub enum ChatFormat {
    #[serde(alias = "mattermost")]
    Slack,
    Teams,
    Telegram,
    #[serde(alias = "ntfy")]
    Text,
}

/// When an open alarm is sent, counted from its event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Schedule {
    /// Replaces the event itself.
    pub after: Option<Duration>,
    pub repeat: Option<Duration>,
}

impl Schedule {
    /// Returns whether an alarm whose event was at `announced_at` is due within `times`.
    pub fn is_due(self, announced_at: Timestamp, times: &Range<Timestamp>) -> bool {
        let Some(delay) = self.after.or(self.repeat) else {
            return false;
        };
        let first = announced_at.saturating_add(delay);
        let late = times.start.0.saturating_sub(first.0);
        let repeats = self
            .repeat
            .map_or(0, |it| late.next_multiple_of(it.as_millis() as u64));
        times.contains(&Timestamp(first.0.saturating_add(repeats)))
    }
}

impl Endpoint {
    /// Returns the schedule of a valid endpoint.
    pub fn schedule(&self) -> Schedule {
        self.parse_schedule().unwrap_or_default()
    }

    fn parse_schedule(&self) -> Result<Schedule, InvalidEndpoint> {
        let parse = |field, text: &Option<String>, range: RangeInclusive<Duration>| {
            let parsed = text.as_deref().map(|text| {
                let found = duration::parse(text).ok().filter(|it| range.contains(it));
                found.ok_or_else(|| {
                    InvalidEndpoint::Duration(
                        field,
                        [range.start(), range.end()].map(|it| duration::to_text(*it)),
                    )
                })
            });
            parsed.transpose()
        };
        Ok(Schedule {
            after: parse("after", &self.after, AFTER)?,
            repeat: parse("repeat", &self.repeat, REPEAT)?,
        })
    }

    pub(super) fn check_notifications(&self) -> Result<(), InvalidEndpoint> {
        let is_path =
            |it: Enrichment| matches!(it.twin_path(), Some(Ok(path)) if path.is_twin_path());
        if !self.tag_enrichments().all(is_path) {
            return Err(InvalidEndpoint::ToTag);
        }
        self.parse_schedule().map(drop)
    }

    /// Returns the enrichments by which a notification gets the tags that its device had at the time of the alarm.
    pub(in crate::routing) fn tag_enrichments(&self) -> impl Iterator<Item = Enrichment> {
        let recipients = self
            .to_tag
            .as_deref()
            .map(|tag| (RECIPIENTS_KEY, tag.strip_prefix("tags.").unwrap_or(tag)));
        [(LABEL_KEY, "label")]
            .into_iter()
            .chain(recipients)
            .map(|(key, tag)| Enrichment {
                key: key.to_owned(),
                value: format!("$twin.tags.{tag}"),
                endpoint_names: vec![self.name.clone()],
            })
    }

    /// Moves the secret part of a chat's URL to `urlPath`.
    pub(in crate::routing) fn hide_url_path(&mut self) {
        if let Ok([url]) = self.urls().as_deref()
            && let path = &url[Position::BeforePath..Position::AfterQuery]
            && path != "/"
        {
            self.url_path = Some(Secret::new(path));
            self.url = Some(format!("{}/", &url[..Position::BeforePath]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_is_due_once_in_each_range_that_has_one_of_its_times() {
        let minutes = |count: u64| Duration::from_mins(count);
        let at = |minute: u64| Timestamp::from_secs(60 * minute);
        for (after, repeat, expected) in [
            (None, None, &[][..]),
            (Some(3), None, &[103]),
            (None, Some(5), &[105, 110, 115]),
            (Some(3), Some(5), &[103, 108, 113, 118]),
        ] {
            let schedule = Schedule {
                after: after.map(minutes),
                repeat: repeat.map(minutes),
            };
            let due = (90..120).filter(|it| schedule.is_due(at(100), &(at(*it)..at(it + 1))));
            assert_eq!(Vec::from_iter(due), expected);
            assert_eq!(
                schedule.is_due(at(100), &(at(0)..at(999))),
                !expected.is_empty()
            );
        }
    }
}
