//! `GET /admin/events` and `roost events`.

use std::process::{Command, Stdio};

use reqwest::Method;
use roost_harness::ServiceClient;
use roost_harness::amqp::Peer;
use roost_model::ErrorCode;
use serde_json::{Value, json};

use super::events::EventStream;
use super::{
    attach, client_with, column, connection_string_in, get, get_when, policy, post, roost,
};
use crate::fixture::{NOT_AUTHORIZED, RawAmqp, TELEMETRY, TestCluster, WAIT_TIMEOUT, sdk_link};

const CHANGES: &str = "/admin/events?category=Administrative&from=earliest";

/// Polls `path` until the page has `count` records.
async fn records(client: &ServiceClient, path: &str, count: usize) -> Value {
    let is_enough = |page: &Value| page["operations"].as_array().unwrap().len() >= count;
    get_when(client, path, is_enough).await["operations"].take()
}

async fn refusal(client: &ServiceClient, path: &str) -> (u32, String) {
    let response = client.authorized(Method::GET, path).send().await.unwrap();
    let body: Value = response.json().await.unwrap();
    (
        body["errorCode"].as_u64().unwrap() as u32,
        body["Message"].to_string(),
    )
}

#[tokio::test]
async fn the_feed_merges_all_nodes_and_stores_changes_durably() {
    let mut hub = TestCluster::start("monitor-feed", 3, &[]).await;
    let lamp = hub.device("lamp").await;
    let press = hub.device("press").await;
    let path = "/admin/events?device=lamp&category=Connections&category=C2DTwinOperations";
    let mut stream = EventStream::open(&hub.owner_at(3), path, None).await;

    println!("a stream at node 3 includes the records of the other nodes");
    let _others = attach(&hub, 2, &press);
    let mut wrong = lamp.connect_packet();
    wrong.password =
        Some(lamp.password(&press.credential.key, std::time::Duration::from_secs(600)));
    assert_eq!(hub.connack_to(2, &wrong).1, Some(NOT_AUTHORIZED));
    let refused = stream.record().await;
    assert_eq!(
        (&refused["level"], &refused["code"], &refused["node"]),
        (&json!("Error"), &json!(401_003), &json!(2))
    );
    let overview = get_when(&hub.owner(), "/admin/overview", |now| {
        now["refusals"] != json!([])
    })
    .await;
    let refusals =
        json!([{"code": 401_003, "name": "IotHubUnauthorized", "count": 1, "devices": 1}]);
    assert_eq!(overview["refusals"], refusals);
    assert_eq!(
        (&overview["devices"], &overview["connectedDevices"]),
        (&json!(2), &json!(1))
    );
    assert_eq!(column(&overview["nodes"], "connections"), ["0", "1", "0"]);

    println!("it resumes at another node without a gap or a repeat");
    let last_id = stream.id.clone();
    drop(stream);
    get(&hub.owner_at(3), "/twins/lamp").await;
    let mut stream = EventStream::open(&hub.owner(), path, Some(&last_id)).await;
    let read = stream.record().await;
    assert_eq!(
        (&read["category"], &read["operation"]),
        (&json!("C2DTwinOperations"), &json!("read"))
    );
    assert_eq!(read["properties"]["by"], "policy iothubowner");

    println!("a dead node is named, and read again when it is back");
    hub.kill(3);
    while stream.next_named("position").await["unavailable"] != json!(["node 3"]) {}
    let is_silent = |now: &Value| column(&now["nodes"], "answers") == ["true", "true", "false"];
    get_when(&hub.owner(), "/admin/overview", is_silent).await;
    hub.start_node(3);
    hub.until_ready().await;
    let _connection = attach(&hub, 3, &lamp);
    let connected = stream.record().await;
    assert_eq!(
        (&connected["operation"], &connected["node"]),
        (&json!("deviceConnect"), &json!(3))
    );

    changes_are_durable_and_unauthenticated_attempts_are_not(&mut hub).await;
    a_reader_that_begins_without_a_quorum_gets_no_old_changes(&mut hub).await;
}

