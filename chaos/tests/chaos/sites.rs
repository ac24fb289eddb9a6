//! A primary and its standby are upgraded node by node from the previous release, with failovers at every stage.

use crate::upgrade::run_story;

#[test]
#[ignore = "needs the binary of the previous release"]
fn two_sites_are_upgraded_in_either_order() -> anyhow::Result<()> {
    for story in ["standby_first", "primary_first", "forced_failovers"] {
        run_story("standby_upgrade.py", "upgrade-sites", story)?;
    }
    Ok(())
}
