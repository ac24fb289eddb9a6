//! Rights over HTTPS: every route of the hub with every kind of caller, against a written table.

use std::collections::BTreeSet;
use std::path::Path;

use reqwest::{Method, Response};
use roost_harness::from_now;
use serde_json::Value;

use super::callers::{fill, identities, policies, rows, unauthenticated};
use crate::fixture::{FEEDBACK, NOTIFICATIONS, WAIT_TIMEOUT, cluster, owner};

/// Each route and the names of its [callers](super::callers::Caller). All others get 401, including unauthenticated
/// clients and other devices. `*` is anyone: the route is public, or its WebSocket asks for a credential.
pub(super) const RIGHTS: &str = "
GET    /devices                                                        O R W
POST   /devices                                                        O W
GET    /devices/{id}                                                   O R W
PUT    /devices/{id}                                                   O W
DELETE /devices/{id}                                                   O W
GET    /devices/{id}/modules                                           O R W d e
GET    /devices/{id}/modules/{mid}                                     O R W d e
PUT    /devices/{id}/modules/{mid}                                     O W d e
DELETE /devices/{id}/modules/{mid}                                     O W d e
GET    /devices/{id}/connection                                        O R W
GET    /devices/{id}/modules/{mid}/connection                          O R W
POST   /devices/keys/regenerate                                        O W
GET    /statistics/devices                                             O R W
GET    /statistics/service                                             O R W S
GET    /admin/export                                                   O R W
POST   /admin/import                                                   O W
GET    /twins/{id}                                                     O S
PATCH  /twins/{id}                                                     O S
PUT    /twins/{id}                                                     O S
GET    /twins/{id}/modules/{mid}                                       O S
PATCH  /twins/{id}/modules/{mid}                                       O S
PUT    /twins/{id}/modules/{mid}                                       O S
POST   /twins/{id}/methods                                             O S
POST   /twins/{id}/modules/{mid}/methods                               O S
POST   /twins/{id}/streams/{name}                                      O S
POST   /twins/{id}/modules/{mid}/streams/{name}                        O S
GET    /admin/streams                                                  O S
DELETE /admin/streams/{stream}                                         O S
POST   /devices/query                                                  O R W S
POST   /devices/{id}/messages/devicebound                              O S
DELETE /devices/{id}/commands                                          O S
GET    /devices/{id}/messages/queue                                    O S
GET    /devices/{id}/messages/deadletters                              O S
DELETE /devices/{id}/messages/deadletters                              O S
DELETE /devices/{id}/messages/deadletters/{sequence}                   O S
POST   /devices/{id}/messages/deadletters/{sequence}/resubmit          O S
GET    /messages/serviceBound/feedback                                 O S
DELETE /messages/serviceBound/feedback/{lock}                          O S
POST   /messages/serviceBound/feedback/{lock}/abandon                  O S
GET    /jobs/v2/query                                                  O S
GET    /jobs/v2/{id}                                                   O S
PUT    /jobs/v2/{id}                                                   O S
POST   /jobs/v2/{id}/cancel                                            O S
POST   /jobs/v2/{id}/pause                                             O S
POST   /jobs/v2/{id}/resume                                            O S
GET    /devices/{id}/jobs/{jobId}/files/{path}                         O P d e
GET    /devices/{id}/modules/{mid}/jobs/{jobId}/files/{path}           O P d e m
POST   /jobs/create                                                    O R W
GET    /jobs                                                           O R W
GET    /jobs/{id}                                                      O R W
DELETE /jobs/{id}                                                      O W
GET    /alarms                                                         O S
GET    /alarms/history                                                 O S
POST   /alarms/rules/{name}/devices/{id}/acknowledge                   O S
GET    /alarms/rules                                                   O S
GET    /alarms/rules/{name}                                            O S
PUT    /alarms/rules/{name}                                            O S
DELETE /alarms/rules/{name}                                            O S
GET    /alarms/rules/{name}/unjudged                                   O S
POST   /alarms/rules/{name}/raise                                      O S
POST   /alarms/acknowledge                                             O S
POST   /alarms/clear                                                   O S
POST   /alarms/notes                                                   O S
GET    /alarms/mutes                                                   O S
POST   /alarms/mutes                                                   O S
DELETE /alarms/mutes/{id}                                              O S
GET    /fleet/values                                                   O S
GET    /fleet/fields                                                   O S
GET    /measurements                                                   O S
GET    /measurements/{name}                                            O S
PUT    /measurements/{name}                                            O S
DELETE /measurements/{name}                                            O S
GET    /measurements/{name}/summaries                                  O S
DELETE /measurements/{name}/summaries                                  O S
GET    /decoders                                                       O S
GET    /decoders/{name}                                                O S
PUT    /decoders/{name}                                                O S
DELETE /decoders/{name}                                                O S
GET    /readings                                                       O S
GET    /devices/{id}/readings                                          O S
GET    /configurations                                                 O S
POST   /configurations/testQueries                                     O S
GET    /configurations/{id}                                            O S
PUT    /configurations/{id}                                            O S
DELETE /configurations/{id}                                            O S
GET    /twins/{id}/configurations                                      O S
GET    /twins/{id}/modules/{mid}/configurations                        O S
GET    /messages/events                                                O S
GET    /messages/events/partitions/{p}                                 O S
GET    /messages/events/consumerGroups/{cg}                            O S
PUT    /messages/events/consumerGroups/{cg}                            O S
DELETE /messages/events/consumerGroups/{cg}                            O S
GET    /messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint  O S
PUT    /messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint  O S
GET    /messages/events/kafkaGroups                                    O S
GET    /messages/events/kafkaGroups/{group}                            O S
DELETE /messages/events/kafkaGroups/{group}                            O S
POST   /messages/events/kafkaGroups/{group}/reset                      O S
POST   /devices/{id}/messages/events                                   O P d e
POST   /devices/{id}/modules/{mid}/messages/events                     O P d e m
GET    /devices/{id}/messages/devicebound                              O P d e
DELETE /devices/{id}/messages/devicebound/{lock}                       O P d e
POST   /devices/{id}/messages/devicebound/{lock}/abandon               O P d e
POST   /devices/{id}/files                                             O P d e
POST   /devices/{id}/files/notifications                               O P d e
POST   /devices/{id}/files/notifications/{correlationId}               O P d e
PUT    /files/{path}                                                   O S
GET    /files/{path}                                                   O S
HEAD   /files/{path}                                                   O S
DELETE /files/{path}                                                   O S
GET    /messages/serviceBound/fileNotifications                        O S
DELETE /messages/serviceBound/fileNotifications/{lock}                 O S
POST   /messages/serviceBound/fileNotifications/{lock}/abandon         O S
GET    /admin/files                                                    O S
GET    /admin/files/{path}                                             O S
PUT    /admin/files/{path}                                             O S
DELETE /admin/files/{path}                                             O S
GET    /admin/files-status                                             O S
GET    /admin/backup/hub                                               O
GET    /admin/backup/partitions/{p}/rows                               O
GET    /admin/backup/partitions/{p}/events                             O
GET    /admin/cluster                                                  O
GET    /admin/cluster/partitions/{p}/checksums                         O
POST   /admin/cluster/nodes                                            O
DELETE /admin/cluster/nodes/{id}                                       O
GET    /admin/cluster/nodes/{id}/drain                                 O
PUT    /admin/cluster/nodes/{id}/drain                                 O
DELETE /admin/cluster/nodes/{id}/drain                                 O
GET    /admin/cluster/upgrade                                          O
POST   /admin/cluster/upgrade                                          O
POST   /admin/cluster/key                                              O
GET    /admin/hubs                                                     O
POST   /admin/hubs                                                     O
DELETE /admin/hubs/{name}                                              O
GET    /admin/hubs/{name}/move                                         O
POST   /admin/hubs/{name}/move                                         O
DELETE /admin/hubs/{name}/move                                         O
PUT    /admin/hubs/{name}/addresses/{ip}                               O
DELETE /admin/hubs/{name}/addresses/{ip}                               O
POST   /admin/hubs/{name}/addresses/{ip}/move                          O
GET    /admin/backup/partitions/{p}/files                              O
GET    /admin/backup/partitions/{p}/log                                O
GET    /admin/backup/slots                                             O
GET    /admin/backup/slots/{name}                                      O
PUT    /admin/backup/slots/{name}                                      O
DELETE /admin/backup/slots/{name}                                      O
DELETE /admin/backup/warning                                           O
POST   /admin/backup/hold                                              O
GET    /admin/backup/record                                            O
POST   /admin/restore                                                  O
GET    /admin/hubs/{name}/rescue                                       O
POST   /admin/hubs/{name}/rescue                                       O
GET    /admin/hubs/{name}/standby                                      O
PUT    /admin/hubs/{name}/standby                                      O
PATCH  /admin/hubs/{name}/standby                                      O
DELETE /admin/hubs/{name}/standby                                      O
POST   /admin/hubs/{name}/standby/promote                              O
GET    /admin/hub/standby                                              O
PUT    /admin/hub/standby                                              O
POST   /admin/hub/standby/peer                                         O
POST   /admin/hub/standby/events/{p}                                   O
POST   /admin/hub/demote                                               O
POST   /admin/hub/confirm                                              O
GET    /admin/hubs/{name}/ceilings                                     O
PATCH  /admin/hubs/{name}/ceilings                                     O
DELETE /admin/hubs/{name}/aliases/{alias}                              O
GET    /admin/addresses                                                O
POST   /admin/addresses/spread                                         O
GET    /admin/hub/certificate                                          O
PUT    /admin/hub/certificate                                          O
DELETE /admin/hub/certificate                                          O
GET    /admin/hub                                                      O
PATCH  /admin/hub                                                      O
GET    /admin/routing                                                  O
PUT    /admin/routing                                                  O
GET    /admin/routing/health                                           O
POST   /admin/routing/endpoints/{name}/test                            O
POST   /admin/routing/endpoints/{name}/skip                            O
GET    /admin/routing/endpoints/{name}/deadLetters                     O
POST   /admin/routing/endpoints/{name}/deadLetters/resend              O
POST   /admin/routing/routes/$testnew                                  O
POST   /admin/routing/routes/$testall                                  O
GET    /admin/policies                                                 O
GET    /admin/policies/{name}                                          O
PUT    /admin/policies/{name}                                          O
DELETE /admin/policies/{name}                                          O
POST   /admin/policies/{name}/keys/{key}/regenerate                    O
GET    /admin/certificates                                             O
GET    /admin/certificates/{name}                                      O
PUT    /admin/certificates/{name}                                      O
DELETE /admin/certificates/{name}                                      O
POST   /admin/certificates/{name}/verification-code                    O
POST   /admin/certificates/{name}/verify                               O
PUT    /admin/certificates/{name}/crl                                  O
GET    /admin/issuances                                                O
GET    /admin/certificates/{name}/issuance                             O
PUT    /admin/certificates/{name}/issuance                             O
PUT    /admin/certificates/{name}/issuance/chain                       O
GET    /admin/certificates/{name}/issued                               O R W
GET    /admin/certificates/{name}/dependents                           O
GET    /devices/{id}/certificates                                      O R W
POST   /devices/{id}/certificates/revoke                               O W
GET    /.well-known/est/cacerts                                        *
GET    /.well-known/est/{ca}/cacerts                                   *
GET    /.well-known/est/csrattrs                                       *
GET    /.well-known/est/{ca}/csrattrs                                  *
POST   /.well-known/est/simpleenroll
POST   /.well-known/est/{ca}/simpleenroll
POST   /.well-known/est/simplereenroll
POST   /.well-known/est/{ca}/simplereenroll
GET    /admin/cluster/healing                                          O
PUT    /admin/cluster/healing                                          O
GET    /admin/cluster/damaged-events                                   O
POST   /admin/cluster/damaged-events/skip                              O
POST   /devices/{id}/modules/$edgeHub/devicesAndModulesInTargetDeviceScope e
POST   /devices/{id}/modules/$edgeHub/getDeviceAndModuleOnBehalfOf     e
GET    /devices/{id}/modules/$edgeHub/devicesAndModulesInDeviceScope   e
GET    /devices/{id}/modules/$edgeHub/deviceAndModuleInDeviceScope     e
POST   /devices/{id}/modules/$edgeHub/getModulesOnTargetDevice         e
POST   /devices/{id}/modules/$edgeHub/getModuleOnBehalfOf              e
PUT    /devices/{id}/modules/$edgeHub/putModuleOnBehalfOf              e
POST   /devices/{id}/modules/$edgeHub/deleteModuleOnBehalfOf           e
GET    /admin/profiles                                                 O R W
GET    /admin/profiles/{name}                                          O R W
PUT    /admin/profiles/{name}                                          O
DELETE /admin/profiles/{name}                                          O
GET    /devices/{id}/mqtt                                              O R W
PUT    /devices/{id}/mqtt                                              O W
GET    /messages/retained                                              O S
DELETE /messages/retained                                              O S
POST   /enrollments/query                                              O R W
POST   /enrollments                                                    O W
GET    /enrollments/{id}                                               O R W
PUT    /enrollments/{id}                                               O W
DELETE /enrollments/{id}                                               O W
POST   /enrollments/{id}/attestationmechanism                          O W
POST   /enrollmentGroups/query                                         O R W
POST   /enrollmentGroups                                               O W
GET    /enrollmentGroups/{id}                                          O R W
PUT    /enrollmentGroups/{id}                                          O W
DELETE /enrollmentGroups/{id}                                          O W
POST   /enrollmentGroups/{id}/attestationmechanism                     O W
GET    /registrations/{id}                                             O R W
DELETE /registrations/{id}                                             O W
POST   /registrations/{id}/query                                       O R W
GET    /admin/provisioning                                             O R W
PATCH  /admin/provisioning                                             O
PUT    /admin/provisioning/links/{name}                                O
DELETE /admin/provisioning/links/{name}                                O
GET    /admin/provisioning/registrations                               O R W
PUT    /{scope}/registrations/{id}/register
GET    /{scope}/registrations/{id}/operations/{operation}
POST   /{scope}/registrations/{id}
GET    /digitaltwins/{id}                                              O S
PATCH  /digitaltwins/{id}                                              O S
POST   /digitaltwins/{id}/commands/{command}                           O S
POST   /digitaltwins/{id}/components/{component}/commands/{command}    O S
POST   /devices/{id}/applyConfigurationContent                         O S
GET    /admin/events                                                   O R W
GET    /admin/whoami                                                   O S P R W
GET    /admin/connection-info                                          O R W
GET    /admin/issuers                                                  O
GET    /admin/issuers/{name}                                           O
PUT    /admin/issuers/{name}                                           O
DELETE /admin/issuers/{name}                                           O
POST   /admin/token-test                                               O
GET    /admin/roles                                                    O
POST   /admin/roles                                                    O
DELETE /admin/roles                                                    O
GET    /admin/users                                                    O
GET    /admin/blocked-users                                            O
POST   /admin/blocked-users                                            O
DELETE /admin/blocked-users                                            O
GET    /admin/sign-in                                                  *
GET    /admin/overview                                                 O R W
GET    /devices/{id}/telemetry                                         O S
GET    /devices/{id}/telemetry/latest                                  O S
GET    /devices/{id}/telemetry/series                                  O S
GET    /devices/{id}/modules/{mid}/telemetry                           O S
GET    /devices/{id}/modules/{mid}/telemetry/latest                    O S
GET    /devices/{id}/modules/{mid}/telemetry/series                    O S
GET    /admin/overview/history                                          O R W
GET    /admin/outages                                                   O R W
GET    /admin/problems                                                  O R W
GET    /admin/limits                                                    O R W
GET    /devices/{id}/mqtt/subscriptions                                 O R W
GET    /admin/hub/served-certificate                                    O
GET    /messages/events/merged                                         O S
GET    /messages/events/lag                                            O S
GET    /$iothub/websocket                                              *
GET    /$servicebus/websocket                                          *
GET    /bridges/{hub}/{node}/{stream}/{side}                           *
";

