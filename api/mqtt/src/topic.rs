//! Parts of the topics that devices publish to (reference: IoT Hub developer guide, MQTT support).

pub(crate) mod bag;

use roost_model::Identity;

/// Strips the prefix `devices/{device}[/modules/{module}]` of `identity` from `topic`.
pub(crate) fn after_identity<'a>(topic: &'a str, identity: &Identity) -> Option<&'a str> {
    let rest = topic
        .strip_prefix("devices/")?
        .strip_prefix(identity.device.as_str())?;
    match &identity.module {
        None => Some(rest),
        Some(module) => rest
            .strip_prefix("/modules/")?
            .strip_prefix(module.as_str()),
    }
}

/// Returns the value of `$rid` in `?$rid={rid}&…`, undecoded, because SDKs expect the response to repeat it exactly.
pub(crate) fn request_id(query: &str) -> Option<&str> {
    let query = query.strip_prefix('?')?;
    let rid = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("$rid="))?;
    (!rid.is_empty()).then_some(rid)
}
