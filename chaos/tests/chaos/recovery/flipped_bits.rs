//! One bit is flipped in a file of a single node, a node with peers, a standby or an archive.
//!
//! `FLIPPED_BITS=FIRST..END` selects the cases of each subject. A case's number is its seed.

mod sweep;

use std::cell::RefCell;
use std::fs;

use anyhow::{Context as _, ensure};
use reqwest::Method;
use roost_chaos::harness::{FleetPlan, Logs, ServiceClient, Signal};

use self::sweep::{Events, UPLOAD, UPLOAD_BYTES, check_summary, read_events, reset, survives};
use crate::recovery::files::copy_folder;
use crate::recovery::shell::Shell;

/// Returns whether the upload can be read, in which case it must be unchanged.
async fn has_upload(owner: &ServiceClient) -> bool {
    let download = owner.authorized(Method::GET, &format!("/admin/files/{UPLOAD}"));
    let body = async { download.send().await?.error_for_status()?.bytes().await };
    let body = body.await.ok();
    body.inspect(|body| assert!(*body == vec![7; UPLOAD_BYTES]))
        .is_some()
}

/// Removes the ranges that `roost cluster skip-damaged-events` has printed.
fn remove_named(events: &mut Events, printed: &str) -> anyhow::Result<()> {
    for line in printed.lines().filter(|line| line.contains("enqueued")) {
        println!("  {line}");
        let (_, range) = line.rsplit_once("partition ").context(line.to_owned())?;
        let words = range.split([' ', ':', ',']);
        let numbers = Vec::from_iter(words.filter_map(|word| word.parse::<u64>().ok()));
        let [partition, first, last] = *numbers.first_chunk().context(line.to_owned())?;
        events.retain(|(id, number), _| {
            u64::from(*id) != partition || !(first..=last).contains(number)
        });
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_loses_only_the_events_that_it_names() -> anyhow::Result<()> {
    let mut hub = sweep::start_hub("flipped-alone", 1).await?;
    sweep::fill_levels(&mut hub, 1).await?;
    let (operator, owner) = (hub.fleet.operator(1), hub.fleet.service(1)?);
    let original = read_events(&owner).await?;
    for case in sweep::cases()? {
        reset(&mut hub.fleet, 1)?;
        let flip = sweep::flip(&hub.fleet.data(1), case)?;
        let is_upload = flip.file.extension() == Some("block".as_ref());
        hub.fleet.start(1, [1])?;
        let expected = RefCell::new(original.clone());
        let check = async || {
            let read = read_events(&owner).await;
            assert!(
                read.iter().all(|read| *read == *expected.borrow()),
                "wrong events"
            );
            if operator.verify().await.is_err() && !is_upload {
                // The command gives up what it has listed, and then fails, if another partition opens meanwhile.
                let printed = operator
                    .run(&["cluster", "skip-damaged-events", "--yes"])
                    .await
                    .unwrap_or_else(|error| error.to_string());
                remove_named(&mut expected.borrow_mut(), &printed)?;
                anyhow::bail!("it must be verified again");
            }
            ensure!(has_upload(&owner).await || is_upload, "the upload is lost");
            check_summary(&owner).await?;
            read.map(drop)
        };
        if survives(&mut hub.fleet, 1, &flip, check).await? {
            ensure!(flip.has_events || *expected.borrow() == original);
            for device in &hub.devices {
                owner.device(&device.identity.device).await?;
            }
            sweep::send(&hub).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_peers_loses_nothing() -> anyhow::Result<()> {
    let mut hub = sweep::start_hub("flipped-peers", 3).await?;
    sweep::fill_levels(&mut hub, 3).await?;
    let operator = hub.fleet.operator(1);
    let original = read_events(&hub.fleet.service(1)?).await?;
    for case in sweep::cases()? {
        for node in 1..=3 {
            let _ = hub.fleet.kill(node);
        }
        (1..=3).try_for_each(|node| reset(&mut hub.fleet, node))?;
        let flip = sweep::flip(&hub.fleet.data(3), case)?;
        (1..=3).try_for_each(|node| hub.fleet.start(node, 1..=3))?;
        let owner = hub.fleet.service(3)?;
        let check = async || {
            let read = read_events(&owner).await;
            assert!(read.iter().all(|read| *read == original), "wrong events");
            operator.verify().await?;
            operator.run(&["cluster", "status"]).await?;
            ensure!(has_upload(&owner).await, "the upload is lost");
            check_summary(&owner).await?;
            read.map(drop)
        };
        if !survives(&mut hub.fleet, 3, &flip, check).await? {
            hub.fleet.until_ready(1).await?;
            ensure!(read_events(&hub.fleet.service(1)?).await? == original);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_is_not_ready_until_it_is_copied_again() -> anyhow::Result<()> {
    let mut hub = sweep::start_hub("flipped-primary", 1).await?;
    let plan = FleetPlan {
        partitions: 1,
        logs: Logs::Usual,
        ..FleetPlan::new(&hub.fleet.folder().join("flipped-standby"), 1)
    };
    let mut site = hub.fleet.prepare_second_site(plan).await?;
    site.start_all(1..=1).await?;
    let key = site.operator(1).run(&["cluster", "key"]).await?;
    site.use_cluster_key(key.trim());
    let (name, operator) = (hub.fleet.hub(), site.operator(1));
    let (ca, primary) = (hub.file("ca.pem"), hub.fleet.connection_string().to_owned());
    let [from_via, own_via] = [&hub.fleet, &site].map(|fleet| fleet.address(1).to_string());
    let mut create = vec!["standby", "create", "--from", &primary, "--from-ca", &ca];
    create.extend(["--from-via", &from_via, "--own-via", &own_via]);

    sweep::send(&hub).await?;
    operator.run(&create).await?;
    create.extend(["--discard", "--yes"]);
    let trust = ["standby", "set", name, "--peer-ca", &ca];
    hub.fleet.operator(1).run(&trust).await?;
    for _ in 0..3 {
        sweep::send(&hub).await?;
        site.signal(1, Signal::TERM)?;
        crate::recovery::small_hub::until_exit(&mut site, 1).await?;
        site.start_all(1..=1).await?;
    }
    let original = read_events(&hub.fleet.service(1)?).await?;
    let owner = site.service_as(1, &primary)?;
    for case in sweep::cases()? {
        reset(&mut site, 1)?;
        reset(&mut hub.fleet, 1)?;
        let flip = sweep::flip(&site.data(1), case)?;
        hub.fleet.start_all(1..=1).await?;
        site.start(1, [1])?;
        let check = async || {
            let verified = operator.run(&["cluster", "verify", "--hub", name]).await;
            let status = format!("{:?}", operator.run(&["standby", "status", name]).await);
            if status.contains("has damaged events") {
                assert!(status.starts_with("Err"), "it counts as ready: {status}");
                println!("  copied again");
                operator.run(&create).await?;
            }
            verified?;
            operator.run(&["standby", "promote", name]).await.map(drop)
        };
        if survives(&mut site, 1, &flip, check).await? {
            ensure!(read_events(&owner).await? == original && has_upload(&owner).await);
            check_summary(&owner).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_restores_everything_or_names_the_damaged_object() -> anyhow::Result<()> {
    let mut hub = sweep::start_hub("flipped-archive", 1).await?;
    sweep::send(&hub).await?;
    let shell = Shell::new(&hub.fleet, 1)?;
    let mut follower = shell.follow("archive")?;
    shell.until_logged("archive.log", "stored base").await?;
    sweep::send(&hub).await?;
    let owner = hub.fleet.service(1)?;
    owner.create_device(&"marker".parse()?).await?;
    shell
        .until_printed("restore archive --at latest --out -", "marker")
        .await?;
    follower.kill().await?;
    let original = read_events(&owner).await?;
    let [archive, copy, config] = ["archive", "copy", "node-1.toml"].map(|name| hub.file(name));
    for case in sweep::cases()? {
        let _ = hub.fleet.kill(1);
        let _ = fs::remove_dir_all(hub.fleet.data(1));
        copy_folder(archive.as_ref(), copy.as_ref())?;
        let flip = sweep::flip(copy.as_ref(), case)?;
        let restore = ["restore", &copy, "--at", "latest", "--config", &config];
        if let Err(error) = hub.roost(&restore).await {
            let name = flip.file.file_name().unwrap_or_default().to_string_lossy();
            let error = format!("{error:#}");
            ensure!(error.contains(&*name), "{name} is not named: {error}");
            hub.assert_fails(&["backup", "verify", &copy], &name)
                .await?;
        } else {
            hub.fleet.start_all(1..=1).await?;
            ensure!(read_events(&owner).await? == original && has_upload(&owner).await);
            check_summary(&owner).await?;
        }
    }
    Ok(())
}