/// Irreversible routes that any authorized request would trigger.
pub(super) const NOT_CALLED: [&str; 3] = [
    "/admin/cluster/upgrade",
    "/admin/cluster/key",
    "/admin/hub/demote",
];

/// No identity has this entity tag, so an authorized DELETE removes nothing.
pub(super) const UNKNOWN_ETAG: &str = "\"bm9uZQ==\"";

const LAMP: &str = "rights-lamp";

/// Returns the routes in the generated OpenAPI document.
pub(super) fn routes() -> BTreeSet<(String, String)> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
    let page: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let items = page["paths"].as_object().unwrap().iter();
    let routes = items.flat_map(|(path, item)| {
        let methods = item.as_object().unwrap().keys();
        methods.map(move |method| (method.to_uppercase(), path.clone()))
    });
    routes.collect()
}

#[test]
fn every_route_has_a_row_in_the_rights_table() {
    let routes = routes();
    let rows = rows(RIGHTS).into_keys().collect();
    let missing: Vec<_> = routes.difference(&rows).collect();
    let gone: Vec<_> = rows.difference(&routes).collect();
    assert!(missing.is_empty(), "without a row: {missing:?}");
    assert!(gone.is_empty(), "without a route: {gone:?}");
}

/// Abandons the feedback or file notification that a read has locked, so that other tests need not wait for it.
async fn abandon_feedback(path: &str, response: &Response) {
    let lock = response
        .headers()
        .get("ETag")
        .and_then(|tag| tag.to_str().ok());
    if let Some(lock) = lock.filter(|_| path.starts_with("/messages/serviceBound/")) {
        let path = format!("{path}/{}/abandon", lock.trim_matches('"'));
        let back = owner(0).authorized(Method::POST, &path).send().await;
        assert_eq!(back.unwrap().status(), 204);
    }
}

