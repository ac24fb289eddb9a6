//! Device streams against their limits, a second hub, a move, and nodes that die.

use std::time::{Duration, Instant};

use futures::SinkExt as _;
use futures::future::join_all;
use roost_harness::{DevCluster, ServiceClient, Trust, until};
use roost_model::ErrorCode;
use roost_model::limits::STREAM_HANDSHAKE_SECONDS;
use serde_json::Value;
use tokio_tungstenite::tungstenite::Message;

use super::{FIRST, SECOND, TestHub};
use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT, refused};
use crate::streams::ends::{
    Running, assert_echoes, assert_reset, connect_to_echo, echo_server, roost,
};
use crate::streams::raw::{StreamDevice, assert_closed, assert_relays, receive};

/// Returns an owner client for each node, and the device `lamp` connected to the last node.
async fn lamp_of(
    cluster: &TestCluster<DevCluster>,
    hub: &TestHub,
) -> (Vec<ServiceClient>, TestDevice, StreamDevice) {
    let owner = |node| ServiceClient::new(cluster.file(), node, &hub.key).unwrap();
    let device = hub.create_device("lamp").await;
    let trust = cluster.file().trust().unwrap();
    let address = cluster.file().nodes[2].mqtt_address();
    let options = Trust::from_pem(&trust)
        .unwrap()
        .options(address, &device.credential);
    let online = StreamDevice::connect(options).await;
    (
        cluster.file().nodes.iter().map(owner).collect(),
        device,
        online,
    )
}

async fn assert_throttled(device: &StreamDevice, service: &ServiceClient, setting: &str) {
    refused(
        setting,
        device.request(service),
        ErrorCode::ThrottlingException,
    )
    .await;
    let response = device.request(service).send().await.unwrap();
    let text = response.text().await.unwrap();
    assert!(text.contains(setting), "{text}");
}

/// Takes a minute, in which the tokens of the first hub expire while the second hub is tested.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_hub_has_its_own_streams_and_limits() {
    let cluster = TestCluster::dev("hubs-streams", 3, [127, 0, 77, 41]);
    cluster.roost("cluster key");
    cluster.roost(&format!("hub create {SECOND} --nodes 1 --replication 1"));
    let first = cluster.hub(FIRST);
    let second = cluster.hub(SECOND);
    let (owners, _, same_id_device) = lamp_of(&cluster, &first).await;
    let (waiting, late) = same_id_device.tickets(&owners[0]).await;
    let mut waiting = waiting.open(&owners[1]).await.unwrap();
    let started = Instant::now();
    let mut bystander = same_id_device.stream(&owners[0], &owners[1]).await;

    let set = |settings: &str| cluster.roost(&format!("hub set --hub {SECOND} {settings}"));
    let (at, device, lamp) = lamp_of(&cluster, &second).await;
    println!("counts");
    set("tunnels.max_per_device=2 events=deviceStreamEvents");
    let mut ends = lamp.stream(&at[0], &at[1]).await;
    let (ticket, _) = lamp.tickets(&at[1]).await;
    assert_throttled(&lamp, &at[2], "tunnels.max_per_device is 2").await;
    set("tunnels.max_per_device=default tunnels.max_open=2");
    assert_throttled(&lamp, &at[2], "tunnels.max_open is 2").await;
    set("tunnels.max_open=default");
    assert_rate_is_limited(&cluster, &second, &at).await;

    println!("the other hub neither sees the stream nor takes its token");
    let listed = cluster.roost(&format!("tunnel list --hub {SECOND} --json"));
    let listed: Vec<Value> = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed.len(), 1);
    let id = listed[0]["id"].as_str().unwrap();
    cluster.assert_refused(&format!("tunnel close {id}"), "no open stream");
    let mut misdirected = ticket;
    misdirected.url = misdirected.url.replace("/bridges/1/", "/bridges/0/");
    misdirected.assert_refused(&at[0], "is unknown").await;

    println!("a move");
    cluster.roost(&format!("hub move {SECOND} --to 2"));
    assert_relays(&mut ends).await;

    println!("rate, idle time and age");
    set("tunnels.max_bytes_per_second=65536 tunnels.idle_timeout_seconds=4");
    let [mut service, mut far] = lamp.stream(&at[0], &at[1]).await;
    let sent = Instant::now();
    service
        .send(Message::binary(vec![0; 131_072]))
        .await
        .unwrap();
    assert_eq!(receive(&mut far).await.len(), 131_072);
    assert!(sent.elapsed() > Duration::from_millis(1_800));
    assert_closed(&mut far, 1008, "tunnels.idle_timeout_seconds is 4").await;
    assert_closed(&mut ends[0], 1008, "idle for too long").await;
    set("tunnels.idle_timeout_seconds=0 tunnels.max_duration_seconds=3");
    let [mut service, _far] = lamp.stream(&at[0], &at[0]).await;
    assert_closed(&mut service, 1008, "tunnels.max_duration_seconds is 3").await;
    assert_events(&second, &device).await;

    println!("deletion");
    set("tunnels.max_duration_seconds=default");
    let mut ends = lamp.stream(&at[0], &at[1]).await;
    cluster.roost(&format!("hub delete {SECOND} --yes"));
    for end in &mut ends {
        assert_closed(end, 1008, "the hub was deleted").await;
    }

    println!("a peer that never connects");
    let expiry = started + Duration::from_secs(STREAM_HANDSHAKE_SECONDS - 5);
    tokio::time::sleep_until(expiry.into()).await;
    assert_closed(
        &mut waiting,
        1008,
        "the device did not connect within 60 seconds",
    )
    .await;
    late.assert_refused(&owners[2], "has expired").await;
    assert_relays(&mut bystander).await;
    assert!(
        cluster
            .metrics()
            .await
            .contains(r#"cause="handshake_timeout"} 1"#)
    );
}

