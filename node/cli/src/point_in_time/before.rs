//! `--before-job` and `--before-change`: asks the running hub for the last time before a job or a request began.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost::archive::format_time;
use roost::output::one_line;
use roost_admin::monitor::{Operation, OperationPage};
use roost_model::Timestamp;
use serde_json::Value;

use crate::service::ServiceClient;

const TIME_RESOLUTION: Duration = Duration::from_millis(1);

/// Parses the time of an audit record. A time without a fraction, as the dashboard shows it, covers its whole second.
pub(super) fn record_time(text: &str) -> Result<Range<Timestamp>, String> {
    let start = crate::time::time(text)?;
    let precision = if text.contains(['.', ',']) || !start.as_millis().is_multiple_of(1000) {
        TIME_RESOLUTION
    } else {
        Duration::from_secs(1)
    };
    Ok(start..start.saturating_add(precision))
}

/// Returns the last time before a job started. The job may also be an import job.
pub(super) async fn job(client: &ServiceClient, id: &str) -> anyhow::Result<Timestamp> {
    let mut job: Value = client.get(&["jobs", "v2", id], &[]).await?.json().await?;
    if job["type"] == "unknown" {
        job = client.get(&["jobs", id], &[]).await?.json().await?;
    }
    // A job whose start time is in the past starts when it is created.
    let start = ["createdTime", "startTime", "startTimeUtc"]
        .into_iter()
        .filter_map(|field| Timestamp::parse_iso(job[field].as_str()?).ok())
        .max()
        .context("the job has no start time")?;
    eprintln!("job {} started at {}", one_line(id), format_time(start));
    Ok(start.saturating_sub(TIME_RESOLUTION))
}

/// Returns the last time before the requests whose audit records are dated within `times`.
pub(super) async fn change(
    client: &ServiceClient,
    times: &Range<Timestamp>,
) -> anyhow::Result<Timestamp> {
    let from = times.start.saturating_sub(TIME_RESOLUTION).to_iso();
    let query = [
        ("category", "Administrative"),
        ("from", from.as_str()),
        ("max", "1000"),
    ];
    let page: OperationPage = client
        .get(&["admin", "events"], &query)
        .await?
        .json()
        .await?;
    let unavailable = &page.position.unavailable;
    let (record, start) = first_request(&page.operations, times)?.with_context(|| {
        if unavailable.is_empty() {
            "no change has that time; `roost events --category Administrative` lists the changes"
                .to_owned()
        } else {
            format!(
                "no change has that time, but {} cannot be read",
                unavailable.join(", ")
            )
        }
    })?;
    let name = record.properties.get("name").map_or("", String::as_str);
    let request = format!("{} {name}", record.operation);
    eprintln!(
        "`{}` began at {}",
        one_line(request.trim_end()),
        format_time(start)
    );
    Ok(start.saturating_sub(TIME_RESOLUTION))
}

/// Returns the accepted request that began first among those that ended within `times`, and its start.
fn first_request<'a>(
    records: &'a [Operation],
    times: &Range<Timestamp>,
) -> anyhow::Result<Option<(&'a Operation, Timestamp)>> {
    let mut requests = Vec::new();
    for record in records.iter().filter(|record| record.code.is_none()) {
        let end = Timestamp::parse_iso(&record.time)?;
        if !times.contains(&end) {
            continue;
        }
        ensure!(
            record.duration_ms.is_some(),
            "the record of `{}` tells only when the change ended, because an import job or an earlier release wrote \
             it: use --before-job, or --at with an earlier time",
            record.operation
        );
        let duration = Duration::from_millis(record.duration_ms.unwrap_or_default());
        requests.push((record, end.saturating_sub(duration)));
    }
    Ok(requests.into_iter().min_by_key(|(_, start)| *start))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(time: &str, duration_ms: Option<u64>) -> Operation {
        Operation {
            time: format!("2026-05-01T10:00:{time}Z"),
            duration_ms,
            ..Operation::default()
        }
    }

    fn start(records: &[Operation], time: &str) -> anyhow::Result<Option<String>> {
        let found = first_request(records, &record_time(time).unwrap())?;
        Ok(found.map(|(_, start)| format_time(start)))
    }

    #[test]
    fn a_time_selects_the_records_within_its_precision() {
        let records = [
            record("30.100", Some(10)),
            record("30.900", Some(20_000)),
            record("31.000", Some(25_000)),
        ];
        for (time, expected) in [
            ("2026-05-01 10:00:30.100", Some("2026-05-01T10:00:30.090Z")),
            ("2026-05-01T10:00:30Z", Some("2026-05-01T10:00:10.900Z")),
            ("2026-05-01T10:00:30.101Z", None),
        ] {
            assert_eq!(start(&records, time).unwrap().as_deref(), expected);
        }
    }

    #[test]
    fn a_record_without_a_duration_is_refused() {
        let error = start(&[record("30.100", None)], "2026-05-01T10:00:30Z").unwrap_err();
        assert!(error.to_string().contains("--at"), "{error}");
    }
}