async fn changes_are_durable_and_unauthenticated_attempts_are_not(hub: &mut TestCluster) {
    println!("changes at all nodes at once are each stored once");
    let creations = (0..30).map(|number| {
        let owner = hub.owner_at(1 + number % 3);
        async move {
            owner
                .create_device(&format!("sensor-{number}").parse().unwrap())
                .await
                .unwrap()
        }
    });
    futures::future::join_all(creations).await;
    policy(hub, "reader", "RegistryRead").await;
    let anonymous = hub
        .owner()
        .request(Method::DELETE, "/admin/policies/reader");
    assert_eq!(anonymous.send().await.unwrap().status(), 401);
    let before = records(&hub.owner(), CHANGES, 34).await;
    assert_eq!(
        column(&before, "level")
            .iter()
            .filter(|level| *level == "Error")
            .count(),
        1
    );

    println!("only the changes survive a restart");
    hub.restart().await;
    let after = records(&hub.owner_at(2), CHANGES, 33).await;
    let mut expected = vec!["create device"; 32];
    expected.push("put policy");
    assert_eq!(column(&after, "operation"), expected);
    let printed = roost(hub, "events --category administrative --last 1").await;
    assert_eq!(printed.lines().count(), 1, "{printed}");
    for expected in [
        "put policy",
        "by=policy iothubowner",
        "name=reader",
        "result=done",
    ] {
        assert!(printed.contains(expected), "{printed}");
    }
    let printed = roost(hub, "events --since 1h --device sensor-7 --json").await;
    assert_eq!(
        serde_json::from_str::<Value>(&printed).unwrap()["deviceId"],
        "sensor-7"
    );
}

async fn a_reader_that_begins_without_a_quorum_gets_no_old_changes(hub: &mut TestCluster) {
    hub.kill(2);
    hub.kill(3);
    let is_leaderless = |now: &Value| column(&now["partitions"], "leader") == ["null"; 4];
    assert_eq!(
        get_when(&hub.owner(), "/admin/overview", is_leaderless).await["devices"],
        32
    );
    let path = "/admin/events?category=Administrative";
    let is_cut_off = |page: &Value| page["unavailable"] == json!(["node 2", "node 3", "audit log"]);
    let page = get_when(&hub.owner(), path, is_cut_off).await;
    hub.start_node(2);
    hub.start_node(3);
    hub.until_ready().await;
    hub.device("late").await;
    let mut stream = EventStream::open(&hub.owner_at(2), path, page["cursor"].as_str()).await;
    assert_eq!(stream.record().await["deviceId"], "late");
}

#[tokio::test]
async fn a_reader_sees_only_permitted_records_and_nothing_of_another_hub() {
    let hub = TestCluster::start("monitor-rights", 1, &[]).await;
    let _connection = attach(&hub, 1, &hub.device("lamp").await);
    get(&hub.owner(), "/twins/lamp").await;
    let all = "/admin/events?from=earliest&device=lamp";
    let owners = records(&hub.owner(), all, 3).await;
    assert_eq!(
        column(&owners, "category"),
        ["Administrative", "Connections", "C2DTwinOperations"]
    );

    let reader = client_with(&hub, &policy(&hub, "reader", "RegistryRead").await);
    assert_eq!(
        column(&get(&reader, all).await["operations"], "category"),
        ["Connections"]
    );
    assert_eq!(
        get(&reader, "/admin/overview").await["consumerGroups"],
        json!([])
    );
    let (code, message) = refusal(&reader, "/admin/events?category=TwinQueries").await;
    assert_eq!(code, ErrorCode::IotHubUnauthorizedAccess.number());
    assert!(message.contains("ServiceConnect"), "{message}");

    println!("bad input is refused with its cause");
    for (query, cause) in [
        ("category=Conections", "Connections, DeviceTelemetry"),
        ("level=fatal", "Information, Warning, Error"),
        ("from=yesterday", "ISO 8601"),
        ("from=earliest&last=3", "cannot be used together"),
        ("cursor=17", "invalid cursor"),
        ("cursor=0:17", "cursor of the feed"),
        ("rate=0", "from 1 to 10000"),
    ] {
        let (code, message) = refusal(&reader, &format!("/admin/events?{query}")).await;
        assert!(
            code == 400_004 && message.contains(cause),
            "{query}: {message}"
        );
    }

    println!("a stream ends with its policy");
    let mut stream = EventStream::open(&reader, "/admin/events", None).await;
    let deleted = hub
        .request(Method::DELETE, "/admin/policies/reader")
        .header("If-Match", "*");
    assert!(deleted.send().await.unwrap().status().is_success());
    assert_eq!(
        stream.next_named("error").await["errorCode"]
            .as_u64()
            .unwrap()
            / 1000,
        401
    );

    println!("two hubs see nothing of each other");
    let key = roost(&hub, "cluster key").await;
    let operator = hub
        .operator(1)
        .with_connection_string(connection_string_in(&key));
    let created = operator
        .run(&["hub", "create", "second.test", "--partitions", "1"])
        .await
        .unwrap();
    let second = client_with(&hub, connection_string_in(&created));
    second
        .create_device(&"pump".parse().unwrap())
        .await
        .unwrap();
    records(&second, "/admin/events?from=earliest&device=pump", 1).await;
    assert_eq!(get(&second, all).await["operations"], json!([]));
    assert_eq!(get(&second, "/admin/overview").await["connectedDevices"], 0);
    operator
        .run(&["hub", "delete", "second.test", "--yes"])
        .await
        .unwrap();
    // Changes are recorded in order, so the deletion would be there by now.
    hub.device("after").await;
    records(&hub.owner(), "/admin/events?from=earliest&device=after", 1).await;
    let named = get(&hub.owner(), "/admin/events?from=earliest&text=second.test").await;
    assert_eq!(named["operations"], json!([]));

    println!("a request for a stream is recorded with its answer");
    let request = hub.request(Method::POST, "/twins/after/streams/ssh");
    assert_eq!(
        request
            .header("iothub-streaming-connect-timeout-in-seconds", "0")
            .send()
            .await
            .unwrap()
            .status(),
        404
    );
    let streams = records(
        &hub.owner(),
        "/admin/events?from=earliest&category=DeviceStreams",
        1,
    )
    .await;
    assert_eq!(streams[0]["code"], 404_103);
    let first = get(&hub.owner(), "/admin/events?from=earliest")
        .await
        .to_string();
    assert!(
        !first.contains("pump") && !first.contains("second.test"),
        "{first}"
    );

    a_wrong_key_is_recorded_with_protocol_and_address(&hub).await;
}

