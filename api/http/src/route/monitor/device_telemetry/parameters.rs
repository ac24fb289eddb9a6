//! The query parameters of a device's telemetry. Each error begins with the parameter's name.

use std::ops::Range;
use std::time::Duration;

use roost_admin::telemetry::AGGREGATES;
use roost_model::event::EventKind;
use roost_model::telemetry::{EventQuery, Series, StepLength};
use roost_model::{Timestamp, duration};

use crate::error::ApiError;
use crate::query::Query;
use crate::route::monitor::parameters::parse_by_name;

const MAX_FIELDS: usize = 16;
const MIN_STEP: Duration = Duration::from_secs(1);
const MAX_STEP: Duration = Duration::from_secs(366 * 86_400);

/// The checked parameters of a page.
#[derive(Debug)]
pub(super) struct PageParameters<'a> {
    pub(super) limit: usize,
    pub(super) times: Range<Timestamp>,
    newest_first: bool,
    sources: Vec<String>,
    cursor: Option<&'a str>,
}

/// The checked parameters of a series.
#[derive(Debug)]
pub(super) struct SeriesParameters {
    pub(super) times: Range<Timestamp>,
    pub(super) empty: Series,
    pub(super) aggregates: Vec<&'static str>,
    /// For a paged series: the number of events that cannot give too many points.
    pub(super) page_events: Option<u32>,
}

impl<'a> PageParameters<'a> {
    pub(super) fn parse(query: &'a Query) -> Result<Self, ApiError> {
        let order = query.get("order")?.unwrap_or("desc");
        let name = |kind: EventKind| kind.name().to_owned();
        let mut sources = Vec::new();
        for given in query.all("source") {
            sources.push(name(parse_by_name("source", given, EventKind::ALL, name)?));
        }
        sources.sort_unstable();
        sources.dedup();
        Ok(Self {
            limit: query.number("max", 1..=1000, 100)? as usize,
            times: times(query)?,
            newest_first: parse_by_name("order", order, &["desc", "asc"], str::to_owned)? == "desc",
            sources,
            cursor: query.get("cursor")?,
        })
    }

    /// Applies the page's parameters to `queries`, which cover its times, newest first. Returns
    /// the queries that are still to be run, in reading order.
    pub(super) fn apply(self, mut queries: Vec<EventQuery>) -> Result<Vec<EventQuery>, ApiError> {
        for query in &mut queries {
            query.newest_first = self.newest_first;
            if !self.sources.is_empty() {
                query.sources.clone_from(&self.sources);
            }
        }
        if !self.newest_first {
            queries.reverse();
        }
        let Some(cursor) = self.cursor else {
            return Ok(queries);
        };
        resume(queries, cursor).ok_or_else(|| {
            ApiError::invalid(
                "cursor must come from a page with the same device, from, to, order and source",
            )
        })
    }
}

impl SeriesParameters {
    pub(super) fn parse(query: &Query, now: Timestamp) -> Result<Self, ApiError> {
        let times = times(query)?;
        let step = step(query)?;
        let length = times.end.min(now).since(times.start);
        let shortest = length / Series::MAX_POINTS as u32;
        let is_paged = query.flag("paged")?;
        if !is_paged && query.get("cursor")?.is_some() {
            return Err(ApiError::invalid("cursor needs paged=true"));
        }
        if !is_paged && !times.start.is_never() && step < shortest {
            return Err(ApiError::invalid(format!(
                "step gives more than {} points: must be at least {}s for this range",
                Series::MAX_POINTS,
                shortest.as_secs() + 1
            )));
        }
        let mut aggregates = Vec::new();
        for given in query.all("aggregate").flat_map(|list| list.split(',')) {
            let name = parse_by_name("aggregate", given.trim(), AGGREGATES, str::to_owned)?;
            if !aggregates.contains(&name) {
                aggregates.push(name);
            }
        }
        if aggregates.is_empty() {
            aggregates.push("avg");
        }
        let fields = fields(query)?;
        // An event adds at most one step, and the cursor brings another.
        let max_steps = (Series::MAX_POINTS / fields.len()) as u32 - 1;
        let has_few_steps = times.end.since(times.start) < step * max_steps;
        Ok(Self {
            times,
            empty: Series::new(fields, step),
            aggregates,
            page_events: is_paged.then_some(if has_few_steps { u32::MAX } else { max_steps }),
        })
    }
}

