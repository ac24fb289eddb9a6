"""Copies of a hub that has enough events for them to be sent first."""

import math
import random
import re
import subprocess

from plain.harness import equal, until
from point_in_time import send
from standby.sites import HUB, LINK_PORT, Pair, Site


def creation(site: Site, source: Site) -> list[str]:
    origin = ["--from", source.owner, "--from-via", source.via, "--from-ca", source.ca]
    return ["standby", "create", *origin, "--own-via", site.via]


def copy_again(pair: Pair, *options: str) -> float:
    """Returns the MiB of events that were reused."""
    done = pair.standby.command(*creation(pair.standby, pair.primary), "--discard", *options, stdin="")
    reused = re.search(r"reusing ([\d.]+) MiB", done.stderr)
    assert done.returncode == 0, done.stdout + done.stderr
    assert reused, done.stderr
    pair.primary.run("standby", "set", HUB)
    send(pair.primary, "after the copy")
    return float(reused[1])


def copy_with_an_interruption(pair: Pair) -> None:
    home, away = pair.home, pair.away
    home.run("standby", "remove", HUB, "--yes")
    away.run("hub", "delete", HUB, "--yes")
    home.rest("PUT", "/admin/routing", {"routes": [{"name": "events", "endpointNames": ["events"]}]})
    for seed in range(140):
        send(home, random.Random(seed).randbytes(125_000).hex())

    print("the command is killed halfway")
    link = away.links[0]
    link.bytes_left = 10 << 20
    command = [away.binary, *creation(away, home), "--via", f"{away.nodes[0]}:{LINK_PORT}"]
    with subprocess.Popen(command, env=away.command_environment()) as copying:
        try:
            until("a part of the events", lambda: link.bytes_left <= 0 or copying.poll() is not None)
            equal(copying.poll(), None)
        finally:
            copying.kill()
            with pair.link_cut(away):
                link.bytes_left = math.inf
    home.rest("GET", "/admin/backup/slots/standby-site", status=404)
    equal(away.status()["role"], "replacing")
    assert "--discard" in away.run("standby", "promote", HUB, "--force", "--yes", fails=True)
    assert "--discard" in away.create_standby(home, fails=True)
    home.rest("POST", "/admin/hub/standby/events/0", "malformed", status=400)
    assert 4 < copy_again(pair) < 30


def copy_after_a_forced_failover(pair: Pair) -> None:
    home, away = pair.home, pair.away
    with pair.link_cut():
        send(home, "only at the former primary")
        pair.fail_over("--force", "--yes")
        send(away, "only at the new primary")
    home.wait_for_status("the demotion", lambda status: status["role"] == "demoted")
    assert "--yes" in home.create_standby(away, "--discard", fails=True)
    equal(home.status()["role"], "demoted")
    assert copy_again(pair, "--yes") > 15
