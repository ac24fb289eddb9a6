use roost_chaos::harness::{Patience, until};
use tokio::time::{Instant, sleep};

use crate::hub::{Hub, PATIENCE, SECOND_HUB, get};

const CONFIRM: [&str; 2] = ["--confirm", "fleet.example.com"];

/// A node that was given up is started on its old data, and must end by itself.
async fn is_kept_out(hub: &mut Hub, id: u64) -> anyhow::Result<()> {
    hub.fleet.start(id, 1..=3)?;
    let (Patience { limit, interval }, begin) = (PATIENCE, Instant::now());
    while hub.fleet.ended(id)?.is_none() {
        assert!(begin.elapsed() < limit, "{}", hub.fleet.log(id));
        sleep(interval).await;
    }
    let log = hub.fleet.log(id);
    assert!(log.contains("was removed from the cluster"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_survivor_of_three_goes_on_with_all_hubs_and_keeps_the_lost_out() -> anyhow::Result<()>
{
    let mut hub = Hub::new("rescued", 3).await?;
    let owner = hub.create_second_hub().await?;
    let second = hub.fleet.service_as(3, &owner)?;
    let namesake = [second.create_device(&"lamp-0".parse()?).await?];
    let config = hub.file("node-3.toml");
    let look = ["rescue", "--config", &config];
    let rescue = [&look[..], &["--lost", "1,2"], &CONFIRM].concat();
    // With node 1 gone, everything that is acknowledged is at node 3.
    hub.fleet.kill(1)?;
    let _connected = hub.send(3, b"last").await?;
    let before = hub.contents(3).await?;
    hub.send_from(&namesake, 3, b"of the second hub").await?;
    let events = second.events(0, 0).await?;
    assert!(!events.is_empty());
    hub.refuses(&rescue, "already runs a node").await?;
    hub.fleet.kill(3)?;
    hub.refuses(&rescue, "node 2 runs at").await?;
    hub.fleet.kill(2)?;

    let told = hub.roost(&look).await?;
    assert!(
        told.contains("partition fleet.example.com/3")
            && told.contains(SECOND_HUB)
            && told.contains("--lost 1,2"),
        "{told}"
    );
    for (more, cause) in [
        (["--lost", "1"], "exactly the nodes"),
        (["--lost", "1,2"], "not confirmed"),
        (["--with", &hub.file("node-2")], "are a majority"),
        (["--with", &hub.file("nowhere")], "holds no data"),
    ] {
        hub.refuses(&[&look[..], &more].concat(), cause).await?;
    }
    hub.roost(&rescue).await?;
    hub.refuses(&rescue, "are a majority").await?;
    hub.fleet.start(3, 1..=3)?;
    hub.until_whole(3..=3).await?;
    hub.shows(3, &before).await?;
    is_kept_out(&mut hub, 1).await?;

    for id in [4, 5] {
        hub.fleet.start(id, [3])?;
        let (operator, address) = (hub.cluster_operator(3), hub.fleet.peer_address(id));
        until("a node that listens", PATIENCE, async || {
            operator
                .join(id, address)
                .await
                .map_err(|error| error.to_string())
        })
        .await?;
    }
    hub.until_whole(3..=5).await?;
    is_kept_out(&mut hub, 2).await?;
    hub.shows(5, &before).await?;
    let rescued = hub.fleet.service_as(5, &owner)?.events(0, 0).await?;
    assert_eq!(format!("{rescued:?}"), format!("{events:?}"));
    hub.fleet.kill(3)?;
    hub.send_from(&namesake, 4, b"with its old key").await?;
    hub.send(4, b"without the survivor").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_several_survivors_the_longest_copy_of_each_partition_is_taken() -> anyhow::Result<()> {
    // Each partition lacks one of four nodes, so that any two of them have all.
    let mut hub = Hub::new("gathered", 4).await?;
    let [config, third, fourth] = ["node-1.toml", "node-3", "node-4"].map(|name| hub.file(name));
    hub.fleet.kill(1)?;
    hub.send(4, b"node 1 lacks this").await?;
    let before = hub.contents(4).await?;
    for id in 2..=4 {
        hub.fleet.kill(id)?;
    }
    let rescue = [&["rescue", "--config", &config][..], &CONFIRM].concat();
    hub.refuses(
        &[&rescue[..], &["--lost", "2,3,4"]].concat(),
        "--accept-loss",
    )
    .await?;
    hub.refuses(
        &[
            &rescue[..],
            &["--lost", "2", "--with", &third, "--with", &fourth],
        ]
        .concat(),
        "are a majority",
    )
    .await?;
    let told = hub
        .roost(&[&rescue[..], &["--lost", "2,3", "--with", &fourth]].concat())
        .await?;
    hub.start(1..=1).await?;

    // Only of the partition that node 4 has no copy of are the last events lost, and the table has said so.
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
        !told.contains(&format!("partition {partition}  4")),
        "{told}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn root_on_a_node_gets_the_key_that_nobody_wrote_down() -> anyhow::Result<()> {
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
    until("a line in the log", PATIENCE, async || {
        let log = hub.fleet.log(1);
        log.contains("recover owner key").then_some(()).ok_or(log)
    })
    .await
}
