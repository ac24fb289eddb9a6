//! Rollout settings: rate, waves, success conditions and abort threshold.

use std::time::Duration;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::error::InvalidJob;
use super::window::Window;
use crate::query::{Program, Source};

const MAX_WAVES: usize = 100;
const MAX_RETRIES: u8 = 10;
const DEFAULT_TIMEOUT: u32 = 3600;
const DEFAULT_RETRY_DELAY: u32 = 60;
const DEFAULT_LINK_LIFETIME: u32 = 3600;
const MAX_LINK_LIFETIME: u32 = 7 * 24 * 3600;
/// 100 % in the unit of [`Wave::Share`].
const FULL_SHARE: u32 = 10_000;

/// The field `rollout` of a job. Fields are encoded by position: do not reorder them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Rollout {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_per_minute: Option<u32>,
    /// Cumulative target counts. Empty means a single wave.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waves: Vec<Wave>,
    /// The delay between waves, during which the earlier wave's targets can still fail.
    pub soak_seconds: u32,
    /// Whether the rollout pauses after each wave.
    pub manual: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub abort: Option<Abort>,
    /// A condition on the twin. A target counts as running until the condition is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succeed_when: Option<String>,
    /// A condition that fails a target. Properties reported before the attempt began are ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fail_when: Option<String>,
    /// How long an attempt waits for `succeed_when`, and how long a retry waits for the device to connect.
    pub timeout_seconds: u32,
    pub retries: u8,
    pub retry_delay_seconds: u32,
    /// Whether devices that match later are added.
    pub continuous: bool,
    /// How long a link to a file is valid.
    pub link_seconds: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
}

/// The cumulative number of targets started by the end of a wave. Written `10` or `"2.5%"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "serde_json::Value", into = "String")]
pub enum Wave {
    Count(u64),
    /// A share of all targets, in hundredths of a percent.
    Share(u32),
}

/// Stops a rollout whose targets fail.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, Encode, Decode)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Abort {
    /// Triggers when more than this percentage of the finished targets have failed.
    pub failed_percent: f64,
    /// Minimum number of finished targets before triggering, unless a whole wave has finished.
    #[serde(default = "Abort::default_min_devices")]
    pub min_devices: u64,
    #[serde(default)]
    pub action: AbortAction,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
pub enum AbortAction {
    #[default]
    Pause,
    Cancel,
}

/// `failed_percent` is parsed from JSON, so it is never NaN.
impl Eq for Abort {}

impl Abort {
    fn default_min_devices() -> u64 {
        10
    }
}

impl Default for Rollout {
    fn default() -> Self {
        Self {
            rate_per_minute: None,
            waves: Vec::new(),
            soak_seconds: 0,
            manual: false,
            abort: None,
            succeed_when: None,
            fail_when: None,
            timeout_seconds: DEFAULT_TIMEOUT,
            retries: 0,
            retry_delay_seconds: DEFAULT_RETRY_DELAY,
            continuous: false,
            link_seconds: DEFAULT_LINK_LIFETIME,
            window: None,
        }
    }
}

impl Rollout {
    /// Returns how many of `total` targets may have started in the wave with this index; `u64::MAX` in the last one.
    pub fn wave_limit(&self, index: usize, total: u64) -> u64 {
        match self.waves.get(index) {
            None | Some(Wave::Share(FULL_SHARE)) => u64::MAX,
            Some(Wave::Count(count)) => *count,
            Some(Wave::Share(share)) => total
                .saturating_mul((*share).into())
                .div_ceil(FULL_SHARE.into()),
        }
    }