#[tokio::test]
async fn every_caller_has_exactly_the_rights_in_the_table() {
    // Some of the calls lock feedback or file notifications.
    let _guard = (FEEDBACK.lock().await, NOTIFICATIONS.lock().await);
    let _ = cluster();
    let devices = identities(LAMP, "rights-edge").await;
    let policies = policies(LAMP).await;
    let unauthenticated = unauthenticated(LAMP);
    let callers = devices.iter().chain(&policies).chain(&unauthenticated);
    let mut refused = 0;
    let mut allowed = 0;
    let mut wrong = Vec::new();
    for (index, caller) in callers.enumerate() {
        let client = owner(index % 3);
        for ((method, template), allowed_callers) in &rows(RIGHTS) {
            let is_allowed = allowed_callers.contains("*") || allowed_callers.contains(caller.name);
            if is_allowed && NOT_CALLED.contains(&template.as_str()) {
                continue;
            }
            let path = fill(template, caller.device);
            let request = client.request(method.parse().unwrap(), &path);
            let mut request = request.header("If-Match", UNKNOWN_ETAG);
            if let Some(token) = &caller.token {
                request = request.header("Authorization", token);
            }
            let response = request.send().await.unwrap();
            if (response.status() != 401) != is_allowed {
                wrong.push(format!(
                    "{}: {method} {path}: {}",
                    caller.name,
                    response.status()
                ));
            }
            allowed += usize::from(is_allowed);
            refused += usize::from(!is_allowed);
            abandon_feedback(&path, &response).await;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    println!("{refused} calls refused, {allowed} calls allowed");
}

#[tokio::test]
async fn a_token_for_one_device_or_path_does_not_reach_the_fleet() {
    let client = owner(0);
    for (resource, method, path, status) in [
        ("", Method::GET, "/fleet/values?device=scoped", 200),
        ("fleet", Method::GET, "/fleet/values", 401),
        ("fleet", Method::GET, "/fleet/fields", 401),
        ("readings", Method::GET, "/readings?measurement=t", 401),
        (
            "devices/scoped",
            Method::GET,
            "/fleet/values?device=scoped",
            401,
        ),
        ("devices/scoped", Method::POST, "/alarms/clear", 401),
        ("alarms/rules/a", Method::POST, "/alarms/mutes", 401),
        (
            "devices/scoped",
            Method::GET,
            "/devices/scoped/certificates",
            404,
        ),
        (
            "devices/scoped",
            Method::POST,
            "/devices/other/certificates/revoke",
            401,
        ),
    ] {
        let path_of_token = Vec::from_iter(resource.split_terminator('/'));
        let token = client.token(&path_of_token, from_now(WAIT_TIMEOUT.limit));
        let request = client.request(method, path).header("Authorization", token);
        assert_eq!(
            request.send().await.unwrap().status().as_u16(),
            status,
            "{resource}: {path}"
        );
    }
}
