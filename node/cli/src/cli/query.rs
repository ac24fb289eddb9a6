//! `roost query`

mod rows;

use std::path::Path;

use anyhow::bail;
use clap::Args;
use roost::files;
use roost::output::{json, lines, out, outln};
use roost_http::AmbiguousQuery;
use roost_model::query::{Query, QueryText};
use serde_json::value::RawValue;

use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// Rows requested per page; the hub may return fewer.
const PAGE_ROWS: usize = 1000;

const EXAMPLES: &str = "\
Examples:
  roost query \"SELECT * FROM devices\"
  roost query \"SELECT deviceId, tags.site FROM devices WHERE tags.site = 'north' ORDER BY deviceId\"
  roost query \"SELECT tags.site, COUNT() AS devices FROM devices GROUP BY tags.site\"
  roost query \"SELECT * FROM devices.modules\" --json
  roost query \"SELECT deviceId FROM devices WHERE deviceId LIKE 'line-4-%'\" --max 5000 --explain

The language is IoT Hub's query language, plus ORDER BY, LIKE and TOP.";

/// Query twins of devices and modules
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct QueryArgs {
    /// The query, in one argument; `-` reads it from standard input
    #[arg(value_name = "QUERY")]
    query: String,

    /// Maximum number of rows, across all pages
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    max: u32,

    /// Print rows as JSON, one per line
    #[arg(long)]
    json: bool,

    /// Print the query plan to standard error
    #[arg(long)]
    explain: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl QueryArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let text = match self.query.as_str() {
            "-" => files::read(Path::new("-"))?.trim().to_owned(),
            _ => self.query,
        };
        let query = match Query::parse(&text) {
            Ok(query) => query,
            Err(error) => bail!("invalid query:\n{}", error.render(&text)),
        };
        AmbiguousQuery::check(QueryText::Query(&text))?;
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let limit = self.max as usize;
        let (mut results, mut count) = (Vec::new(), 0);
        let mut continuation = None;
        loop {
            let page_size = (limit - count).min(PAGE_ROWS);
            let page = client
                .query_as::<Box<RawValue>>(&text, page_size, continuation.as_deref())
                .await?;
            if self.explain
                && let Some(plan) = page.plan
            {
                eprintln!("{}", lines(&plan));
            }
            count += page.rows.len();
            if self.json {
                let rows = page.rows.iter().map(|row| Ok(json(row)? + "\n"));
                out!("{}", rows.collect::<serde_json::Result<String>>()?);
            } else {
                for row in page.rows {
                    results.push(serde_json::from_str(row.get())?);
                }
            }
            continuation = page.continuation;
            if continuation.is_none() || count >= limit {
                break;
            }
        }
        if !self.json {
            out!("{}", rows::table(&query, &results));
            let more = if continuation.is_some() {
                "; there are more, see --max"
            } else {
                ""
            };
            outln!("({}{more})", style::count(results.len(), "row", "rows"));
        }
        Ok(())
    }
}
