use roost_chaos::harness::{Clocks, Place, Timeout, until};
use tokio::time::{Instant, sleep};

use crate::recovery::hub::{Contents, Hub, PARTITIONS, SECOND_HUB, WAIT_TIMEOUT, get};

const CONFIRM: [&str; 2] = ["--confirm", "fleet.example.com"];
const REMOVED: &str = "was removed from the cluster";

/// Starts a node, which must exit and log `cause`.
pub(crate) async fn fails_to_start(hub: &mut Hub, id: u64, cause: &str) -> anyhow::Result<()> {
    hub.fleet.start(id, 1..=3)?;
    let Timeout { limit, interval } = WAIT_TIMEOUT;
    let begin = Instant::now();
    while hub.fleet.ended(id)?.is_none() {
        assert!(begin.elapsed() < limit, "{}", hub.fleet.log(id));
        sleep(interval).await;
    }
    let log = hub.fleet.log(id);
    assert!(log.contains(cause), "{log}");
    Ok(())
}

/// Checks two startup errors: node 2 with the data folder of the stopped node 3, and node 3 with a clock set to before
/// its certificates became valid.
async fn check_misconfiguration_errors(hub: &mut Hub) -> anyhow::Result<()> {
    let second = hub.place(2);
    let third = hub.place(3);
    let data = third.data.clone();
    let cause = "belongs to node 3, not to node 2";
    hub.fleet.place(
        2,
        Place {
            data,
            ..second.clone()
        },
    );
    fails_to_start(hub, 2, cause).await?;
    let config = hub.file("node-2.toml");
    let rescue = ["rescue", "--config", &config, "--lost", "1,3"];
    hub.assert_fails(&[&rescue[..], &CONFIRM].concat(), cause)
        .await?;
    hub.fleet.place(2, second);

    assert!(
        Clocks::are_permitted(),
        "libfaketime is not installed; `make setup` installs it"
    );
    let launcher = Clocks::days_ago(400);
    hub.fleet.place(
        3,
        Place {
            launcher,
            ..third.clone()
        },
    );
    fails_to_start(hub, 3, "this machine's clock says").await?;
    hub.fleet.place(3, third);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rescued_survivor_serves_all_hubs_and_rejects_the_lost_nodes() -> anyhow::Result<()> {
    let mut hub = Hub::new("rescued", 3).await?;
    let owner = hub.create_second_hub().await?;
    let second = hub.fleet.service_as(3, &owner)?;
    let namesake = [second.create_device(&"lamp-0".parse()?).await?];
    let config = hub.file("node-3.toml");
    let inspect = ["rescue", "--config", &config];
    let rescue = [&inspect[..], &["--lost", "1,2"], &CONFIRM].concat();
    // With node 1 gone, everything that is acknowledged is at node 3.
    hub.fleet.kill(1)?;
    let _connected = hub.send(3, b"last").await?;
    let before = hub.contents(3).await?;
    hub.send_from(&namesake, 3, b"of the second hub").await?;
    let events = second.events(0, 0).await?;
    assert!(!events.is_empty());
    let original = get(&second, "/admin/whoami").await?["lineage"].take();
    hub.assert_fails(&rescue, "already runs a node").await?;
    hub.fleet.kill(3)?;
    hub.assert_fails(&rescue, "node 2 runs at").await?;
    hub.fleet.kill(2)?;

    // A refused command must not damage the data folder: the later checks read all their data from it.
    check_misconfiguration_errors(&mut hub).await?;
    let output = hub.roost(&inspect).await?;
    assert!(
        output.contains("partition fleet.example.com/3")
            && output.contains(SECOND_HUB)
            && output.contains("--lost 1,2"),
        "{output}"
    );
    for (more, cause) in [
        (["--lost", "1"], "exactly the nodes"),
        (["--lost", "1,2"], "not confirmed"),
        (["--with", &hub.file("node-2")], "are a quorum"),
        (["--with", &hub.file("nowhere")], "holds no data"),
    ] {
        hub.assert_fails(&[&inspect[..], &more].concat(), cause)
            .await?;
    }
    hub.roost(&rescue).await?;
    hub.assert_fails(&rescue, "are a quorum").await?;
    let foreign_data = ["--with", &hub.file("node-2")];
    let cause = "node-2 holds data of another cluster";
    hub.assert_fails(&[&rescue[..], &foreign_data].concat(), cause)
        .await?;
    hub.fleet.start(3, 1..=3)?;
    hub.wait_until_healthy(3..=3).await?;
    hub.assert_contents(3, &before).await?;
    let caller = get(&hub.fleet.service_as(3, &owner)?, "/admin/whoami").await?;
    assert_eq!(caller["lineage"]["ancestors"][0], original["id"]);
    assert_ne!(caller["lineage"]["id"], original["id"]);
    fails_to_start(&mut hub, 1, "move it aside").await?;

    for id in [4, 5] {
        hub.fleet.start(id, [3])?;
        let operator = hub.cluster_operator(3);
        let address = hub.fleet.peer_address(id);
        until("a node that listens", WAIT_TIMEOUT, async || {
            operator
                .join(id, address)
                .await
                .map_err(|error| error.to_string())
        })
        .await?;
    }
    hub.wait_until_healthy(3..=5).await?;
    fails_to_start(&mut hub, 2, REMOVED).await?;
    hub.assert_contents(5, &before).await?;
    let rescued = hub.fleet.service_as(5, &owner)?.events(0, 0).await?;
    assert_eq!(format!("{rescued:?}"), format!("{events:?}"));
    hub.fleet.kill(3)?;
    hub.send_from(&namesake, 4, b"with its old key").await?;
    hub.send(4, b"without the survivor").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rescue_from_several_survivors_uses_the_newest_replica_of_each_partition()
-> anyhow::Result<()> {
    // Each partition has replicas on three of the four nodes, so any two nodes together hold every partition.
    let mut hub = Hub::new("gathered", 4).await?;
    let [config, third, fourth] = ["node-1.toml", "node-3", "node-4"].map(|name| hub.file(name));
    hub.fleet.kill(1)?;
    hub.send(4, b"node 1 lacks this").await?;
    let before = hub.contents(4).await?;
    for id in 2..=4 {
        hub.fleet.kill(id)?;
    }
    let rescue = [&["rescue", "--config", &config][..], &CONFIRM].concat();
    hub.assert_fails(
        &[&rescue[..], &["--lost", "2,3,4"]].concat(),
        "--accept-loss",
    )
    .await?;
    hub.assert_fails(
        &[
            &rescue[..],
            &["--lost", "2", "--with", &third, "--with", &fourth],
        ]
        .concat(),
        "are a quorum",
    )
    .await?;
    let output = hub
        .roost(&[&rescue[..], &["--lost", "2,3", "--with", &fourth]].concat())
        .await?;
    hub.start(1..=1).await?;

    // Only the partition without a replica on node 4 loses its last events, as the table reported.
    let found = hub.contents(1).await?;
    let lost: Vec<&String> = before
        .keys()
        .filter(|path| found.get(*path) != before.get(*path))
        .collect();
    let partition = lost[0].rsplit(' ').next().unwrap_or_default();
    assert!(
        lost.iter()
            .all(|path| path.ends_with(&format!(" of {partition}"))),
        "{lost:?}"
    );
    assert!(
        !output.contains(&format!("partition {partition}  4")),
        "{output}"
    );
    hub.fleet.kill(1)?;
    rescue_fourth_node_alone(&mut hub, partition.parse()?, &before).await
}

/// Rescues node 4 alone. The partition that it lacks begins empty, and the others keep their events.
async fn rescue_fourth_node_alone(
    hub: &mut Hub,
    lacking: u16,
    before: &Contents,
) -> anyhow::Result<()> {
    let config = hub.file("node-4.toml");
    let rescue = ["rescue", "--config", &config, "--lost", "1,2,3"];
    let [right, wrong] = [lacking, (lacking + 1) % PARTITIONS].map(|id| id.to_string());
    let accepting = |loss| [&rescue[..], &CONFIRM, &["--accept-loss", loss]].concat();
    hub.assert_fails(&accepting(&wrong), &format!("--accept-loss {right}"))
        .await?;
    hub.roost(&accepting(&right)).await?;
    hub.start(4..=4).await?;

    let owner = hub.fleet.service(4)?;
    for partition in 0..PARTITIONS {
        let suffix = format!(" of {partition}");
        let had = before.keys().filter(|path| path.ends_with(&suffix)).count();
        let kept = if partition == lacking { 0 } else { had };
        assert_eq!(owner.events(partition, 0).await?.len(), kept);
    }
    let mut devices = Vec::new();
    for number in 0..hub.devices.len() {
        let id = format!("lamp-{number}").parse()?;
        devices.push(owner.obtain_device(&id).await?);
    }
    hub.send_from(&devices, 4, b"new").await?;
    let checkpoint = before.len() as u64;
    assert_eq!(owner.events(lacking, checkpoint).await?[0].body()?, b"new");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn root_on_a_node_recovers_a_lost_owner_key() -> anyhow::Result<()> {
    let hub = Hub::new("locked-out", 1).await?;
    let operator = hub.fleet.operator(1);
    operator
        .run(&["policy", "rotate-key", "iothubowner", "primary"])
        .await?;
    assert!(get(&hub.fleet.service(1)?, "/admin/hub").await.is_err());
    let owner = hub
        .roost(&["policy", "recover", "--config", &hub.file("node-1.toml")])
        .await?;
    operator
        .run(&["hub", "show", "--connection-string", &owner])
        .await?;
    until("a line in the log", WAIT_TIMEOUT, async || {
        let log = hub.fleet.log(1);
        log.contains("recover owner key").then_some(()).ok_or(log)
    })
    .await
}
