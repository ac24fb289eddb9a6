//! Prints a twin as text.

use roost::output::{Paint, outln, pretty_json, value_text};
use roost_model::Identity;
use serde_json::Value;

/// Prints the sections without `$metadata`, each with its `$version`.
pub(super) fn twin(identity: &Identity, twin: &Value) -> anyhow::Result<()> {
    let paint = Paint::stdout();
    outln!("{}", paint.strong(identity));
    for (label, field) in [
        ("connection", "connectionState"),
        ("etag", "etag"),
        ("version", "version"),
    ] {
        outln!("  {label:<12}{}", value_text(&twin[field]));
    }
    let properties = &twin["properties"];
    for (label, section) in [
        ("tags", &twin["tags"]),
        ("desired", &properties["desired"]),
        ("reported", &properties["reported"]),
    ] {
        outln!();
        match section["$version"].as_u64() {
            Some(version) => outln!("{} (version {version})", paint.strong(&label)),
            None => outln!("{}", paint.strong(&label)),
        }
        outln!("{}", pretty_json(&without_metadata(section))?);
    }
    Ok(())
}

/// Returns a section without `$metadata` and `$version`.
pub(super) fn without_metadata(section: &Value) -> Value {
    let mut stripped = section.clone();
    if let Some(object) = stripped.as_object_mut() {
        object.remove("$metadata");
        object.remove("$version");
    }
    stripped
}
