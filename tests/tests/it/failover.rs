//! Leader failures with operations in flight. `chaos` covers MQTT devices.

mod settlements;

use std::fs;
use std::time::Duration;

use futures::StreamExt as _;
use reqwest::Method;
use roost_harness::{ServiceClient, Timeout, from_now, until};
use roost_model::{SymmetricKey, encode_resource, sign};
use serde_json::{Value, json};

use crate::fixture::{
    ACCEPTED, Connect, NOT_AUTHORIZED, RawAmqp, TestCluster, TestDevice, leader_of, scratch,
    send_telemetry,
};
use crate::sdk::python;

/// Messages acknowledged before the leader is killed, and again afterwards.
const MESSAGES: usize = 50;
/// Large enough that the import is still running after the test finds its first device and kills a node.
const LINES: usize = 20_000;
const TIMEOUT: Timeout = Timeout::seconds(180);
const HOUR: Duration = Duration::from_secs(3_600);

/// The node that leads a partition, and one that does not.
async fn leader_and_other(hub: &TestCluster, partition: u16) -> (u64, u64) {
    let leader = leader_of(&hub.owner(), partition).await;
    (leader, leader % 3 + 1)
}

/// Sends numbered messages one at a time, kills the partition's leader halfway, and asserts that all are stored in
/// order.
async fn assert_survives_failover(
    hub: &mut TestCluster,
    device: &TestDevice,
    (leader, other): (u64, u64),
    mut send: impl AsyncFnMut(String),
) {
    for number in 0..2 * MESSAGES {
        if number == MESSAGES {
            hub.kill(leader);
        }
        send(number.to_string()).await;
    }
    let events = hub.owner_at(other).events(device.partition, 0).await;
    let events = events.unwrap().into_iter();
    let own = events.filter(|event| event.device() == device.id.as_str() && event.is_telemetry());
    let mut stored: Vec<String> = own
        .map(|event| String::from_utf8(event.body().unwrap()).unwrap())
        .collect();
    // Retried messages may be stored twice.
    stored.dedup();
    let sent: Vec<String> = (0..2 * MESSAGES).map(|number| number.to_string()).collect();
    assert_eq!(stored, sent, "{}", device.id);
    hub.start_node(leader);
    hub.until_ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_acknowledged_over_amqp_and_https_survive_failover() {
    let mut hub = TestCluster::start("kept-events", 3, &[]).await;

    let device = hub.device("kept-amqp").await;
    let nodes = leader_and_other(&hub, device.partition).await;
    let node = hub.node(nodes.1);
    let mut peer = RawAmqp::device_with(&node, &device, hub.trust().config());
    assert_survives_failover(&mut hub, &device, nodes, async |body| {
        send_telemetry(&mut peer, body.as_bytes());
    })
    .await;

    let device = hub.device("kept-https").await;
    let nodes = leader_and_other(&hub, device.partition).await;
    let client = hub.owner_at(nodes.1);
    assert_survives_failover(&mut hub, &device, nodes, async |body| {
        let sent = until("an acknowledgement", TIMEOUT, async || {
            let response = device.post(&client).body(body.clone()).send().await;
            match response
                .map_err(|error| error.to_string())?
                .status()
                .as_u16()
            {
                204 => Ok(()),
                status => Err(format!("{status}")),
            }
        });
        sent.await.unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_completes_despite_a_failover() {
    let mut hub = TestCluster::start("kept-import", 3, &[]).await;
    let first = hub.device("import-before").await;
    let (leader, other) = leader_and_other(&hub, first.partition).await;

    let within = |name: &str| scratch(name).display().to_string();
    let devices = within("kept-in.txt");
    let export = within("kept-out.txt");
    let lines = (0..LINES).map(|number| format!("{{\"id\":\"import-{number}\"}}\n"));
    fs::write(&devices, lines.collect::<String>()).unwrap();

    let operator = hub.operator(other);
    let background = operator.clone();
    let file = devices.clone();
    let import = tokio::spawn(async move { background.run(&["import", &file]).await });
    let client = hub.owner_at(other);
    let started = until("the first device", TIMEOUT, async || {
        client.device(&"import-0".parse().unwrap()).await
    });
    started.await.unwrap();
    hub.kill(leader);
    assert!(
        !import.is_finished(),
        "finished before the leader was killed"
    );

    let output = import.await.unwrap().unwrap();
    // Compare only the start: the output goes on to warn that the imported lines had no keys.
    assert!(
        output.starts_with(&format!("imported {LINES} lines;")),
        "{output}"
    );
    operator.run(&["export", &export]).await.unwrap();
    let exported = fs::read_to_string(&export).unwrap();
    assert_eq!(exported.lines().count(), LINES + 1);
}

/// Retries a request until it succeeds.
async fn call_with_retry(
    client: &ServiceClient,
    method: Method,
    path: &str,
    body: Option<Value>,
) -> Value {
    let result = until("a response", TIMEOUT, async || {
        let response = client.call(method.clone(), path, body.as_ref()).await;
        response.map_err(|error| format!("{error:#}"))
    });
    result.await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_survives_failover() {
    let mut hub = TestCluster::start("kept-place", 3, &[]).await;
    let device = hub.device("kept-place").await;
    let (leader, other) = leader_and_other(&hub, device.partition).await;
    let mut peer = RawAmqp::device_with(&hub.node(other), &device, hub.trust().config());
    for _ in 0..2 * MESSAGES {
        send_telemetry(&mut peer, b"to be read");
    }

    let client = hub.owner_at(other);
    let group = "/messages/events/consumerGroups/kept";
    call_with_retry(&client, Method::PUT, group, Some(json!({}))).await;
    let checkpoint = format!("{group}/partitions/{}/checkpoint", device.partition);
    for number in 0..2 * MESSAGES {
        if number == MESSAGES {
            hub.kill(leader);
        }
        let read = json!({ "sequenceNumber": number });
        call_with_retry(&client, Method::PUT, &checkpoint, Some(read)).await;
        let found = call_with_retry(&client, Method::GET, &checkpoint, None).await;
        assert_eq!(found["sequenceNumber"], number);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_policy_that_is_deleted_while_a_leader_is_dead_grants_no_access() {
    let mut hub = TestCluster::start("kept-out", 3, &[]).await;
    let device = hub.device("kept-out").await;
    let (leader, other) = leader_and_other(&hub, device.partition).await;
    let client = hub.owner_at(other);
    let path = "/admin/policies/gateway";
    let rights = json!({ "rights": "DeviceConnect" });
    let policy = call_with_retry(&client, Method::PUT, path, Some(rights)).await;
    let key = SymmetricKey::from_base64(policy["primaryKey"].as_str().unwrap()).unwrap();
    let devices = encode_resource(&device.credential.host, &["devices"]);
    let token = sign(&devices, &key, from_now(HOUR), Some("gateway"));
    let by_policy = Connect {
        password: Some(token),
        ..device.connect_packet()
    };
    let (mut session, code) = hub.connack_to(other, &by_policy);
    assert_eq!(code, Some(ACCEPTED));

    hub.kill(leader);
    let deleted = until("the end of the policy", TIMEOUT, async || {
        let response = client.authorized(Method::DELETE, path).send().await;
        match response
            .map_err(|error| error.to_string())?
            .status()
            .as_u16()
        {
            // An earlier, unacknowledged attempt may have deleted it.
            204 | 404 => Ok(()),
            status => Err(format!("{status}")),
        }
    });
    deleted.await.unwrap();
    session.expect_close().unwrap();
    assert_eq!(hub.connack_to(other, &by_policy).1, Some(NOT_AUTHORIZED));

    println!("restart the node that missed the deletion");
    hub.start_node(leader);
    hub.until_ready().await;
    assert_eq!(hub.connack_to(leader, &by_policy).1, Some(NOT_AUTHORIZED));
    assert_eq!(hub.connack(leader, &device).1, Some(ACCEPTED));
}

/// The C SDK acknowledges messages out of order and skips some.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_acknowledged_out_of_order_are_not_redelivered_after_failover() {
    const MESSAGE_COUNT: usize = 1_000;
    const ABANDON_EACH: usize = 100;
    let room = MESSAGE_COUNT.to_string();
    let settings = [("LIMITS__MAX_DEVICEBOUND_MESSAGES", room.as_str())];
    let mut hub = TestCluster::start("kept-acks", 3, &settings).await;
    let device = hub.device("kept-acks").await;
    let (leader, other) = leader_and_other(&hub, device.partition).await;
    let client = hub.owner_at(other);
    let path = format!("/devices/{}/messages", device.id);
    let sent = futures::stream::iter(0..MESSAGE_COUNT).map(|number| {
        let request = client.authorized(Method::POST, &format!("{path}/devicebound"));
        request.body(number.to_string()).send()
    });
    let refused = sent.buffer_unordered(50).filter(|response| {
        let is_accepted = response
            .as_ref()
            .is_ok_and(|response| response.status() == 201);
        std::future::ready(!is_accepted)
    });
    assert_eq!(refused.count().await, 0);

    let authority = hub.folder().join("ca.pem");
    let arguments = [
        ("--host", hub.node(other).address.to_string()),
        ("--ca", authority.display().to_string()),
        ("--id", device.id.to_string()),
        ("--username", device.credential.username()),
        ("--password", device.credential.token()),
        ("--count", MESSAGE_COUNT.to_string()),
        ("--abandon-each", ABANDON_EACH.to_string()),
    ];
    let arguments = arguments.map(|(name, value)| [name.to_owned(), value]);
    let arguments = arguments.concat();
    let background = tokio::spawn(async move { python::run("mqtt_abandon.py", &arguments).await });
    let queue = format!("{path}/queue");
    let half = until("half of the messages", TIMEOUT, async || {
        let waiting = client.call(Method::GET, &queue, None);
        match waiting.await.map_err(|error| format!("{error:#}"))? {
            Value::Array(waiting) if waiting.len() <= MESSAGE_COUNT / 2 => Ok(()),
            waiting => Err(format!("{} wait", waiting.as_array().map_or(0, Vec::len))),
        }
    });
    half.await.unwrap();
    hub.kill(leader);
    assert!(
        !background.is_finished(),
        "finished before the leader was killed"
    );

    let output: Value = serde_json::from_str(&background.await.unwrap().unwrap()).unwrap();
    assert_eq!(output["again"], json!([]));
    let left = output["second"].as_array().unwrap().iter();
    let mut left: Vec<usize> = left
        .map(|message| message["body"].as_str().unwrap().parse().unwrap())
        .collect();
    left.sort_unstable();
    assert_eq!(
        left,
        (0..MESSAGE_COUNT).step_by(ABANDON_EACH).collect::<Vec<_>>()
    );
}
