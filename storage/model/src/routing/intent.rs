//! Refuses routes and enrichments that are valid but are almost certainly mistakes.
//!
//! Only new and changed ones are checked, so that a routing document stored by an earlier release can still be edited.

mod unmatched;

use super::document::{InvalidRouting, Routing};
use super::route::Route;
use crate::condition::Condition;
use crate::nearest::{Reach, nearest};

/// The common system properties, as conditions name them.
pub const SYSTEM_NAMES: [&str; 10] = [
    "connectionDeviceId",
    "connectionModuleId",
    "connectionDeviceGenerationId",
    "connectionAuthMethod",
    "enqueuedTime",
    "messageId",
    "correlationId",
    "userId",
    "contentType",
    "contentEncoding",
];
/// Aliases of system properties elsewhere in IoT Hub, each with the property's name in conditions.
const ALIASES: [(&str, &str); 7] = [
    ("deviceId", "connectionDeviceId"),
    ("moduleId", "connectionModuleId"),
    ("iothub-connection-device-id", "connectionDeviceId"),
    ("iothub-connection-module-id", "connectionModuleId"),
    ("iothub-enqueuedtime", "enqueuedTime"),
    (".ct", "contentType"),
    (".ce", "contentEncoding"),
];

#[derive(Debug, thiserror::Error)]
enum Mistake {
    #[error(
        "the condition is {0}, which is never true; compare it with something, or remove the quotes around it"
    )]
    NeverTrue(String),
    #[error("{0:.64} is not a number: write it without a unit, as in -18 or 0.5")]
    NotANumber(String),
    #[error("there is no system property ${given:.64}, did you mean ${suggestion}?")]
    UnknownProperty {
        given: String,
        suggestion: &'static str,
    },
    #[error(
        "the value {0:.64} would be added as literal text; only $iothubname and paths that begin with $twin. are replaced"
    )]
    NotReplaced(String),
    #[error(
        "the value {0:.64} would be added as literal text, did you mean $twin{0:.64}? Use single quotes so that the shell does not expand $twin"
    )]
    MissingTwinPrefix(String),
}

/// Checks the conditions and enrichment values that are new relative to `stored`.
pub(super) fn check(document: &Routing, stored: &Routing) -> Result<(), InvalidRouting> {
    for route in document.all_routes() {
        let is_stored = stored
            .all_routes()
            .any(|old| old.filter().condition == route.filter().condition);
        if let Some(mistake) = (!is_stored).then(|| condition_mistake(route)).flatten() {
            return Err(InvalidRouting::of("route", &route.name, mistake));
        }
    }
    for enrichment in &document.enrichments {
        let is_stored = stored
            .enrichments
            .iter()
            .any(|old| old.value == enrichment.value);
        if let Some(mistake) = (!is_stored)
            .then(|| value_mistake(&enrichment.value))
            .flatten()
        {
            return Err(InvalidRouting::of("enrichment", &enrichment.key, mistake));
        }
    }
    Ok(())
}

fn condition_mistake(route: &Route) -> Option<Mistake> {
    mistake_in(&route.compile().ok()?)
}

/// Describes the mistake for which a new route with this condition would be refused.
pub(crate) fn describe_mistake(condition: &Condition) -> Option<String> {
    mistake_in(condition).map(|mistake| mistake.to_string())
}

fn mistake_in(condition: &Condition) -> Option<Mistake> {
    if let Some(result) = condition.non_boolean_type() {
        return Some(Mistake::NeverTrue(result));
    }
    if let Some(word) = &condition.malformed_number {
        return Some(Mistake::NotANumber(word.clone()));
    }
    condition.system_names().iter().find_map(|given| {
        let suggestion =
            system_name(given).filter(|suggestion| !suggestion.eq_ignore_ascii_case(given))?;
        let given = given.clone();
        Some(Mistake::UnknownProperty { given, suggestion })
    })
}

fn value_mistake(value: &str) -> Option<Mistake> {
    if value.starts_with(".tags.") || value.starts_with(".properties.") {
        return Some(Mistake::MissingTwinPrefix(value.to_owned()));
    }
    let name = value.strip_prefix('$').filter(|name| name.len() <= 256)?;
    let is_mistyped_hub = !name.eq_ignore_ascii_case("iothubname")
        && nearest(name, ["iothubname"], Reach::Mistyped).is_some();
    let is_body = name.to_ascii_lowercase().starts_with("body.");
    (is_mistyped_hub || is_body || system_name(name).is_some())
        .then(|| Mistake::NotReplaced(value.to_owned()))
}

/// Returns the system property that `given` names or resembles.
fn system_name(given: &str) -> Option<&'static str> {
    let exact = SYSTEM_NAMES.map(|name| (name, name)).into_iter();
    let known = exact
        .chain(ALIASES)
        .find_map(|(name, suggestion)| name.eq_ignore_ascii_case(given).then_some(suggestion));
    known.or_else(|| nearest(given, SYSTEM_NAMES, Reach::Mistyped))
}
