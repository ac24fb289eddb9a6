//! Detects which features this host supports, independently of a run's own setup. If a feature is supported and its
//! setup fails, the run fails. Without this check, a bug in the setup would silently skip every fault.

use crate::nemesis::shell::run;

/// Checks for support of network namespaces, bridges and nftables.
///
/// # Errors
/// Names the step that is not permitted.
pub(super) fn networks(tag: u8) -> anyhow::Result<()> {
    let name = format!("roost-trial-{tag}");
    // Remove any namespace left by a run that was killed during this check.
    let _ = run(&["ip", "netns", "del", &name]);
    run(&["ip", "netns", "add", &name])?;
    let inside = ["ip", "netns", "exec", &name];
    let tried = [
        &["ip", "link", "add", "type", "bridge"][..],
        &["ip", "link", "add", "type", "veth"],
        &["nft", "add table inet trial"],
    ]
    .into_iter()
    .try_for_each(|args| run(&[&inside[..], args].concat()).map(drop));
    let removed = run(&["ip", "netns", "del", &name]);
    tried.and(removed.map(drop))
}

/// Checks for support of loop-mounted file systems.
///
/// # Errors
/// Names the step that is not permitted.
pub(super) fn disks() -> anyhow::Result<()> {
    for args in [
        &["mkfs.ext4", "-V"][..],
        &["losetup", "--find"],
        &["unshare", "--mount", "true"],
    ] {
        run(args)?;
    }
    Ok(())
}
