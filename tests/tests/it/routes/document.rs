//! The routing document and the tests of routes, as Azure's tools use them.

use reqwest::Method;
use serde_json::{Value, json};

use super::{hub, records, send};
use crate::fixture::TestCluster;

/// Writes the routing document and returns the status, entity tag and body.
async fn put(hub: &TestCluster, document: &Value, etag: &str) -> (u16, String, String) {
    let request = hub
        .request(Method::PUT, "/admin/routing")
        .header("If-Match", etag);
    let response = request.json(document).send().await.unwrap();
    let etag = response
        .headers()
        .get("etag")
        .map(|etag| etag.to_str().unwrap().to_owned());
    (
        response.status().as_u16(),
        etag.unwrap_or_default(),
        response.text().await.unwrap(),
    )
}

fn document(hub: &TestCluster) -> Value {
    let folder = |name: &str| json!({"name": name, "url": format!("folder://{name}"), "encoding": "json", "batchFrequencyInSeconds": 1});
    json!({
        "endpoints": {
            "objects": [folder("hot"), folder("rest"), folder("audit")],
            "http": [{"name": "unused", "url": format!("https://{}:9/", hub.host()), "token": "hush"}],
            "cosmosDBSqlContainers": [],
        },
        "routes": [
            {"name": "hot", "source": "DeviceMessages", "condition": "$body.t > 80", "endpointNames": ["hot"], "isEnabled": true},
            {"name": "twins", "source": "TwinChangeEvents", "condition": "$body.tags.site = 'B'", "endpointNames": ["audit"]},
            {"name": "births", "source": "DeviceLifecycleEvents", "endpointNames": ["audit"]},
            {"name": "visits", "source": "DeviceConnectionStateEvents", "condition": "opType = 'deviceConnected'", "endpointNames": ["audit"]},
        ],
        "fallbackRoute": {"name": "$fallback", "endpointNames": ["rest"]},
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_are_written_as_a_whole_and_select_from_all_sources() {
    let hub = hub("routes-document").await;
    let first = hub
        .request(Method::GET, "/admin/routing")
        .send()
        .await
        .unwrap();
    let empty = first.headers()["etag"].to_str().unwrap().to_owned();
    let (status, etag, shown) = put(&hub, &document(&hub), &empty).await;
    assert!(
        status == 200 && shown.contains(r#""token":"****""#),
        "{shown}"
    );

    println!("an old tag and a fault change nothing");
    assert_eq!(put(&hub, &json!({}), &empty).await.0, 412);
    let faults = [
        (
            "/routes/0/condition",
            json!("$body.t >"),
            "route hot: condition, line 1, column 10",
        ),
        (
            "/endpoints/objects/0",
            json!({"name": "hot", "urll": ""}),
            "endpoints.objects[0].urll",
        ),
        (
            "/endpoints/objects/0/url",
            json!("s3://b"),
            "endpoint hot: s3:// needs the access key",
        ),
        (
            "/endpoints/cosmosDBSqlContainers",
            json!([{"name": "c"}]),
            "cannot route to Cosmos DB",
        ),
    ];
    for (pointer, value, cause) in faults {
        let mut wrong = document(&hub);
        *wrong.pointer_mut(pointer).unwrap() = value;
        let (status, _, text) = put(&hub, &wrong, &etag).await;
        assert!(status == 400 && text.contains(cause), "{status} {text}");
    }
    assert_eq!(
        put(&hub, &serde_json::from_str(&shown).unwrap(), &etag)
            .await
            .0,
        200
    );

    println!("routes turn the hub's own events on, and the fallback gets the unmatched messages");
    let device = hub.device("pump").await;
    for site in ["A", "B"] {
        hub.call(
            Method::PATCH,
            "/twins/pump",
            Some(&json!({"tags": {"site": site}})),
        )
        .await;
    }
    send(
        &hub,
        &device,
        &[],
        &[r#"{"t":90}"#.into(), r#"{"t":20}"#.into(), "plain".into()],
    )
    .await;
    let column = async |endpoint, pointer| {
        let records = records(&hub, endpoint).await.into_iter();
        records
            .map(|record| record.pointer(pointer).cloned())
            .collect::<Value>()
    };
    assert_eq!(column("hot", "/Body").await, json!([{"t": 90}]));
    assert_eq!(
        column("rest", "/Body").await,
        json!([{"t": 20}, "cGxhaW4="])
    );
    assert_eq!(
        column("audit", "/Properties/opType").await,
        json!(["createDeviceIdentity", "updateTwin", "deviceConnected"])
    );

    try_routes(&hub).await;
}

async fn try_routes(hub: &TestCluster) {
    let post = async |verb: &str, request: Value| {
        hub.call(
            Method::POST,
            &format!("/admin/routing/routes/{verb}"),
            Some(&request),
        )
        .await
    };
    let declared = json!({"contentType": "application/json", "contentEncoding": "utf-8"});
    let message = json!({"body": r#"{"t":90}"#, "appProperties": {}, "systemProperties": declared});
    let all = post(
        "$testall",
        json!({"routingSource": "DeviceMessages", "message": message, "twin": null}),
    )
    .await;
    assert_eq!(
        (&all["routes"][0]["properties"]["name"], &all["routes"][1]),
        (&json!("hot"), &Value::Null)
    );
    let all = post("$testall", json!({"message": null})).await;
    assert_eq!(all["routes"][0]["properties"]["name"], "$fallback");

    let new = |condition| json!({"route": {"condition": condition, "isEnabled": false}, "message": message, "twin": {"tags": {"a": 1}}});
    assert_eq!(
        post("$testnew", new("$twin.tags.a < $body.t")).await,
        json!({"result": "true"})
    );
    assert_eq!(
        post("$testnew", new("$body.u > 1")).await,
        json!({"result": "undefined"})
    );
    let location = json!({"start": {"line": 1, "column": 3}, "end": {"line": 1, "column": 5}});
    assert_eq!(
        post("$testnew", new("a == 'x'")).await["details"]["compilationErrors"],
        json!([{"message": "write = for ==", "severity": "error", "location": location}])
    );
}
