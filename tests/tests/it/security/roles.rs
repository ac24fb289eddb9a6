//! Roles: every operation of the OpenAPI document and every AMQP service link, with a policy of each role.

use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::performative::Attach;
use roost_amqp::codec::{Map, Role as LinkRole};
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;
use roost_model::{ConnectionString, HubName, Role, SymmetricKey, encode_resource, sign};
use serde_json::{Value, json};

use super::callers::{fill, rows};
use super::permissions::{NOT_CALLED, RIGHTS, UNKNOWN_ETAG, routes};
use super::tools::{expect, expect_error};
use crate::fixture::{TestCluster, WAIT_TIMEOUT};

/// Each path prefix, the roles that may read it, and those that may write it. The first matching row applies.
///
/// `r` reader, `c` consumer, `t` twin-contributor, `g` registry-contributor, `C` contributor, `u` tunnel-user, `o` owner.
const ROLES: &str = "
/admin/whoami                                       rctgCuo -
/admin/cluster                                      -       -
/admin/hubs                                         -       -
/admin/addresses                                    -       -
/admin/restore                                      -       -
/admin/events                                       rtgCo   -
/admin/connection-info                              rtgCo   -
/admin/overview                                     rtgCo   -
/admin/problems                                     rtgCo   -
/admin/outages                                      rtgCo   -
/admin/limits                                       rtgCo   -
/admin/routing/health                               rtgCo   -
/admin/files-status                                 rtgCo   -
/admin/files                                        cCo     Co
/admin/export                                       gCo     -
/admin/import                                       -       gCo
/admin/profiles                                     rtgCo   o
/admin/provisioning                                 rtgCo   o
/admin/certificates/{name}/issued                   rtgCo   -
/admin                                              o       o
/files                                              cCo     Co
/twins/{id}/streams                                 -       uo
/twins/{id}/methods                                 -       Co
/twins                                              rtgCo   tCo
/digitaltwins/{id}/                                 -       Co
/digitaltwins                                       rtgCo   tCo
/devices/{id}/messages                              Co      Co
/devices/{id}/commands                              -       Co
/devices/{id}/telemetry                             rctgCo  -
/devices/{id}/readings                              rctgCo  -
/devices/{id}/applyConfigurationContent             -       Co
/devices                                            rtgCo   gCo
/statistics                                         rtgCo   -
/enrollment                                         rtgCo   gCo
/registrations                                      rtgCo   gCo
/jobs/v2                                            rtgCo   Co
/jobs                                               rtgCo   gCo
/configurations                                     rtgCo   Co
/alarms/rules/{name}/devices                        -       tCo
/alarms/rules                                       rtgCo   Co
/alarms                                             rtgCo   tCo
/fleet                                              rtgCo   -
/measurements                                       rtgCo   Co
/decoders                                           rtgCo   Co
/readings                                           rtgCo   -
/messages/serviceBound                              cCo     cCo
/messages/events/consumerGroups/{cg}/partitions     rctgCo  cCo
/messages                                           rctgCo  Co
";

/// The letters of [`Role::ALL`].
const LETTERS: &str = "rctgCuo";
const LAMP: &str = "lamp";
const UNAUTHORIZED: &str = "amqp:unauthorized-access";

/// Returns the letters of the roles that may call an operation of the service API.
fn allowed_roles(method: &str, template: &str) -> &'static str {
    let path = template.replace("/modules/{mid}", "");
    let is_read = matches!(method, "GET" | "HEAD")
        || path.ends_with("/query")
        || path.ends_with("/testQueries");
    let mut rows = ROLES
        .trim()
        .lines()
        .map(|row| Vec::from_iter(row.split_whitespace()));
    let row = rows.find(|row| path.starts_with(row[0])).expect(template);
    if is_read { row[1] } else { row[2] }
}

/// The key of every policy, identity and enrollment that the test creates.
fn key() -> SymmetricKey {
    SymmetricKey::from_bytes(vec![0x51; 32]).unwrap()
}

struct Hub {
    cluster: TestCluster,
    name: HubName,
}

