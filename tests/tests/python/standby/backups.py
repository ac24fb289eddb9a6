"""Backups of a hub that has two sites, and the slot of its standby."""

import re
import tempfile
import time
import urllib.request
from datetime import datetime
from pathlib import Path

from plain.harness import TIMEOUT, equal, until
from point_in_time import catch_up, follow, options_of, refusal


def back_up_and_restore(site):
    """Returns the backup's time, and the warnings of `backup`, `verify` and `restore`."""
    with tempfile.TemporaryDirectory(dir=site.folder) as folder:
        file, config = Path(folder, "backup"), Path(folder, "node.toml")
        config.write_text(re.sub(r"(?m)^dir = .*", 'dir = "data"', (site.folder / "node-1.toml").read_text()))
        results = [
            site.command("backup", file, *options_of(site)),
            site.command("backup", "verify", file),
            site.command("restore", file, "--config", config),
        ]
    assert all(done.returncode == 0 for done in results), results
    [as_of] = {re.search(r"as of +(\S+)", done.stdout)[1] for done in results}
    equal(["had another site" in done.stderr for done in results], [False, False, True])
    return datetime.fromisoformat(as_of).timestamp(), [done.stderr for done in results]


def check_backups_during_a_cut(pair):
    """The standby must be at least two seconds behind."""
    began = time.time()
    replicated = datetime.fromisoformat(pair.standby.status()["replicatedTime"]).timestamp()
    as_of, warnings = back_up_and_restore(pair.standby)
    equal(as_of, int(replicated))
    assert time.time() - replicated > 29 or "behind" not in str(warnings), warnings
    assert back_up_and_restore(pair.primary)[0] >= began - 1


def check_backup_of_a_demoted_site(site):
    _, warnings = back_up_and_restore(site)
    assert all("of a demoted site" in text for text in warnings), warnings


def slot_gauge(site, name):
    metrics = urllib.request.urlopen(f"http://{site.nodes[0]}:9600/metrics", timeout=TIMEOUT).read().decode()
    found = re.search(rf'^roost_slot_{name}{{[^}}]*slot="standby-site"[^}}]*}} (\S+)', metrics, re.MULTILINE)
    return float(found[1]) if found else 0


def check_deleted_slot_is_lost(pair):
    primary = pair.primary
    until("a lag", lambda: slot_gauge(primary, "lag_seconds") > 0)
    done = primary.command("backup", "slot", "delete", "standby-site", *options_of(primary))
    assert done.returncode == 0 and "needs a new copy" in done.stderr, done
    until("the gauges", lambda: (slot_gauge(primary, "lag_seconds"), slot_gauge(primary, "lost")) == (0, 1))
    equal(slot_gauge(pair.standby, "lost"), 0)
    primary.run("cluster", "status", "--wait")


def check_latest_avoids_a_superseded_site(successor, superseded):
    """Both sites must be primaries. The superseded one is archived last, so it has the newest restorable time."""
    target = successor.folder / "forked"
    target.mkdir()
    for site in (successor, superseded):
        with follow(site, "forked", target=target) as follower:
            catch_up(follower)
        site.as_owner("backup", "slot", "delete", "archive")
    message = refusal(successor, follower, "latest")
    timeline = re.search(r"has failed over from it to timeline ([^\s:]+)", message)
    assert timeline, message
    restored = follower.restore("latest", "--timeline", timeline[1], "--out", "-")
    assert b"after the forced failover" in restored and b"never shipped" not in restored
