use std::fmt::Write as _;
use std::ops::Range;

use reqwest::Method;
use roost_harness::{Timeout, until};
use serde_json::json;

use super::https::Https;
use super::node::Node;
use super::request::Size;

/// The length of the `long` reported property. The `short` one has a tenth of that.
pub(super) const LONG_STRING_CHARS: usize = 4_000;
/// One in this many devices reports the `long` and `short` properties.
const LONG_STRING_INTERVAL: usize = 6;
/// The key of all imported devices, which never connect.
const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
/// A device number beyond the fleet, for queries that must match nothing.
pub(super) const UNUSED_NUMBER: u32 = 2_000_000;
/// Timeout for all partitions to build their indexes.
const INDEX_TIMEOUT: Timeout = Timeout::seconds(120);

/// Devices with twins, which are imported, exported and queried.
///
/// | | |
/// |---|---|
/// | `tags.n` | the device's number |
/// | `tags.many`, `tags.few` | the device's number modulo 10,000 and modulo 1,000 |
/// | `tags.texts` | 1 for the devices that report a `long` and a `short` text |
#[derive(Debug)]
pub(super) struct Fleet {
    size: usize,
    imported: usize,
}

impl Fleet {
    pub(super) fn new(size: usize) -> Self {
        Self { size, imported: 0 }
    }

    pub(super) fn of(&self, size: Size) -> usize {
        size.of(self.size)
    }

    /// Imports the devices that are missing, and waits until the query indexes are built.
    pub(super) async fn grow(&mut self, node: &Node, size: Size) -> anyhow::Result<()> {
        let target = self.of(size);
        if self.imported >= target {
            return Ok(());
        }
        import(node, self.imported..target).send().await?;
        self.imported = target;
        until_indexed(node, "tags.n").await?;
        until_indexed(node, "tags.texts").await
    }
}

/// Builds a request that imports the devices with these numbers.
pub(super) fn import(node: &Node, numbers: Range<usize>) -> Https {
    let mut lines = String::new();
    for number in numbers {
        let line = json!({
            "id": name(number),
            "authentication": { "type": "sas",
                "symmetricKey": { "primaryKey": KEY, "secondaryKey": KEY } },
            "tags": { "n": number, "many": number % 10_000, "few": number % 1_000,
                "texts": u8::from(number % LONG_STRING_INTERVAL == 0) },
            "properties": { "reported": reported(number) },
        });
        let _ = writeln!(lines, "{line}");
    }
    let import = Https::new(node, Method::POST, "/admin/import").body(lines);
    import.expect_in_tail("\"failed\":0,\"unlistedErrors\":0")
}

pub(super) fn name(number: usize) -> String {
    format!("fleet-{number}")
}

fn reported(number: usize) -> serde_json::Value {
    match number % LONG_STRING_INTERVAL {
        0 => {
            json!({ "long": "a".repeat(LONG_STRING_CHARS), "short": "a".repeat(LONG_STRING_CHARS / 10) })
        }
        _ => json!({ "battery": number % 100 }),
    }
}

/// Queries `path` until no partition needs a scan.
async fn until_indexed(node: &Node, path: &str) -> anyhow::Result<()> {
    let query =
        json!({ "query": format!("SELECT deviceId FROM devices WHERE {path} = {UNUSED_NUMBER}") });
    until("an index", INDEX_TIMEOUT, async || {
        let request = node.owner.authorized(Method::POST, "/devices/query");
        let response = request.json(&query).send().await;
        let response = response.map_err(|error| error.to_string())?;
        let plan = response.headers().get("roost-query-plan");
        let plan = plan
            .and_then(|plan| plan.to_str().ok())
            .unwrap_or("no plan");
        if plan.starts_with("index") && !plan.contains("scan") {
            Ok(())
        } else {
            Err(plan.to_owned())
        }
    })
    .await
}
