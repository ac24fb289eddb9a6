//! Checks refusals and their reasons, and conflicts with other hosts over a hub's address.

use anyhow::{bail, ensure};

use super::site::{CONFLICTING_HOST, HUB, SPARE, Site, WAIT_TIMEOUT};
use crate::harness::until;

pub(super) async fn assert_refused(site: &Site, args: &[&str], cause: &str) -> anyhow::Result<()> {
    match site.operator().run(args).await {
        Ok(output) => bail!("roost {args:?} was not refused: {output}"),
        Err(output) => ensure!(
            format!("{output:#}").contains(cause),
            "`{cause}` is not in: {output:#}"
        ),
    }
    Ok(())
}

pub(super) async fn run(site: &mut Site) -> anyhow::Result<()> {
    let before = site.operator().run(&["hub", "list"]).await?;
    let network = &site.network;
    for (number, cause) in [
        (99, "outside of its `addresses.networks`"),
        (CONFLICTING_HOST, "is in use: the machine with"),
        (2, "is the address of node 2 itself"),
        (0, "the first or the last of its network"),
    ] {
        assert_refused(
            site,
            &[
                "hub",
                "address",
                "add",
                HUB,
                &network.address(number).to_string(),
            ],
            cause,
        )
        .await?;
    }
    let own = site.address().to_string();
    let spare = network.address(SPARE).to_string();
    assert_refused(site, &["hub", "address", "add", HUB, &own], "already").await?;
    assert_refused(
        site,
        &["hub", "address", "remove", HUB, &spare],
        "is not a floating IP of the hub",
    )
    .await?;
    let away = site.other_nodes()[0].to_string();
    assert_refused(
        site,
        &["hub", "address", "move", HUB, &own, "--to", &away],
        "is not placed on",
    )
    .await?;
    assert_refused(
        site,
        &["hub", "set", "aliases=other.example.com"],
        "must stay among its aliases",
    )
    .await?;
    let home = site.home.map(|id| id.to_string()).join(",");
    for (to, cause) in [
        (&*home, "already placed on these nodes"),
        ("4,5", "at least 3 nodes"),
        ("4,5,9", "node 9 is not part"),
    ] {
        assert_refused(site, &["hub", "move", HUB, "--to", to], cause).await?;
    }
    assert_refused(site, &["hub", "move", HUB, "--abort"], "is not moving").await?;
    daemon_rejects_other_users(site).await?;
    let after = site.operator().run(&["hub", "list"]).await?;
    ensure!(before == after, "something has changed:\n{before}{after}");
    Ok(())
}

async fn daemon_rejects_other_users(site: &mut Site) -> anyhow::Result<()> {
    let holder = site.holder(site.address()).await?;
    let other = site
        .home
        .into_iter()
        .find(|id| *id != holder)
        .unwrap_or(holder);
    let address = site.address().to_string();
    let to = other.to_string();
    let args = ["hub", "address", "move", HUB, &address, "--to", &to];
    site.kill_daemon(other).await?;
    assert_refused(site, &args, "`roost addresses` does not answer").await?;
    site.start_daemon(other, &["ROOST_ADDRESSES__USER=nobody"])?;
    let refused = async || assert_refused(site, &args, "only from user nobody").await;
    until("the daemon's refusal", WAIT_TIMEOUT, refused).await?;
    site.kill_daemon(other).await?;
    site.start_daemon(other, &[])
}

/// Assigns a floating IP that a node holds to another host as well. `roost cluster status` must report that host's
/// hardware address.
pub(super) async fn address_conflict(site: &Site) -> anyhow::Result<()> {
    let spare = site.network.address(SPARE);
    let command = async |verb| {
        site.operator()
            .run(&["hub", "address", verb, HUB, &spare.to_string()])
            .await
    };
    command("add").await?;
    site.network
        .change_address(CONFLICTING_HOST, "add", spare.into())?;
    let status = async || assert_refused(site, &["cluster", "status"], "answers for it, too").await;
    until("the conflict in the status", WAIT_TIMEOUT, status).await?;
    site.network
        .change_address(CONFLICTING_HOST, "del", spare.into())?;
    site.wait_until_healthy().await?;
    command("remove").await.map(drop)
}
