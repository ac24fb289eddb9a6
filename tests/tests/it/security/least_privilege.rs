//! The indirect access of restricted policies through logins, files and jobs, and its revocation.

use std::net::TcpListener;

use reqwest::{Method, RequestBuilder};
use roost_harness::until;
use roost_model::{SymmetricKey, Timestamp, sign};
use serde_json::{Value, json};

use crate::fixture::{TestCluster, WAIT_TIMEOUT};

const EXPIRY: Timestamp = Timestamp(4_000_000_000_000);

/// A caller with one token.
struct Client<'a> {
    hub: &'a TestCluster,
    token: String,
}

impl<'a> Client<'a> {
    fn owner(hub: &'a TestCluster, resource: &[&str]) -> Self {
        let token = hub.owner().token(resource, EXPIRY);
        Self { hub, token }
    }

    async fn with_new_policy(hub: &'a TestCluster, name: &str, rights: &str) -> Self {
        let path = format!("/admin/policies/{name}");
        let policy = hub
            .call(Method::PUT, &path, Some(&json!({"rights": rights})))
            .await;
        let key = SymmetricKey::from_base64(policy["primaryKey"].as_str().unwrap()).unwrap();
        let token = sign(&hub_name(hub).await, &key, EXPIRY, Some(name));
        Self { hub, token }
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.hub
            .owner()
            .request(method, path)
            .header("Authorization", &self.token)
    }

    /// Creates a job, and returns its path.
    async fn create_job(&self, kind: &str, container: &str) -> String {
        let job = json!({"type": kind, "inputBlobContainerUri": container, "outputBlobContainerUri": container});
        let text = expect(self.request(Method::POST, "/jobs/create").json(&job), 200).await;
        let created: Value = serde_json::from_str(&text).unwrap();
        format!("/jobs/{}", created["jobId"].as_str().unwrap())
    }
}

async fn expect(request: RequestBuilder, status: u16) -> String {
    let response = request.send().await.unwrap();
    let found = response.status();
    let text = response.text().await.unwrap();
    assert_eq!(found, status, "{text}");
    text
}