/// Returns what remains of `queries` at `cursor`, or `None` if it belongs to none of them.
pub(crate) fn resume(queries: Vec<EventQuery>, cursor: &str) -> Option<Vec<EventQuery>> {
    let mut rest = queries.into_iter();
    let resumed = rest.find_map(|query| query.resume(cursor))?;
    Some(std::iter::once(resumed).chain(rest).collect())
}

pub(crate) fn times(query: &Query) -> Result<Range<Timestamp>, ApiError> {
    let from = time(query, "from")?.unwrap_or(Timestamp::NEVER);
    let to = time(query, "to")?.unwrap_or(Timestamp::MAX);
    if from > to {
        return Err(ApiError::invalid("from must not be after to"));
    }
    Ok(from..to)
}

fn time(query: &Query, name: &str) -> Result<Option<Timestamp>, ApiError> {
    let time = query.get(name)?.map(Timestamp::parse_strict).transpose();
    time.map_err(|error| ApiError::invalid(format!("{name} {error}")))
}

pub(crate) fn step(query: &Query) -> Result<Duration, ApiError> {
    let text = query.get("step")?.unwrap_or("1m");
    if StepLength::mentions_months(text) {
        return Err(ApiError::invalid(
            "step must have a fixed length here: for months and years, use a report on a measurement",
        ));
    }
    let step = duration::parse(text).map_err(|error| ApiError::invalid(format!("step {error}")))?;
    if !(MIN_STEP..=MAX_STEP).contains(&step) || !step.subsec_nanos().is_multiple_of(1_000_000) {
        return Err(ApiError::invalid(
            "step must be 1s to 366days, in whole milliseconds",
        ));
    }
    Ok(step)
}

fn fields(query: &Query) -> Result<Vec<String>, ApiError> {
    if !(1..=MAX_FIELDS).contains(&query.all("field").count()) {
        return Err(ApiError::invalid(format!(
            "field must be given 1 to {MAX_FIELDS} times"
        )));
    }
    let mut fields = Vec::new();
    for name in query.all("field").map(str::to_owned) {
        if !(1..=Series::MAX_NAME_BYTES).contains(&name.len()) {
            return Err(ApiError::invalid(format!(
                "field must have 1 to {} bytes",
                Series::MAX_NAME_BYTES
            )));
        }
        if !fields.contains(&name) {
            fields.push(name);
        }
    }
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_parameter_of_a_series_is_named() {
        let now = Timestamp::parse_iso("2026-05-02T00:00:00Z").unwrap();
        for (query, expected) in [
            ("", "field must be given"),
            ("field=", "field must have"),
            (
                "field=t&from=2026-05-01T00:00:00",
                "from must have a time zone",
            ),
            ("field=t&to=1777593600", "to must be in Unix milliseconds"),
            (
                "field=t&from=1969-12-31T00:00:00Z",
                "from must not be before 1970",
            ),
            (
                "field=t&from=1777593600001&to=1777593600000",
                "from must not be after to",
            ),
            ("field=t&step=999ms", "step must be 1s"),
            ("field=t&step=1month", "must have a fixed length"),
            ("field=t&cursor=1", "cursor needs paged"),
            ("field=t&step=5", "lacks a unit"),
            ("field=t&step=1s&from=2026-05-01T00:00:00Z", "at least 9s"),
            ("field=t&aggregate=avg,median", "median"),
        ] {
            let error = SeriesParameters::parse(&Query::parse(query).unwrap(), now).unwrap_err();
            assert!(error.text().contains(expected), "{query}: {error}");
        }
    }
}