async fn a_wrong_key_is_recorded_with_protocol_and_address(hub: &TestCluster) {
    let mut forged = hub.device("forged").await;
    forged.credential.key = hub.device("genuine").await.credential.key;
    let owner = hub.owner();
    let token = forged.credential.token();
    assert_eq!(post(&owner, &forged, "{}").await.status(), 401);
    let poll = owner.request(Method::GET, "/devices/forged/messages/deviceBound");
    let polled = poll.header("Authorization", &token).send().await.unwrap();
    assert_eq!(polled.status(), 401);
    let address = hub.node(1).amqp_address();
    let tls = hub.trust().config();
    let mut peer = Peer::open(address, tls, WAIT_TIMEOUT.limit).unwrap();
    assert_eq!(peer.put_token(&token).unwrap(), 401);

    let path = "/admin/events?from=earliest&device=forged&category=Connections";
    let refusals = records(&owner, path, 3).await;
    assert_eq!(column(&refusals, "operation"), ["deviceAuthenticate"; 3]);
    assert_eq!(column(&refusals, "protocol"), ["https", "https", "amqp"]);
    for peer in column(&refusals, "peer") {
        assert!(peer.starts_with("127."), "{refusals}");
    }
}

#[tokio::test]
async fn the_feed_shows_tls_parameters_and_clients_that_need_cbc() {
    let hub = TestCluster::start("monitor-tls", 1, &[]).await;
    let lamp = hub.device("lamp").await;
    drop(attach(&hub, 1, &lamp));
    let mut peer = RawAmqp::open_at(&hub, 1);
    peer.put_token(&lamp.credential.token()).unwrap();
    peer.attached(&sdk_link(TELEMETRY, &lamp, "other")).unwrap();
    let connects = records(
        &hub.owner(),
        "/admin/events?from=earliest&text=deviceConnect",
        2,
    )
    .await;
    let tls13 = json!({"tlsVersion": "1.3", "cipherSuite": "TLS_AES_256_GCM_SHA384"});
    let suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    let tls12 = json!({"tlsVersion": "1.2", "cipherSuite": suite});
    // The AMQP listener prefers TLS 1.2 for such a client.
    assert_eq!(connects[0]["properties"], tls13);
    assert_eq!(connects[1]["properties"], tls12);
    let post = hub.request(Method::POST, "/devices/lamp/messages/events");
    assert!(post.send().await.unwrap().status().is_success());
    let path = "/admin/events?from=earliest&text=deviceAuthenticate";
    let over_https = records(&hub.owner(), path, 1).await;
    assert_eq!(over_https[0]["properties"], tls13);
    let node = hub.node(1);
    for address in [
        node.mqtt_address(),
        node.amqp_address(),
        node.https_address(),
    ] {
        let line = format!("s_client -tls1_2 -cipher ECDHE-RSA-AES128-SHA256 -connect {address}");
        let output = Command::new("openssl")
            .args(line.split(' '))
            .stdin(Stdio::null())
            .output();
        assert!(!output.unwrap().status.success());
    }
    let refused = records(&hub.owner(), "/admin/events?from=earliest&text=CBC", 3).await;
    assert!(refused[2]["reason"].as_str().unwrap().contains("AES-GCM"));
}
