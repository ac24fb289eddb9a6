//! `roost device list`

use anyhow::anyhow;
use clap::Args;
use roost::output::{Table, json, out, outln};
use roost_http::AmbiguousQuery;
use roost_model::query::{Query, QueryText};

use crate::cli::input;
use crate::cli::keys::KeyFilter;
use crate::service::{Device, ServiceClient, TargetArgs};
use crate::style;

/// The maximum number of devices per request (identity registry, "List identities").
const MAX_TOP: u16 = 1000;

/// The fields of a twin that the table shows.
const TABLE_FIELDS: &str =
    "deviceId, status, connectionState, authenticationType, lastActivityTime";

/// List devices
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Only devices whose twins meet this condition, such as "tags.site = 'north'"
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,

    /// Maximum number of devices
    #[arg(long, default_value_t = MAX_TOP, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_TOP)))]
    top: u16,

    /// Print the identities as JSON, one per line; with --where, the twins
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    keys: KeyFilter,

    #[command(flatten)]
    target: TargetArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let devices = match &self.condition {
            Some(condition) => self.matching_twins(&client, condition).await?,
            None => {
                let mut devices = match client.devices(self.top).await {
                    Err(error) if error.is_limited_to_customers() => {
                        self.matching_twins(&client, "*").await?
                    }
                    devices => devices?,
                };
                for device in &mut devices {
                    self.keys.apply(&mut device.document);
                }
                devices
            }
        };
        if self.json {
            for device in &devices {
                outln!("{}", json(&device.document)?);
            }
        } else if !devices.is_empty() {
            self.print_table(&devices);
        } else if self.condition.is_some() {
            eprintln!("no device matches");
        } else {
            outln!("there are no devices; `roost device create NAME` makes one");
        }
        Ok(())
    }

    /// Returns the first `top` twins that meet `condition`, and warns if there are more.
    async fn matching_twins(
        &self,
        client: &ServiceClient,
        condition: &str,
    ) -> anyhow::Result<Vec<Device>> {
        let query = query(if self.json { "*" } else { TABLE_FIELDS }, condition)?;
        AmbiguousQuery::check(QueryText::Query(&query))?;
        let top = usize::from(self.top);
        let mut twins = Vec::new();
        let mut continuation = None::<String>;
        loop {
            let page_size = (top + 1 - twins.len()).min(MAX_TOP.into());
            let page = client
                .query(&query, page_size, continuation.as_deref())
                .await?;
            twins.extend(page.rows.into_iter().map(Device::from));
            continuation = page.continuation;
            if twins.len() > top {
                twins.truncate(top);
                input::warn(&format!(
                    "more devices match than the limit of {top}; `roost query` can count or list all of them"
                ));
                return Ok(twins);
            }
            if continuation.is_none() {
                return Ok(twins);
            }
        }
    }

    fn print_table(&self, devices: &[Device]) {
        let mut table = Table::new([
            "device",
            "status",
            "connection",
            "authentication",
            "last activity",
        ]);
        for device in devices {
            let authentication = match self.condition {
                Some(_) => device.text("authenticationType"),
                None => device.authentication(),
            };
            table.row([
                device.text("deviceId").to_owned(),
                device.text("status").to_owned(),
                device.text("connectionState").to_owned(),
                authentication.to_owned(),
                style::time(device.text("lastActivityTime")),
            ]);
        }
        out!("{table}");
        if self.condition.is_none() && devices.len() >= usize::from(self.top) {
            outln!("(the first {})", self.top);
        }
    }
}

/// Builds the query for `fields` of the twins that meet `condition`, which may be `*` as in jobs.
fn query(fields: &str, condition: &str) -> anyhow::Result<String> {
    let mut text = format!("SELECT {fields} FROM devices");
    if condition.trim() != "*" {
        // The condition has its own line, so that an error shows only what the user wrote.
        text = format!("{text} WHERE\n{condition}");
    }
    let query = Query::parse(&text)
        .map_err(|error| anyhow!("invalid --where:\n{}", error.render(&text)))?;
    if query.order_by.is_empty() {
        text.push_str("\nORDER BY deviceId");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_points_into_the_condition() {
        let error = query(TABLE_FIELDS, "site = 'north'")
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("invalid --where:\nsite = 'north'\n^ "),
            "{error}"
        );
        assert!(query("*", "").is_err());
        for condition in ["*", "tags.a = 1 OR tags.b = 2"] {
            Query::parse(&query(TABLE_FIELDS, condition).unwrap()).unwrap();
        }
    }
}
