//! `roost node drain` and `resume`.

use std::net::TcpStream;

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use crate::fixture::{ACCEPTED, TestCluster, WAIT_TIMEOUT};

async fn roost(hub: &TestCluster, line: &str) -> Result<String, String> {
    let words = Vec::from_iter(line.split(' '));
    let output = hub.operator(1).run(&words).await;
    output.map_err(|error| format!("{error:#}"))
}

/// Returns the number of partitions that `node` leads.
async fn led_by(hub: &TestCluster, node: u64) -> usize {
    let status: Value = hub.call(Method::GET, "/admin/cluster", None).await;
    let partitions = status["partitions"].as_array().unwrap().iter();
    partitions
        .filter(|partition| partition["leader"] == node)
        .count()
}

async fn until_leading(hub: &TestCluster, node: u64) {
    let leads = async || {
        (led_by(hub, node).await > 0)
            .then_some(())
            .ok_or("it leads none")
    };
    until("the node leads a partition", WAIT_TIMEOUT, leads)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_node_keeps_its_vote_and_gives_up_everything_else_until_it_resumes() {
    let mut hub = TestCluster::start("node-drain", 3, &[]).await;
    let device = hub.device("node-drain").await;
    until_leading(&hub, 2).await;

    for round in 0..2 {
        println!("drain, round {round}");
        let (mut connection, code) = hub.connack(2, &device);
        assert_eq!(code, Some(ACCEPTED));
        let (drained, closed) = tokio::join!(
            roost(&hub, "node drain --id 2"),
            tokio::task::spawn_blocking(move || connection.expect_close())
        );
        assert_eq!(drained.unwrap().trim(), "drained node 2");
        closed.unwrap().unwrap();
        assert!(TcpStream::connect(hub.node(2).mqtt_address()).is_err());
        assert_eq!(led_by(&hub, 2).await, 0);
        assert_eq!(
            hub.probes(2).metric("roost_node_drained").await.unwrap(),
            1.0
        );
        let readiness = hub.probes(2).readiness().await.unwrap();
        assert!(format!("{readiness:?}").contains("the node is drained"));
        let over_https = hub.owner_at(2).request(Method::GET, "/readyz").send();
        // WebSocket clients try the next address only if this port refuses them too.
        assert!(over_https.await.unwrap_err().is_connect());
        let status = roost(&hub, "cluster status --wait").await.unwrap();
        assert!(status.contains("roost node resume --id 2"), "{status}");

        println!("resume, round {round}");
        roost(&hub, "node resume --id 2").await.unwrap();
        until_leading(&hub, 2).await;
        hub.owner_at(2)
            .request(Method::GET, "/readyz")
            .send()
            .await
            .unwrap();
    }

    println!("resuming during a drain waits until the ports are open again");
    let path = "/admin/cluster/nodes/2/drain";
    let _connection = hub.connack(2, &device);
    let _: Value = hub.call(Method::PUT, path, Some(&json!({}))).await;
    let is_closing = async || {
        let drain: Value = hub.call(Method::GET, path, None).await;
        (drain["listening"] == false)
            .then_some(())
            .ok_or("it listens")
    };
    until("the drain begins", WAIT_TIMEOUT, is_closing)
        .await
        .unwrap();
    roost(&hub, "node resume --id 2").await.unwrap();
    TcpStream::connect(hub.node(2).mqtt_address()).unwrap();

    println!("the last node that serves devices may not be stopped");
    for id in [2, 3] {
        roost(&hub, &format!("node drain --id {id}")).await.unwrap();
    }
    let is_refused = async || match roost(&hub, "cluster status --may-stop 1").await {
        Err(error) if error.contains("the only node that serves devices") => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("--may-stop refuses", WAIT_TIMEOUT, is_refused)
        .await
        .unwrap();
    roost(&hub, "node resume --id 3").await.unwrap();

    println!("the drained node's vote still counts");
    hub.kill(3);
    let connects = async || match hub.connack(1, &device).1 {
        Some(ACCEPTED) => Ok(()),
        code => Err(format!("{code:?}")),
    };
    until("node 1 serves", WAIT_TIMEOUT, connects)
        .await
        .unwrap();

    println!("mistakes are refused");
    for (line, cause) in [
        (
            "node drain --id 1",
            "node 1 is the only node that serves devices",
        ),
        ("node drain --id 3", "node 3 does not respond"),
        ("node drain --id 9", "node 9"),
    ] {
        let error = roost(&hub, line).await.unwrap_err();
        assert!(error.contains(cause), "{error}");
    }

    println!("a restart ends the drain");
    hub.kill(2);
    hub.start_node(2);
    hub.start_node(3);
    hub.until_ready().await;
    until_leading(&hub, 2).await;
}
