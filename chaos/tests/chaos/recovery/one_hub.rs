//! One hub of a running cluster loses its quorum, or is deleted, and comes back while the other serves.

use anyhow::{Context, bail};
use roost_chaos::harness::{Operator, ServiceClient, until};
use serde_json::{Value, json};

use crate::recovery::hub::{Hub, PARTITIONS, SECOND_HUB, WAIT_TIMEOUT, device};

const FIRST_HUB: &str = "fleet.example.com";

async fn expect_failure(operator: &Operator, line: &str, cause: &str) -> anyhow::Result<()> {
    match run(operator, line).await {
        Err(error) if error.to_string().contains(cause) => Ok(()),
        output => bail!("`{line}` does not fail with `{cause}`: {output:?}"),
    }
}

async fn run(operator: &Operator, line: &str) -> anyhow::Result<String> {
    operator.run(&Vec::from_iter(line.split(' '))).await
}

async fn hubs(operator: &Operator) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(
        &run(operator, "hub list --json").await?,
    )?)
}

async fn bodies(owner: &ServiceClient, partitions: u16) -> anyhow::Result<Vec<String>> {
    let mut bodies = Vec::new();
    for partition in 0..partitions {
        for event in owner
            .events(partition, 0)
            .await?
            .iter()
            .filter(|event| event.is_telemetry())
        {
            bodies.push(String::from_utf8(event.body()?)?);
        }
    }
    Ok(bodies)
}

/// Places the first hub on nodes 1 to 3 and a second on nodes 3 to 5. Returns the second's owner connection string.
async fn create_two_hubs(hub: &mut Hub) -> anyhow::Result<String> {
    let confined = run(
        &hub.fleet.operator(1),
        &format!("hub move {FIRST_HUB} --to 1,2,3"),
    )
    .await?;
    assert!(confined.contains("confined"), "{confined}");
    hub.cluster_key = Some(
        run(&hub.fleet.operator(1), "cluster key")
            .await?
            .trim()
            .to_owned(),
    );
    let operator = hub.cluster_operator(1);
    for id in [4, 5] {
        hub.fleet.start(id, [1])?;
        until("the join", WAIT_TIMEOUT, || {
            operator.join(id, hub.fleet.peer_address(id))
        })
        .await?;
    }
    let create = format!("hub create {SECOND_HUB} --partitions 2 --nodes 3,4,5 --json");
    hub.fleet.until_ready(4).await?;
    hub.fleet.until_ready(5).await?;
    let created: Value = serde_json::from_str(&run(&operator, &create).await?)?;
    let lone = "hub create lone.test --partitions 1 --replication 1 --nodes 5";
    run(&operator, lone).await?;
    hub.wait_until_healthy(1..=5).await?;
    assert_eq!(hubs(&operator).await?[0]["nodes"], json!([1, 2, 3]));
    let owner = created["connectionStrings"]["iothubowner"].as_str();
    Ok(owner.context("no connection string")?.to_owned())
}