/// Requests for a device that is offline count too.
async fn assert_rate_is_limited(
    cluster: &TestCluster<DevCluster>,
    hub: &TestHub,
    at: &[ServiceClient],
) {
    let set = |value: &str| {
        cluster.roost(&format!(
            "hub set --hub {SECOND} tunnels.max_new_per_second={value}"
        ))
    };
    hub.create_device("offline").await;
    set("2");
    let responses = join_all((0..12).map(async |turn| {
        let request = at[turn % 3].authorized(reqwest::Method::POST, "/twins/offline/streams/a");
        request.send().await.unwrap().text().await.unwrap()
    }));
    let responses = responses.await;
    let count = |cause| responses.iter().filter(|text| text.contains(cause)).count();
    let throttled = count("tunnels.max_new_per_second is 2");
    assert!(
        throttled > 0 && throttled + count("is not online") == 12,
        "{responses:?}"
    );
    set("default");
}

/// Asserts that the opening and closing events of three streams are stored.
async fn assert_events(hub: &TestHub, device: &TestDevice) {
    let stored = until("the events of streams", WAIT_TIMEOUT, async || {
        let events = hub.owner.events(device.partition, 0).await.unwrap();
        let count = events.len();
        if count == 6 { Ok(events) } else { Err(count) }
    });
    let events = stored.await.unwrap();
    let first = &events[0];
    let last = &events[5];
    assert_eq!(first.property("opType"), Some("streamOpened"));
    assert_eq!(last.property("opType"), Some("streamClosed"));
    assert_eq!(last.device(), "lamp");
    let body: Value = serde_json::from_slice(&last.body().unwrap()).unwrap();
    assert_eq!(
        (&body["cause"], &body["bytesToDevice"]),
        (&"max_duration".into(), &5.into())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_stream_depends_only_on_the_nodes_that_its_ends_connect_to() {
    let mut cluster = TestCluster::dev("hubs-streams-killed", 3, [127, 0, 77, 51]);
    let hub = cluster.hub(FIRST);
    let (at, device, lamp) = lamp_of(&cluster, &hub).await;
    let (near, far) = lamp.tickets(&at[0]).await;
    let mut ends = [
        near.open(&at[1]).await.unwrap(),
        far.open(&at[2]).await.unwrap(),
    ];
    let [one, two, three] = [0, 1, 2].map(|index| cluster.file().nodes[index].address);
    let line = format!(
        "agent --allow echo={} --via {two},{one}",
        echo_server().await
    );
    let mut agent = roost(cluster.folder(), &line);
    agent.env(
        "ROOST_CONNECTION_STRING",
        device.credential.connection_string(),
    );
    let _agent = Running::agent(agent.env("ROOST_CA", &cluster.file().ca)).await;
    let line = format!("tunnel lamp --port 0:echo --via {three} --connect-timeout 20s");
    let tunnel = Running::start(&mut roost(cluster.folder(), &line));
    let port = tunnel.port_to("echo").await;
    let mut connection = connect_to_echo(port).await;

    println!("the node that took the request dies");
    cluster.processes().kill(1).unwrap();
    assert_relays(&mut ends).await;
    assert_echoes(&mut connection).await;
    cluster.processes().restart(1).unwrap();
    let probes = cluster.probes(1);
    probes.until_ready(WAIT_TIMEOUT).await.unwrap();

    println!("the node of one end dies");
    cluster.processes().kill(2).unwrap();
    let killed = Instant::now();
    assert_closed(&mut ends[1], 1011, "the node of the other end was lost").await;
    assert_reset(&mut connection).await;
    println!("the other ends were closed after {:?}", killed.elapsed());
    tunnel.line_with("the node of the other end was lost").await;

    println!("the local port takes the next connection");
    let again = until("a new tunnel", WAIT_TIMEOUT, async || {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let mut socket = tokio::net::TcpStream::connect(port).await?;
        socket.write_u8(1).await?;
        socket.read_u8().await
    });
    assert_eq!(again.await.unwrap(), 1);

    println!("a stopping node sends a close reason");
    let mut ends = lamp.stream(&at[2], &at[0]).await;
    let pid = cluster.processes().pid(1).unwrap().to_string();
    assert!(
        std::process::Command::new("kill")
            .arg(pid)
            .status()
            .unwrap()
            .success()
    );
    for end in &mut ends {
        assert_closed(end, 1001, "a node of the hub is stopping").await;
    }
}
