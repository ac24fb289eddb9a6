//! The routes of an OpenAPI document with their parameters and fields, a line each.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// The keywords that compose a schema from other schemas.
const PARTS: [&str; 3] = ["allOf", "oneOf", "anyOf"];

pub(super) fn list(api: &Value, offered: &mut BTreeSet<String>) {
    for (path, operations) in members(&api["paths"]) {
        for (method, operation) in members(operations) {
            let route = format!("{} {path}", method.to_uppercase());
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                let parameter = resolved(api, parameter);
                let location = &parameter["in"];
                let name = &parameter["name"];
                offered.insert(format!("{route} {} {}", text(location), text(name)));
            }
            let body = resolved(api, &operation["requestBody"]);
            document(api, body, &format!("{route} body "), offered);
            for (status, response) in members(&operation["responses"]) {
                if status.starts_with('2') {
                    let location = format!("{route} {status} ");
                    document(api, resolved(api, response), &location, offered);
                }
            }
            offered.insert(route);
        }
    }
}

/// Adds the fields of a body for each of its media types.
fn document(api: &Value, body: &Value, location: &str, offered: &mut BTreeSet<String>) {
    for (_, form) in members(&body["content"]) {
        fields(api, &form["schema"], location, &mut Vec::new(), offered);
    }
}

fn fields<'a>(
    api: &'a Value,
    schema: &'a Value,
    location: &str,
    within: &mut Vec<&'a str>,
    offered: &mut BTreeSet<String>,
) {
    // The schema of a query response is recursive.
    let reference = schema["$ref"].as_str();
    if reference.is_some_and(|reference| within.contains(&reference)) {
        return;
    }
    within.extend(reference);
    let schema = resolved(api, schema);
    for part in PARTS {
        for schema in schema[part].as_array().into_iter().flatten() {
            fields(api, schema, location, within, offered);
        }
    }
    if schema["items"].is_object() {
        fields(
            api,
            &schema["items"],
            &format!("{location}[]"),
            within,
            offered,
        );
    }
    for (name, schema) in members(&schema["properties"]) {
        let location = format!("{location}.{name}");
        fields(api, schema, &location, within, offered);
        offered.insert(location);
    }
    within.truncate(within.len() - usize::from(reference.is_some()));
}

/// Follows `$ref` to its target.
fn resolved<'a>(api: &'a Value, mut value: &'a Value) -> &'a Value {
    while let Some(reference) = value["$ref"].as_str() {
        let location = reference.trim_start_matches('#');
        value = api.pointer(location).unwrap();
    }
    value
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