/// Rescues and deletes `lone.test`, whose only node was retired by the rescue of the second hub.
async fn rescue_and_delete_single_node_hub(hub: &Hub) -> anyhow::Result<()> {
    let operator = hub.cluster_operator(1);
    let rescue = "hub rescue lone.test --lost 5 --accept-loss 0 --yes";
    run(&operator, rescue).await?;
    run(&operator, "hub delete lone.test --yes").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hub_is_rescued_and_restored_while_the_other_serves() -> anyhow::Result<()> {
    let mut hub = Hub::new("one-hub", 3).await?;
    let key = create_two_hubs(&mut hub).await?;
    let operator = hub.cluster_operator(1);
    let second = hub.fleet.service_as(1, &key)?;
    let owner = hub.fleet.operator(1).with_connection_string(&key);
    let pump = [second.create_device(&"pump".parse()?).await?];
    let rescue = format!("hub rescue {SECOND_HUB}");

    // With node 4 gone, everything that is acknowledged is at node 3.
    hub.fleet.kill(4)?;
    until("a write without node 4", WAIT_TIMEOUT, || {
        hub.send_from(&pump, 1, b"before")
    })
    .await?;
    expect_failure(
        &operator,
        &format!("{rescue} --lost 4 --yes"),
        "nothing to rescue",
    )
    .await?;
    hub.fleet.kill(5)?;
    let connected = until("the first hub", WAIT_TIMEOUT, || hub.send(2, b"meanwhile")).await?;
    until("the status to suggest a rescue", WAIT_TIMEOUT, || {
        expect_failure(&operator, "cluster status", &rescue)
    })
    .await?;
    expect_failure(&operator, "cluster remove --id 5", &rescue).await?;
    expect_failure(
        &operator,
        &format!("hub move {SECOND_HUB} --to 1,2,3"),
        "have no leader",
    )
    .await?;
    expect_failure(&operator, &format!("{rescue} --lost 5 --yes"), "nodes 4, 5").await?;
    expect_failure(&operator, &format!("{rescue} --lost 4,5"), "not confirmed").await?;
    assert!(run(&operator, &rescue).await?.contains("--lost 4,5"));
    run(&operator, &format!("{rescue} --lost 4,5 --yes")).await?;
    rescue_and_delete_single_node_hub(&hub).await?;
    hub.wait_until_healthy(1..=3).await?;
    hub.send_from(&pump, 2, b"rescued").await?;
    let mut events = bodies(&second, 2).await?;
    events.dedup();
    assert_eq!(events, ["before", "rescued"]);
    for (client, device) in connected.iter().zip(&hub.devices) {
        let qos = roost_mqtt::client::QoS::AtLeastOnce;
        client
            .publish(&device.topic(&[]), b"still connected", qos)
            .await?
            .await?;
    }

    let file = hub.file("second.backup");
    let restore = format!("restore {file} --cluster");
    run(&operator, &format!("hub move {SECOND_HUB} --to 1,2,3")).await?;
    run(
        &operator,
        &format!("hub ceiling {SECOND_HUB} limits.max_identities=5"),
    )
    .await?;
    run(
        &owner,
        "endpoint create http hook --url http://127.0.26.99:9/in",
    )
    .await?;
    owner.run(&["backup", &file]).await?;
    let before = hubs(&operator).await?;
    expect_failure(
        &operator,
        &restore,
        &format!("has the name or alias {SECOND_HUB}"),
    )
    .await?;
    assert_eq!(hubs(&operator).await?, before);
    run(&operator, &format!("hub delete {SECOND_HUB} --yes")).await?;
    let output = run(&operator, &format!("{restore} --homes --pause-routes")).await?;
    assert!(
        output.contains("hook to ")
            && output.contains("127.0.26.99")
            && output.contains("(paused)"),
        "{output}"
    );
    hub.wait_until_healthy(1..=3).await?;
    hub.send_from(&pump, 3, b"restored").await?;
    let mut events = bodies(&second, 2).await?;
    events.dedup();
    assert_eq!(events, ["before", "rescued", "restored"]);
    assert_eq!(hubs(&operator).await?[1]["home"], json!([1, 2, 3]));
    expect_failure(
        &owner,
        "hub set limits.max_identities=6",
        "must not exceed 5",
    )
    .await?;
    restores_a_copy_of_the_first_hub(&hub).await
}

async fn restores_a_copy_of_the_first_hub(hub: &Hub) -> anyhow::Result<()> {
    let operator = hub.cluster_operator(2);
    let first = hub.fleet.operator(1);
    let file = hub.file("first.backup");
    first.run(&["backup", &file]).await?;
    let whole = std::fs::read(&file)?;
    let cut = hub.file("cut.backup");
    std::fs::write(&cut, &whole[..whole.len() - 100])?;
    expect_failure(
        &operator,
        &format!("restore {cut} --cluster --name copy.test"),
        "cut off",
    )
    .await?;
    run(
        &operator,
        &format!("restore {file} --cluster --name copy.test"),
    )
    .await?;
    hub.wait_until_healthy(1..=3).await?;
    let config = hub.file("node-1.toml");
    let key = hub
        .roost(&[
            "policy",
            "recover",
            "--config",
            &config,
            "--hub",
            "copy.test",
        ])
        .await?;
    let original = hub.fleet.service(1)?;
    let copy = hub.fleet.service_as(3, key.trim())?;
    assert_eq!(
        bodies(&copy, PARTITIONS).await?,
        bodies(&original, PARTITIONS).await?
    );
    assert_eq!(device(&copy, 7).await?, device(&original, 7).await?);
    Ok(())
}