impl Hub {
    /// Starts a hub that has a policy for each role, and one of everything that has keys.
    async fn start() -> Hub {
        let cluster = TestCluster::start("roles", 1, &[]).await;
        let caller = cluster.call(Method::GET, "/admin/whoami", None).await;
        let name = HubName::parse(caller["hub"].as_str().unwrap()).unwrap();
        let hub = Hub { cluster, name };
        for role in Role::ALL {
            hub.put_policy(role.name(), &[role.name()]).await;
        }
        let limited = json!({ "roles": ["contributor"], "customers": ["a"], "primaryKey": key().to_base64() });
        hub.cluster
            .call(Method::PUT, "/admin/policies/limited", Some(&limited))
            .await;
        let other = SymmetricKey::from_bytes(vec![0x52; 32]).unwrap();
        let keys = json!({ "primaryKey": key().to_base64(), "secondaryKey": other.to_base64() });
        let identity = json!({ "authentication": { "type": "sas", "symmetricKey": keys } });
        let attestation = json!({ "type": "symmetricKey", "symmetricKey": keys });
        let enrollment = json!({ "registrationId": LAMP, "attestation": attestation });
        let group = json!({ "enrollmentGroupId": LAMP, "attestation": attestation });
        for (path, body) in [
            ("/devices/lamp", &identity),
            ("/devices/lamp/modules/module", &identity),
            ("/enrollments/lamp", &enrollment),
            ("/enrollmentGroups/lamp", &group),
        ] {
            hub.cluster.call(Method::PUT, path, Some(body)).await;
        }
        hub
    }

    async fn put_policy(&self, name: &str, roles: &[&str]) {
        let body = json!({ "roles": roles, "primaryKey": key().to_base64() });
        let path = format!("/admin/policies/{name}");
        let policy = self.cluster.call(Method::PUT, &path, Some(&body)).await;
        assert_eq!(policy["roles"], body["roles"]);
    }

    fn token(&self, policy: &str) -> String {
        let expires = from_now(Duration::from_secs(3600));
        sign(
            &encode_resource(&self.name, &[]),
            &key(),
            expires,
            Some(policy),
        )
    }

    fn request(&self, policy: &str, method: Method, path: &str) -> reqwest::RequestBuilder {
        self.cluster
            .owner()
            .request(method, path)
            .header("Authorization", self.token(policy))
    }

    fn connect(&self, policy: &str) -> Peer {
        let address = self.cluster.node(1).amqp_address();
        let mut peer =
            Peer::open(address, self.cluster.trust().config(), WAIT_TIMEOUT.limit).unwrap();
        assert_eq!(peer.put_token(&self.token(policy)).unwrap(), 200);
        peer
    }

    fn partition(&self) -> String {
        format!(
            "{}/ConsumerGroups/$Default/Partitions/0",
            self.name.event_stream()
        )
    }
}

#[tokio::test]
async fn a_role_allows_its_operations_and_links_and_nothing_else() {
    let mut hub = Hub::start().await;
    check_keys(&hub).await;
    check_operations(&hub).await;
    check_mutes(&hub).await;
    check_revocation(&hub).await;
    check_links(&hub);
    check_commands(&hub).await;

    hub.cluster.restart().await;
    let caller = expect(
        200,
        hub.request("tunnel-user", Method::GET, "/admin/whoami"),
    )
    .await;
    assert_eq!(caller["actions"], json!(["open-tunnels"]));
}

async fn check_keys(hub: &Hub) {
    let secret = key().to_base64();
    let has_key = |body: Value| body.to_string().contains(&secret);
    for path in [
        "/devices",
        "/devices/lamp",
        "/devices/lamp/modules",
        "/devices/lamp/modules/module",
    ] {
        let read = |policy| expect(200, hub.request(policy, Method::GET, path));
        assert!(has_key(read("registry-contributor").await), "{path}");
        assert!(!has_key(read("reader").await), "{path}");
    }
    for query in ["SELECT * FROM devices", "SELECT * FROM devices.modules"] {
        let request = hub.request("reader", Method::POST, "/devices/query");
        assert!(!has_key(
            expect(200, request.json(&json!({ "query": query }))).await
        ));
    }
    for kind in ["enrollments", "enrollmentGroups"] {
        let path = format!("/{kind}/query?includeKeys=true");
        let refusal = expect(401, hub.request("reader", Method::POST, &path)).await;
        assert!(
            refusal.to_string().contains("registry-contributor"),
            "{refusal}"
        );
    }
}

/// Muting all devices of a rule, or ending such a mute, needs the right to change the rule.
async fn check_mutes(hub: &Hub) {
    let rule = json!({ "silentFor": "1h" });
    hub.cluster
        .call(Method::PUT, "/alarms/rules/quiet", Some(&rule))
        .await;
    let mute = |policy: &str, body: &Value| {
        hub.request(policy, Method::POST, "/alarms/mutes")
            .json(body)
    };
    let mut body = json!({ "rule": "quiet", "duration": "1h" });
    expect(401, mute("twin-contributor", &body)).await;
    let created = expect(200, mute("contributor", &body)).await;
    let path = format!("/alarms/mutes/{}", created["id"]);
    expect(401, hub.request("twin-contributor", Method::DELETE, &path)).await;
    body["deviceIds"] = json!([]);
    expect(400, mute("twin-contributor", &body)).await;
    body["deviceIds"] = json!([LAMP]);
    expect(200, mute("twin-contributor", &body)).await;
}

