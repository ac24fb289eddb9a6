//! Maximum-size registry and twin requests.

use reqwest::Method;
use roost_model::Limits;
use serde_json::{Map, Value, json};

use crate::neighbours::fleet::{self, Fleet};
use crate::neighbours::https::Https;
use crate::neighbours::node::Node;
use crate::neighbours::request::Size;

/// The size of one property of [`section`] under the twin limits: five characters and a boolean.
const PROPERTY_BYTES: usize = 5 + 4;
/// The number of properties per bulk operation, so that 100 operations total 1 MiB.
const BULK_PROPERTIES: usize = 780;

/// The number of twins that [`touch`] changes: one full import batch for each of four partitions.
const FULL_TWINS: usize = 1000;

/// The device whose twin [`twin`] fills.
pub(super) const FULL_TWIN: &str = "longest-twin";

/// Returns a twin section with as many properties as fit in `bytes`.
pub(super) fn section(bytes: usize) -> Value {
    properties(bytes / PROPERTY_BYTES)
}

fn properties(count: usize) -> Value {
    let properties = (0..count).map(|number| (format!("p{number:04}"), Value::Bool(true)));
    Value::Object(properties.collect::<Map<_, _>>())
}

pub(super) fn export(node: &Node) -> Https {
    Https::new(node, Method::GET, "/admin/export")
}

pub(super) fn import(node: &Node, fleet: &Fleet, size: Size) -> Https {
    fleet::import(node, 0..fleet.of(size))
}

pub(super) fn faulty(node: &Node, fleet: &Fleet, size: Size) -> Https {
    let lines = "{}\n".repeat(fleet.of(size) * 10);
    let import = Https::new(node, Method::POST, "/admin/import").body(lines);
    import.expect_in_tail("\"complete\":true")
}

pub(super) fn bulk(node: &Node, size: Size) -> Https {
    let desired = properties(BULK_PROPERTIES);
    let operation = |number| {
        json!({ "id": format!("bulk-{number}"), "importMode": "createOrUpdate",
            "properties": { "desired": desired } })
    };
    let max = Limits::default().max_bulk_operations as usize;
    let operations: Vec<Value> = (0..size.of(max)).map(operation).collect();
    Https::new(node, Method::POST, "/devices").json(&Value::Array(operations))
}

pub(super) async fn twin(node: &Node, size: Size) -> anyhow::Result<Https> {
    let device = node.device(FULL_TWIN).await?.identity;
    let limits = Limits::default();
    let patch = json!({
        "tags": section(size.of(limits.max_tags_bytes)),
        "properties": { "desired": section(size.of(limits.max_desired_bytes)) },
    });
    Ok(Https::new(node, Method::PATCH, format!("/twins/{device}")).json(&patch))
}

/// Builds an import of small changes to maximum-size twins.
pub(super) async fn touch(node: &Node, size: Size) -> anyhow::Result<Https> {
    let import = |fields: Value| {
        let fields = fields.to_string();
        let line = |number| format!("{{\"id\":\"full-{number}\",{}\n", &fields[1..]);
        let lines = (0..size.of(FULL_TWINS)).map(line).collect();
        let import = Https::new(node, Method::POST, "/admin/import").body(lines);
        import.expect_in_tail("\"complete\":true")
    };
    let limits = Limits::default();
    let full = json!({
        "tags": section(limits.max_tags_bytes),
        "properties": { "desired": section(limits.max_desired_bytes) },
    });
    import(full).send().await?;
    let change = json!({ "importMode": "updateTwin", "tags": { "p0000": false } });
    Ok(import(change))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bulk_call_is_close_to_the_body_limit() {
        let operation = properties(BULK_PROPERTIES).to_string().len() + 100;
        assert!((1_000_000..1 << 20).contains(&(operation * 100)));
    }
}
