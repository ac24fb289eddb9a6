//! Prints jobs and their records, and follows a job to its end.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use roost::output::{Bar, outln, pretty_json, value_text};
use roost_model::job::JobId;
use serde_json::Value;

use super::rules;
use crate::cli::input;
use crate::service::ServiceClient;
use crate::style;

/// With the field's name, this fills 100 columns.
const VALUE_WIDTH: usize = 88;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long polling errors are tolerated while following a job, such as during a failover.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);

pub(in crate::cli) fn print_preview(preview: &Value, as_json: bool) -> anyhow::Result<()> {
    print_warnings(preview);
    if as_json {
        outln!("{}", pretty_json(preview)?);
        return Ok(());
    }
    let list = |field: &str| {
        Vec::from_iter(
            preview[field]
                .as_array()
                .into_iter()
                .flatten()
                .map(value_text),
        )
        .join(", ")
    };
    print_fields([
        ("devices", value_text(&preview["deviceCount"])),
        ("connected", value_text(&preview["connectedCount"])),
        ("would fail", value_text(&preview["refusedCount"])),
        ("waves", list("waves")),
        (
            "next window",
            style::time(value_text(&preview["nextWindowTime"])),
        ),
        ("such as", list("sample")),
    ]);
    outln!("this was a dry run; nothing has changed");
    Ok(())
}

pub(in crate::cli) fn print_warnings(document: &Value) {
    for warning in document["warnings"].as_array().into_iter().flatten() {
        input::warn(&value_text(warning));
    }
}

pub(super) fn print(job: &Value, as_json: bool) -> anyhow::Result<()> {
    print_warnings(job);
    print_job(job, as_json)
}

fn print_job(job: &Value, as_json: bool) -> anyhow::Result<()> {
    if as_json {
        outln!("{}", pretty_json(job)?);
        return Ok(());
    }
    let mut fields = vec![
        ("job", value_text(&job["jobId"])),
        ("status", state(job)),
        ("reason", value_text(&job["rolloutStatus"]["reason"])),
        ("where", value_text(&job["queryCondition"])),
        ("retry of", value_text(&job["retryOf"])),
        ("twin", value_text(&job["updateTwin"])),
        ("method", value_text(&job["cloudToDeviceMethod"])),
    ];
    if style::is_terminal() {
        fields.extend(rules::describe(&job["rollout"]));
    } else {
        fields.push(("rollout", value_text(&job["rollout"])));
    }
    fields.extend([
        ("start", style::time(value_text(&job["startTime"]))),
        (
            "soak ends",
            style::time(value_text(&job["rolloutStatus"]["soakEndTime"])),
        ),
        (
            "next window",
            style::time(value_text(&job["rolloutStatus"]["nextWindowTime"])),
        ),
        ("end", style::time(value_text(&job["endTime"]))),
        ("devices", counts(job)),
    ]);
    print_fields(fields);
    Ok(())
}

/// Prints the fields that have a value. On a terminal, a long value continues on further lines.
pub(in crate::cli) fn print_fields<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) {
    let width = if style::is_terminal() {
        VALUE_WIDTH
    } else {
        usize::MAX
    };
    for (mut name, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
        for line in wrap(&value, width) {
            outln!("{name:<11} {line}");
            name = "";
        }
    }
}

/// Breaks text at spaces into lines of at most `width` characters. A longer word stays whole, so that it can be copied.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut length = 0;
    for word in text.split(' ') {
        let added = word.chars().count();
        match lines.last_mut() {
            Some(line) if length + added < width => {
                line.push(' ');
                line.push_str(word);
                length += added + 1;
            }
            _ => {
                lines.push(word.to_owned());
                length = added;
            }
        }
    }
    lines
}

pub(super) fn state(job: &Value) -> String {
    let status = value_text(&job["status"]);
    let rollout = &job["rolloutStatus"];
    match (
        rollout["state"].as_str(),
        job["rollout"]["waves"].as_array(),
    ) {
        (Some(state @ ("running" | "soaking" | "paused")), Some(waves)) => {
            format!("{state} in wave {} of {}", rollout["wave"], waves.len())
        }
        (Some(state @ ("paused" | "aborted")), _) => state.to_owned(),
        _ => status,
    }
}

pub(super) fn counts(job: &Value) -> String {
    let kinds = ["succeeded", "failed", "running", "pending", "canceled"]
        .map(|kind| (kind, count(job, kind)));
    let present = kinds.iter().filter(|(_, count)| *count > 0);
    match Vec::from_iter(present.map(|(kind, count)| format!("{count} {kind}"))).join(", ") {
        text if text.is_empty() => "none".to_owned(),
        counts => counts,
    }
}

fn count(job: &Value, kind: &str) -> u64 {
    job["deviceJobStatistics"][format!("{kind}Count")]
        .as_u64()
        .unwrap_or_default()
}

/// Formats a device's record as a row of `roost job devices`.
pub(super) fn record(record: &Value) -> [String; 5] {
    let mut name = value_text(&record["deviceId"]);
    name.extend(
        record["moduleId"]
            .as_str()
            .map(|module| format!("/{module}")),
    );
    let outcome = match &record["error"] {
        Value::Null => value_text(&record["outcome"]["deviceMethodResponse"]),
        error => format!(
            "{}: {}",
            value_text(&error["code"]),
            value_text(&error["description"])
        ),
    };
    [
        name,
        value_text(&record["status"]),
        value_text(&record["wave"]),
        value_text(&record["attempts"]),
        outcome,
    ]
}

/// Shows a job's progress until it ends. Returns an error if the job pauses, or ends with a device that has not
/// succeeded.
pub(super) async fn watch(client: &ServiceClient, id: &JobId, as_json: bool) -> anyhow::Result<()> {
    let bar = Bar::devices(0);
    let mut last_state = String::new();
    let mut last_response = None::<Instant>;
    let job = loop {
        let response = super::read(client, id).await;
        if last_response.is_none()
            && let Ok(job) = &response
        {
            print_warnings(job);
        }
        match response {
            Ok(job) if job["endTime"].is_string() || job["rolloutStatus"]["state"] == "paused" => {
                break job;
            }
            Ok(job) if job["status"] == "unknown" => bail!("{id} is an import or export job"),
            Ok(job) => {
                let total = count(&job, "device");
                bar.set_position_and_total(
                    total - count(&job, "pending") - count(&job, "running"),
                    total,
                );
                if std::mem::replace(&mut last_state, state(&job)) != last_state {
                    bar.note(&last_state);
                }
                last_response = Some(Instant::now());
            }
            Err(_) if last_response.is_some_and(|at| at.elapsed() < OUTAGE_TIMEOUT) => {}
            Err(error) => return Err(error),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    drop(bar);
    print_job(&job, as_json)?;
    ensure!(
        job["endTime"].is_string(),
        "the job is paused: `roost job resume` continues it"
    );
    if count(&job, "device") == 0 {
        eprintln!("warning: the job matched no devices");
    }
    let is_success =
        job["status"] == "completed" && count(&job, "succeeded") == count(&job, "device");
    ensure!(
        is_success,
        "not every device has succeeded: `roost job devices` lists the outcomes"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn long_values_are_broken_only_at_spaces() {
        assert_eq!(
            wrap("ab cd ef ghijklmn o", 5),
            ["ab cd", "ef", "ghijklmn", "o"]
        );
        assert_eq!(wrap(" a  b ", usize::MAX), [" a  b "]);
    }
}
