use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use reqwest::header::DATE;
use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

use super::{Timeout, http, now, until};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A client of a node's unencrypted HTTP listener, which serves readiness and metrics.
#[derive(Debug, Clone)]
pub struct Probes {
    http: reqwest::Client,
    base: String,
}

/// The response of `/readyz`.
#[derive(Debug, Clone, Deserialize)]
pub struct Readiness {
    pub ready: bool,
    /// The conditions that the node waits for; empty when it is ready.
    pub reasons: Vec<String>,
}

impl Probes {
    /// Creates a client for the listener at `address`.
    ///
    /// # Errors
    /// No HTTP client can be made.
    pub fn at(address: SocketAddr) -> anyhow::Result<Self> {
        let http = http::builder()
            // The probes are plain HTTP, and loading the system's CA certificates is slow.
            .tls_certs_only([])
            .timeout(REQUEST_TIMEOUT)
            .build()?;
        let base = format!("http://{address}");
        Ok(Self { http, base })
    }

    /// Returns the node's readiness status.
    ///
    /// # Errors
    /// The request fails.
    pub async fn readiness(&self) -> anyhow::Result<Readiness> {
        let url = format!("{}/readyz", self.base);
        Ok(self.http.get(url).send().await?.json().await?)
    }

    /// Returns how many seconds the node's clock is ahead of this machine's, or a negative number if it is behind.
    ///
    /// # Errors
    /// The request fails, or the response has no valid `Date` header.
    pub async fn clock_ahead(&self) -> anyhow::Result<i64> {
        let response = self
            .http
            .get(format!("{}/readyz", self.base))
            .send()
            .await?;
        let date = response
            .headers()
            .get(DATE)
            .context("a response without a date")?;
        let reported = OffsetDateTime::parse(date.to_str()?, &Rfc2822)?;
        let local = i64::try_from(now().0 / 1000)?;
        Ok(reported.unix_timestamp() - local)
    }

    /// Waits until the node is ready.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn until_ready(&self, timeout: Timeout) -> anyhow::Result<()> {
        until("node readiness", timeout, async || {
            let reported = self.readiness().await.map_err(|error| error.to_string())?;
            if reported.ready {
                Ok(())
            } else {
                Err(format!("{:?}", reported.reasons))
            }
        })
        .await
    }

    /// The sum of the series that `name` or `name{label="value"}` selects, whatever further labels they have; zero
    /// if there is none.
    ///
    /// # Errors
    /// The request fails, or a value is not a number.
    pub async fn metric(&self, name: &str) -> anyhow::Result<f64> {
        let [value] = self.metrics([name]).await?;
        Ok(value)
    }

    /// Like [`Probes::metric`], for several metrics of the same scrape.
    ///
    /// # Errors
    /// As for [`Probes::metric`].
    pub async fn metrics<const N: usize>(&self, names: [&str; N]) -> anyhow::Result<[f64; N]> {
        let url = format!("{}/metrics", self.base);
        let text = self.http.get(url).send().await?.text().await?;
        let mut values = [0.0; N];
        for (value, name) in values.iter_mut().zip(names) {
            *value = sum_series(&text, name).with_context(|| name.to_owned())?;
        }
        Ok(values)
    }
}

fn sum_series(exposition: &str, selector: &str) -> Result<f64, std::num::ParseFloatError> {
    let (name, labels) = split_series(selector);
    let is_selected = |series| {
        let (series_name, series_labels) = split_series(series);
        series_name == name && labels.iter().all(|label| series_labels.contains(label))
    };
    exposition
        .lines()
        .filter_map(|line| line.rsplit_once(' '))
        .filter(|(series, _)| is_selected(series))
        .try_fold(0.0, |sum, (_, value)| Ok(sum + value.parse::<f64>()?))
}

/// Splits a series into its name and its unparsed `label="value"` pairs.
fn split_series(series: &str) -> (&str, Vec<&str>) {
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    (
        name,
        labels.trim_end_matches('}').split_terminator(',').collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_adds_up_the_series_that_have_its_labels() {
        let text = "# TYPE a counter\na{hub=\"x\",by=\"1\"} 1\na{hub=\"y\",by=\"2\"} 2\nab 4\n";
        for (selector, sum) in [("a", 3.0), ("a{by=\"2\"}", 2.0), ("ab", 4.0), ("b", 0.0)] {
            assert_eq!(sum_series(text, selector), Ok(sum), "{selector}");
        }
    }
}
