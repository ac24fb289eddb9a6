//! The routes that the dashboard's listener forwards.

use crate::route::Route;

/// How a route's successful response is post-processed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResponseHandling {
    Unchanged,
    WithoutKeys,
    Download,
}

/// Routes whose responses hold no secret, by method and template.
const UNCHANGED: &[(&str, &str)] = &[
    ("DELETE", "/devices/{id}"),
    ("GET", "/devices/{id}/connection"),
    ("GET", "/devices/{id}/modules/{mid}/connection"),
    ("POST", "/devices/query"),
    ("POST", "/devices/{id}/messages/devicebound"),
    ("DELETE", "/devices/{id}/commands"),
    ("GET", "/devices/{id}/messages/queue"),
    ("GET", "/devices/{id}/messages/deadletters"),
    ("DELETE", "/devices/{id}/messages/deadletters/{sequence}"),
    (
        "POST",
        "/devices/{id}/messages/deadletters/{sequence}/resubmit",
    ),
    ("GET", "/twins/{id}"),
    ("PATCH", "/twins/{id}"),
    ("POST", "/twins/{id}/methods"),
    ("GET", "/twins/{id}/modules/{mid}"),
    ("PATCH", "/twins/{id}/modules/{mid}"),
    ("POST", "/twins/{id}/modules/{mid}/methods"),
    ("GET", "/jobs/v2/query"),
    ("GET", "/jobs/v2/{id}"),
    ("POST", "/jobs/v2/{id}/cancel"),
    ("POST", "/jobs/v2/{id}/pause"),
    ("POST", "/jobs/v2/{id}/resume"),
    ("GET", "/alarms"),
    ("GET", "/alarms/history"),
    ("POST", "/alarms/rules/{name}/devices/{id}/acknowledge"),
    ("GET", "/alarms/rules"),
    ("GET", "/admin/backup/slots"),
    ("GET", "/alarms/rules/{name}"),
    ("PUT", "/alarms/rules/{name}"),
    ("DELETE", "/alarms/rules/{name}"),
    ("GET", "/alarms/rules/{name}/unjudged"),
    ("POST", "/alarms/rules/{name}/raise"),
    ("POST", "/alarms/acknowledge"),
    ("POST", "/alarms/clear"),
    ("POST", "/alarms/notes"),
    ("GET", "/alarms/mutes"),
    ("POST", "/alarms/mutes"),
    ("DELETE", "/alarms/mutes/{id}"),
    ("GET", "/fleet/values"),
    ("GET", "/fleet/fields"),
    ("GET", "/readings"),
    ("GET", "/measurements"),
    ("GET", "/measurements/{name}"),
    ("PUT", "/measurements/{name}"),
    ("DELETE", "/measurements/{name}"),
    ("GET", "/configurations"),
    ("GET", "/configurations/{id}"),
    ("GET", "/admin/routing"),
    ("GET", "/admin/routing/health"),
    ("GET", "/admin/routing/endpoints/{name}/deadLetters"),
    ("POST", "/admin/routing/endpoints/{name}/deadLetters/resend"),
    ("GET", "/admin/files"),
    ("GET", "/admin/files-status"),
    ("DELETE", "/admin/files/{path}"),
    ("GET", "/admin/streams"),
    ("DELETE", "/admin/streams/{stream}"),
    ("GET", "/admin/cluster"),
    ("GET", "/admin/hubs"),
    ("GET", "/admin/hubs/{name}/standby"),
    ("GET", "/admin/addresses"),
    ("GET", "/admin/certificates"),
    ("GET", "/admin/certificates/{name}"),
    ("PUT", "/admin/certificates/{name}"),
    ("DELETE", "/admin/certificates/{name}"),
    ("POST", "/admin/certificates/{name}/verification-code"),
    ("POST", "/admin/certificates/{name}/verify"),
    ("PUT", "/admin/certificates/{name}/crl"),
    ("GET", "/admin/issuances"),
    ("GET", "/admin/certificates/{name}/issuance"),
    ("PUT", "/admin/certificates/{name}/issuance"),
    ("PUT", "/admin/certificates/{name}/issuance/chain"),
    ("GET", "/admin/certificates/{name}/issued"),
    ("GET", "/devices/{id}/certificates"),
    ("POST", "/devices/{id}/certificates/revoke"),
    ("GET", "/admin/issuers"),
    ("GET", "/admin/issuers/{name}"),
    ("PUT", "/admin/issuers/{name}"),
    ("DELETE", "/admin/issuers/{name}"),
    ("GET", "/admin/roles"),
    ("POST", "/admin/roles"),
    ("DELETE", "/admin/roles"),
    ("GET", "/admin/users"),
    ("GET", "/admin/blocked-users"),
    ("POST", "/admin/blocked-users"),
    ("DELETE", "/admin/blocked-users"),
    ("GET", "/admin/hub/certificate"),
    ("GET", "/admin/overview"),
    ("GET", "/admin/events"),
    ("GET", "/devices/{id}/readings"),
    ("GET", "/devices/{id}/telemetry"),
    ("GET", "/devices/{id}/telemetry/latest"),
    ("GET", "/devices/{id}/telemetry/series"),
    ("GET", "/devices/{id}/modules/{mid}/telemetry"),
    ("GET", "/devices/{id}/modules/{mid}/telemetry/latest"),
    ("GET", "/devices/{id}/modules/{mid}/telemetry/series"),
    ("GET", "/messages/events/merged"),
    ("GET", "/messages/events/lag"),
    ("GET", "/devices/{id}/mqtt"),
    ("GET", "/admin/profiles"),
    ("GET", "/admin/provisioning"),
    ("GET", "/admin/provisioning/registrations"),
    ("PATCH", "/admin/provisioning"),
    ("POST", "/enrollments"),
    ("POST", "/enrollmentGroups"),
    ("DELETE", "/enrollments/{id}"),
    ("DELETE", "/enrollmentGroups/{id}"),
    ("POST", "/devices"),
    ("POST", "/admin/import"),
    ("DELETE", "/devices/{id}/modules/{mid}"),
    ("PUT", "/twins/{id}"),
    ("PUT", "/twins/{id}/modules/{mid}"),
    ("PUT", "/devices/{id}/mqtt"),
    ("GET", "/devices/{id}/mqtt/subscriptions"),
    ("GET", "/messages/retained"),
    ("DELETE", "/messages/retained"),
    ("PUT", "/admin/files/{path}"),
    ("PUT", "/jobs/v2/{id}"),
    ("PUT", "/configurations/{id}"),
    ("DELETE", "/configurations/{id}"),
    ("POST", "/configurations/testQueries"),
    ("GET", "/twins/{id}/configurations"),
    ("PUT", "/admin/routing"),
    ("POST", "/admin/routing/routes/$testnew"),
    ("POST", "/admin/routing/routes/$testall"),
    ("POST", "/admin/routing/endpoints/{name}/skip"),
    ("GET", "/admin/hub"),
    ("PATCH", "/admin/hub"),
    ("GET", "/admin/hub/served-certificate"),
    ("GET", "/admin/whoami"),
    ("GET", "/admin/connection-info"),
    ("GET", "/admin/problems"),
    ("GET", "/admin/limits"),
    ("GET", "/admin/overview/history"),
    ("GET", "/admin/outages"),
    ("GET", "/statistics/devices"),
    ("GET", "/statistics/service"),
    ("GET", "/messages/events"),
    ("PUT", "/messages/events/consumerGroups/{cg}"),
    ("DELETE", "/messages/events/consumerGroups/{cg}"),
];