async fn check_operations(hub: &Hub) {
    assert_eq!(Role::ALL.len(), LETTERS.len());
    let client = hub.cluster.owner();
    let rights = rows(RIGHTS);
    let mut wrong = Vec::new();
    for (role, letter) in Role::ALL.iter().zip(LETTERS.chars()) {
        for route in routes() {
            let (method, template) = &route;
            let callers = &rights[&route];
            let is_for_devices =
                !callers.contains("O") || (callers.contains("P") && callers.contains("d"));
            let allowed = if callers.contains("*") {
                LETTERS
            } else if is_for_devices {
                "-"
            } else {
                allowed_roles(method, template)
            };
            if allowed.contains(letter) && NOT_CALLED.contains(&template.as_str()) {
                continue;
            }
            let request = client
                .request(method.parse().unwrap(), &fill(template, LAMP))
                .header("If-Match", UNKNOWN_ETAG)
                .header("Authorization", hub.token(role.name()));
            let response = request.send().await.unwrap();
            let status = response.status();
            let body = response.text().await.unwrap();
            let is_refused = status == 401;
            let must_name_role = is_refused && allowed != "-" && !template.starts_with("/files/");
            if is_refused == allowed.contains(letter)
                || (must_name_role && !body.contains("needs the role"))
                || (!"gCo".contains(letter) && body.contains(&key().to_base64()))
            {
                wrong.push(format!("{role}: {method} {template}: {status} {body:.200}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn check_links(hub: &Hub) {
    let receiver = |address: &str| frames::attach(10, LinkRole::Receiver, address);
    let exclusive = Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", 1_i64)),
        ..receiver(&hub.partition())
    };
    for (attach, allowed) in [
        (
            frames::attach(10, LinkRole::Sender, "/messages/devicebound"),
            "Co",
        ),
        (receiver("/messages/servicebound/feedback"), "cCo"),
        (receiver("/messages/servicebound/filenotifications"), "cCo"),
        (receiver("/messages/events"), "rctgCo"),
        (receiver(&hub.partition()), "rctgCo"),
        (exclusive, "cCo"),
        (receiver("/devices/lamp/messages/devicebound"), ""),
    ] {
        let policies = Role::ALL.iter().map(|role| role.name());
        for (role, letter) in policies.zip(LETTERS.chars()).chain([("limited", '-')]) {
            let attached = hub.connect(role).attach(&attach).unwrap();
            let is_refused = attached.is_err_and(|detach| detach.condition == UNAUTHORIZED);
            assert_ne!(is_refused, allowed.contains(letter), "{role}: {attach:?}");
        }
    }
}

/// A link or stream closes when its permission is revoked, even if its token keeps other permissions.
async fn check_revocation(hub: &Hub) {
    hub.put_policy("demoted", &["owner"]).await;
    let mut peer = hub.connect("demoted");
    peer.attached(&frames::attach(10, LinkRole::Receiver, &hub.partition()))
        .unwrap();
    peer.attached(&frames::attach(
        11,
        LinkRole::Sender,
        "/messages/devicebound",
    ))
    .unwrap();
    let feed = hub.request("demoted", Method::GET, "/admin/events");
    let feed = feed
        .header("Accept", "text/event-stream")
        .send()
        .await
        .unwrap();
    assert_eq!(feed.status(), 200);

    hub.put_policy("demoted", &["reader"]).await;
    hub.put_policy("created-afterwards", &["reader"]).await;
    assert_eq!(peer.farewell().unwrap().condition, UNAUTHORIZED);
    let records = feed.text().await.unwrap();
    assert!(!records.contains("created-afterwards"), "{records}");
}

async fn check_commands(hub: &Hub) {
    let operator = hub.cluster.operator(1);
    let create = [
        "policy",
        "create",
        "grafana",
        "--role",
        "reader,tunnel-user",
    ];
    let shown = operator.run(&create).await.unwrap();
    assert!(shown.contains("role reader, role tunnel-user"), "{shown}");
    let update = ["policy", "update", "grafana", "--rights", "RegistryRead"];
    let shown = operator.run(&update).await.unwrap();
    assert!(!shown.contains("role reader"), "{shown}");

    let request = hub.cluster.request(Method::PUT, "/admin/policies/grafana");
    expect_error(
        400,
        400_004,
        "ArgumentInvalid",
        request.json(&json!({ "roles": ["admin"] })),
    )
    .await;

    let reader = ConnectionString::policy(hub.name.clone(), "reader", key());
    let reader = operator.with_connection_string(&reader.to_string());
    let shown = reader.run(&["device", "show", LAMP]).await.unwrap();
    assert!(
        shown.contains(LAMP) && !shown.contains(&key().to_base64()),
        "{shown}"
    );
}