async fn hub_name(hub: &TestCluster) -> String {
    hub.call(Method::GET, "/admin/hub", None).await["name"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// Waits for a job's end, and checks that its document contains `expected`.
async fn assert_ends_with(hub: &TestCluster, path: &str, expected: &str) {
    let ended = until("the job's end", WAIT_TIMEOUT, async || {
        let job = hub.call(Method::GET, path, None).await.to_string();
        if job.contains("endTimeUtc") {
            Ok(job)
        } else {
            Err(job)
        }
    });
    let job = ended.await.unwrap();
    assert!(job.contains(expected), "{job}");
}

/// Returns a listener that never responds, and its URL as a container.
fn silent_container() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!(
        "http://{}/account/container?sig=x",
        listener.local_addr().unwrap()
    );
    (listener, url)
}

#[tokio::test]
async fn a_queued_job_is_bound_to_its_policy_and_its_input() {
    let hub = TestCluster::start("job-origins", 1, &[]).await;
    let (_listener, silent) = silent_container();
    let exporter = Client::with_new_policy(&hub, "exporter", "RegistryRead").await;
    let running = exporter.create_job("export", &silent).await;
    let queued = exporter.create_job("export", &silent).await;

    let input = || hub.request(Method::PUT, "/admin/files/in/devices.txt");
    expect(input().body(r#"{"id":"intended"}"#), 201).await;
    let folder = format!("https://{}/files/in", hub_name(&hub).await);
    let import = Client::owner(&hub, &[]).create_job("import", &folder).await;
    expect(input().body(r#"{"id":"replaced"}"#), 201).await;

    expect(hub.request(Method::DELETE, "/admin/policies/exporter"), 204).await;
    for job in [running, queued] {
        assert_ends_with(&hub, &job, "the policy exporter was changed or deleted").await;
    }
    assert_ends_with(&hub, &import, "changed since the job was created").await;
    expect(hub.request(Method::GET, "/devices/replaced"), 404).await;
}

#[tokio::test]
async fn policies_have_no_indirect_access() {
    let hub = TestCluster::start("least-privilege", 1, &[]).await;
    let writer = Client::with_new_policy(&hub, "writer", "RegistryRead, RegistryWrite").await;
    let service = Client::with_new_policy(&hub, "consumer", "ServiceConnect").await;
    hub.device("app").await;
    hub.device("lamp").await;
    let folder = format!("https://{}/files/out", hub_name(&hub).await);
    let export = Client::owner(&hub, &[]).create_job("export", &folder).await;
    assert_ends_with(&hub, &export, "completed").await;

    let backend = json!({"profile": "backend", "primaryPassword": "secret"});
    hub.call(Method::PUT, "/devices/app/mqtt", Some(&backend))
        .await;
    let file = "/admin/files/out/devices.txt";

    let shown = hub.call(Method::GET, "/admin/hub", None).await;
    assert_eq!(shown["access"]["least_privilege"], true);
    for (value, status) in [(json!(true), 200), (json!(false), 400), (Value::Null, 200)] {
        let setting = json!({"access": {"least_privilege": value}});
        expect(
            hub.request(Method::PATCH, "/admin/hub").json(&setting),
            status,
        )
        .await;
    }
    let (_listener, loopback) = silent_container();
    let export = writer.create_job("export", &loopback).await;
    expect(service.request(Method::GET, file), 401).await;
    expect(hub.request(Method::GET, file), 200).await;
    check_logins(&hub, &writer).await;
    check_enrollments(&hub, &writer, &loopback).await;
    assert_ends_with(&hub, &export, "is an address of a node").await;
}

/// `app` has the profile `backend`, and `lamp` has none.
async fn check_logins(hub: &TestCluster, writer: &Client<'_>) {
    let owner = Client::owner(hub, &[]);
    let scoped = Client::owner(hub, &["devices", "lamp"]);
    for (client, device, change, status) in [
        (writer, "lamp", json!({"profile": "backend"}), 401),
        (&scoped, "lamp", json!({"profile": "backend"}), 401),
        (writer, "app", json!({"secondaryPassword": "other"}), 401),
        (writer, "app", json!({"primaryPassword": null}), 200),
        (
            writer,
            "lamp",
            json!({"profile": "tasmota", "primaryPassword": "other"}),
            200,
        ),
        (&owner, "app", json!({"primaryPassword": "other"}), 200),
    ] {
        let request = client.request(Method::PUT, &format!("/devices/{device}/mqtt"));
        expect(request.json(&change), status).await;
    }

    let certificate = json!({"type": "certificateAuthority"});
    let update = writer
        .request(Method::PUT, "/devices/app")
        .header("If-Match", "*");
    expect(
        update.json(&json!({"deviceId": "app", "authentication": certificate})),
        401,
    )
    .await;
    let bulk = json!([{"id": "app", "importMode": "update", "authentication": certificate}]);
    let line = json!({"id": "imported", "mqtt": {"profile": "backend"}});
    for (path, body, status) in [("/devices", bulk, 400), ("/admin/import", line, 200)] {
        let text = expect(writer.request(Method::POST, path).json(&body), status).await;
        assert!(text.contains("so its login needs"), "{path}: {text}");
    }
    expect(hub.request(Method::GET, "/devices/imported"), 404).await;
}

/// `app` has the profile `backend`. No device registers, so `webhook` is never called.
async fn check_enrollments(hub: &TestCluster, writer: &Client<'_>, webhook: &str) {
    let owner = Client::owner(hub, &[]);
    for (client, device, digit, status) in [
        (writer, "lamp", "A", 200),
        (writer, "app", "A", 401),
        (&owner, "app", "A", 200),
        (writer, "app", "A", 200),
        (writer, "app", "B", 401),
    ] {
        let pair = json!({"primary": {"info": {"sha256Thumbprint": digit.repeat(64)}}});
        let body =
            json!({"deviceId": device, "attestation": {"x509": {"clientCertificates": pair}}});
        let mut request = client.request(Method::PUT, "/enrollments/one");
        if device != "lamp" {
            request = request.header("If-Match", "*");
        }
        expect(request.json(&body), status).await;
    }
    expect(writer.request(Method::DELETE, "/enrollments/one"), 204).await;

    let custom = json!({"allocationPolicy": "custom", "customAllocationDefinition": {"webhookUrl": webhook}});
    for path in ["/enrollments/custom", "/enrollmentGroups/custom"] {
        expect(owner.request(Method::PUT, path).json(&custom), 200).await;
        expect(writer.request(Method::DELETE, path), 401).await;
        expect(owner.request(Method::DELETE, path), 204).await;
    }
}