    /// Returns the running totals of the waves that `total` targets would fill.
    pub fn wave_sizes(&self, total: u64) -> Vec<u64> {
        let mut sizes: Vec<u64> = Vec::new();
        for index in 0..self.waves.len().max(1) {
            let size = self.wave_limit(index, total).min(total);
            sizes.extend(Some(size).filter(|size| sizes.last().is_none_or(|last| last < size)));
        }
        sizes
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout_seconds.into())
    }

    /// Compiles `succeedWhen` and `failWhen` for twins of this source.
    ///
    /// # Errors
    /// Fails if either condition is invalid.
    pub fn conditions(&self, source: Source) -> Result<[Option<Program>; 2], InvalidJob> {
        let compile = |name: &str, text: &Option<String>| {
            let compiled = text
                .as_deref()
                .map(|text| Program::of_condition(text, source));
            let invalid = |error| InvalidJob(format!("invalid rollout.{name}: {error}"));
            compiled.transpose().map_err(invalid)
        };
        Ok([
            compile("succeedWhen", &self.succeed_when)?,
            compile("failWhen", &self.fail_when)?,
        ])
    }

    /// # Errors
    /// Returns an error for the first field that is out of range, or that contradicts another.
    pub fn validate(&self, source: Source) -> Result<(), InvalidJob> {
        self.conditions(source)?;
        let mut windows = self.window.iter();
        windows.try_for_each(|it| it.validate("rollout.window").map_err(InvalidJob))?;
        let is_percentage = |abort: Abort| (0.0..100.0).contains(&abort.failed_percent);
        let checks = [
            (
                self.rate_per_minute == Some(0),
                "ratePerMinute must be at least 1",
            ),
            (
                self.timeout_seconds == 0,
                "timeoutSeconds must be at least 1",
            ),
            (self.retries > MAX_RETRIES, "retries must be 0 to 10"),
            (
                !(1..=MAX_LINK_LIFETIME).contains(&self.link_seconds),
                "linkSeconds must be 1 to 604800",
            ),
            (
                !self.abort.is_none_or(is_percentage),
                "abort.failedPercent must be at least 0 and below 100",
            ),
            (
                self.fail_when.is_some() && self.succeed_when.is_none(),
                "failWhen needs succeedWhen",
            ),
            (
                self.waves.len() < 2 && (self.manual || self.soak_seconds > 0),
                "manual and soakSeconds need at least two waves",
            ),
        ];
        let first = checks
            .into_iter()
            .find(|(is_invalid, _)| *is_invalid)
            .map(|(_, message)| message);
        match first.or_else(|| self.waves_error()) {
            Some(message) => Err(InvalidJob(format!("invalid rollout: {message}"))),
            None => Ok(()),
        }
    }

    fn waves_error(&self) -> Option<&'static str> {
        let (last, before) = self.waves.split_last()?;
        let mut count = 0;
        let mut share = 0;
        let mut grows = self.waves.iter().map(|wave| match *wave {
            Wave::Count(next) => std::mem::replace(&mut count, next) < next,
            Wave::Share(next) => std::mem::replace(&mut share, next) < next,
        });
        if *last != Wave::Share(FULL_SHARE) {
            Some("the last of the waves must be 100%")
        } else if self.waves.len() > MAX_WAVES {
            Some("there must be at most 100 waves")
        } else if !grows.all(|grows| grows) {
            Some("waves are running totals, so each must be larger than the one before")
        } else if self.continuous && before.iter().any(|wave| matches!(wave, Wave::Share(_))) {
            Some("the waves of a continuous rollout must be counts, except the last")
        } else {
            None
        }
    }
}

impl TryFrom<serde_json::Value> for Wave {
    type Error = String;

    fn try_from(value: serde_json::Value) -> Result<Self, String> {
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        let wave = match text.trim().strip_suffix('%') {
            None => text.trim().parse().ok().map(Self::Count),
            Some(percent) => {
                let percent = percent.trim().parse::<f64>().ok();
                let percent = percent.filter(|percent| (0.01..=100.0).contains(percent));
                percent.map(|percent| Self::Share((percent * 100.0).round() as u32))
            }
        };
        let wave = wave.filter(|wave| *wave != Self::Count(0));
        wave.ok_or_else(|| {
            format!("invalid wave {text:.32}: expected a count such as 10, or 0.01% to 100%")
        })
    }
}

impl From<Wave> for String {
    fn from(wave: Wave) -> String {
        match wave {
            Wave::Count(count) => count.to_string(),
            Wave::Share(share) => format!("{}%", f64::from(share) / 100.0),
        }
    }
}