/// Routes whose responses can hold keys.
const WITH_KEYS: &[(&str, &str)] = &[
    ("GET", "/devices"),
    ("GET", "/devices/{id}"),
    ("PUT", "/devices/{id}"),
    ("GET", "/devices/{id}/modules"),
    ("GET", "/devices/{id}/modules/{mid}"),
    ("PUT", "/devices/{id}/modules/{mid}"),
    ("POST", "/devices/keys/regenerate"),
    ("GET", "/enrollments/{id}"),
    ("GET", "/enrollmentGroups/{id}"),
    ("GET", "/admin/policies"),
    ("GET", "/admin/policies/{name}"),
    ("POST", "/enrollments/query"),
    ("PUT", "/enrollments/{id}"),
    ("POST", "/enrollments/{id}/attestationmechanism"),
    ("POST", "/enrollmentGroups/query"),
    ("PUT", "/enrollmentGroups/{id}"),
    ("POST", "/enrollmentGroups/{id}/attestationmechanism"),
];

/// Returns `None` for a route that the dashboard does not expose. A new route is not exposed until its response has
/// been checked for secrets.
pub(super) fn response_handling(route: &Route) -> Option<ResponseHandling> {
    match (route.method.as_str(), route.template) {
        ("GET", "/admin/files/{path}") => Some(ResponseHandling::Download),
        key if WITH_KEYS.contains(&key) => Some(ResponseHandling::WithoutKeys),
        key if UNCHANGED.contains(&key) => Some(ResponseHandling::Unchanged),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{UNCHANGED, WITH_KEYS};
    use crate::route;

    #[test]
    fn every_offered_route_exists_and_checks_a_policy() {
        for key in UNCHANGED.iter().chain(WITH_KEYS) {
            let mut routes = route::all();
            let route = routes.find(|route| (route.method.as_str(), route.template) == *key);
            let is_guarded = route.is_some_and(|route| route.access.actions().is_some());
            assert!(is_guarded, "{key:?}");
        }
    }
}
