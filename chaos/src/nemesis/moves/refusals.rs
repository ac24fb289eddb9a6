//! Checks refusals and their reasons, and conflicts with other hosts over a hub's address.

use anyhow::{bail, ensure};

use super::site::{HUB, PATIENCE, SPARE, STRANGER, Site};
use crate::harness::until;

pub(super) async fn assert_refused(site: &Site, words: &[&str], cause: &str) -> anyhow::Result<()> {
    match site.operator().run(words).await {
        Ok(said) => bail!("roost {words:?} was not refused: {said}"),
        Err(said) => ensure!(
            format!("{said:#}").contains(cause),
            "`{cause}` is not in: {said:#}"
        ),
    }
    Ok(())
}

pub(super) async fn run(site: &mut Site) -> anyhow::Result<()> {
    let before = site.operator().run(&["hub", "list"]).await?;
    let network = &site.network;
    for (number, cause) in [
        (99, "outside of its `addresses.networks`"),
        (STRANGER, "is in use: the machine with"),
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
    let away = site.elsewhere()[0].to_string();
    assert_refused(
        site,
        &["hub", "address", "move", HUB, &own, "--to", &away],
        "does not live on",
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
        (&*home, "lives on these nodes already"),
        ("4,5", "at least 3 nodes"),
        ("4,5,9", "node 9 is not part"),
    ] {
        assert_refused(site, &["hub", "move", HUB, "--to", to], cause).await?;
    }
    assert_refused(site, &["hub", "move", HUB, "--abort"], "is not moving").await?;
    keeper_obeys_its_user_only(site).await?;
    let after = site.operator().run(&["hub", "list"]).await?;
    ensure!(before == after, "something has changed:\n{before}{after}");
    Ok(())
}

async fn keeper_obeys_its_user_only(site: &mut Site) -> anyhow::Result<()> {
    let holder = site.holder(site.address()).await?;
    let other = site
        .home
        .into_iter()
        .find(|id| *id != holder)
        .unwrap_or(holder);
    let address = site.address().to_string();
    let to = other.to_string();
    let words = ["hub", "address", "move", HUB, &address, "--to", &to];
    site.kill_keeper(other).await?;
    assert_refused(site, &words, "`roost addresses` does not answer").await?;
    site.start_keeper(other, &["ROOST_ADDRESSES__USER=nobody"])?;
    let refused = async || assert_refused(site, &words, "obeys the user nobody only").await;
    until("a keeper that refuses", PATIENCE, refused).await?;
    site.kill_keeper(other).await?;
    site.start_keeper(other, &[])
}

/// The holder notices it, and `roost cluster status` names its hardware address.
pub(super) async fn stranger_comes(site: &Site) -> anyhow::Result<()> {
    let spare = site.network.address(SPARE);
    let command = async |verb| {
        site.operator()
            .run(&["hub", "address", verb, HUB, &spare.to_string()])
            .await
    };
    command("add").await?;
    site.network.change_address(STRANGER, "add", spare.into())?;
    let status = async || assert_refused(site, &["cluster", "status"], "answers for it, too").await;
    until("a status that names the stranger", PATIENCE, status).await?;
    site.network.change_address(STRANGER, "del", spare.into())?;
    site.until_well().await?;
    command("remove").await.map(drop)
}
