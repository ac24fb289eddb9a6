//! A request that is still open loses what its credential loses.

use std::convert::Infallible;

use futures::stream;
use reqwest::{Body, Method, RequestBuilder, Response};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::tools::policy_client;
use crate::cli::roost;
use crate::fixture::{POLICIES, TestDevice, owner};

const POLICY: &str = "open-requests";
const REGISTRY: &str = "RegistryRead,RegistryWrite";

/// A request whose body has begun.
struct OpenRequest {
    body: mpsc::Sender<String>,
    response: JoinHandle<reqwest::Result<Response>>,
}

impl OpenRequest {
    async fn begin(request: RequestBuilder) -> Self {
        let (body, mut chunks) = mpsc::channel(1);
        let chunks = stream::poll_fn(move |context| {
            chunks
                .poll_recv(context)
                .map(|chunk| chunk.map(Ok::<_, Infallible>))
        });
        let response = tokio::spawn(request.body(Body::wrap_stream(chunks)).send());
        // The second chunk has room only when the client has taken the first.
        for _ in 0..2 {
            body.send("\n".to_owned()).await.unwrap();
        }
        Self { body, response }
    }

    async fn end(self, document: &Value) -> (u16, String) {
        // The hub may have ended the request already.
        let _ = self.body.send(format!("{document}\n")).await;
        drop(self.body);
        let response = self.response.await.unwrap().unwrap();
        (
            response.status().as_u16(),
            response.text().await.unwrap_or_default(),
        )
    }
}

async fn set_rights(rights: &str) {
    roost(&["policy", "update", POLICY, "--rights", rights]).await;
}

#[tokio::test]
async fn a_body_that_arrives_after_a_revocation_has_only_the_remaining_rights() {
    let _guard = POLICIES.lock().await;
    let all = format!("{REGISTRY},ServiceConnect");
    roost(&["policy", "create", POLICY, "--rights", &all]).await;
    let client = policy_client(1, POLICY).await;
    owner(0)
        .create_device(&"open-request".parse().unwrap())
        .await
        .unwrap();
    let tagged = json!({"id": "open-request", "tags": {"late": true}});

    for (method, path, body, status) in [
        (Method::POST, "/admin/import", tagged.clone(), 200),
        (Method::POST, "/devices", json!([tagged]), 400),
        (
            Method::PATCH,
            "/twins/open-request",
            json!({"tags": {"late": true}}),
            401,
        ),
        (
            Method::POST,
            "/devices",
            json!([{"id": "open-request"}]),
            200,
        ),
    ] {
        set_rights(&all).await;
        let request = OpenRequest::begin(client.authorized(method, path)).await;
        set_rights(REGISTRY).await;
        let (answered, text) = request.end(&body).await;
        assert_eq!(answered, status, "{path}: {text}");
        let twin = owner(0)
            .call::<Value>(Method::GET, "/twins/open-request", None)
            .await;
        assert_eq!(twin.unwrap()["tags"]["late"], Value::Null, "{path}");
    }

    println!("a method call that waits for its device");
    set_rights(&all).await;
    let call = json!({"methodName": "open", "connectTimeoutInSeconds": 60});
    let request = client.authorized(Method::POST, "/twins/open-request/methods");
    let response = tokio::spawn(request.json(&call).send());
    set_rights(REGISTRY).await;
    assert_eq!(response.await.unwrap().unwrap().status(), 401);

    println!("a deleted policy");
    let request =
        OpenRequest::begin(client.authorized(Method::PUT, "/devices/open-request-late")).await;
    roost(&["policy", "delete", POLICY]).await;
    assert_eq!(request.end(&json!({})).await.0, 401);
}

#[tokio::test]
async fn a_disabled_device_cannot_finish_creating_a_module() {
    let id = "open-request-owner";
    let device = TestDevice::create(id).await;
    let request = owner(0).request(Method::PUT, &format!("/devices/{id}/modules/late"));
    let request =
        OpenRequest::begin(request.header("Authorization", device.credential.token())).await;
    roost(&["device", "disable", id]).await;
    let (status, text) = request
        .end(&json!({"deviceId": id, "moduleId": "late"}))
        .await;
    assert!(matches!(status, 401 | 403), "{status}: {text}");
}
