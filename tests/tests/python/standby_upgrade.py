"""Upgrades a pair of sites node by node under writes, and fails over at every stage.

python standby_upgrade.py ROOST RELEASED_ROOST FOLDER FIRST_ADDRESS STORY
"""

import contextlib
import http.client
import itertools
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from plain.harness import TIMEOUT, equal, until
from point_in_time import MAX_CLOCK_ERROR, restart
from standby import data
from standby.sites import HUB, two_sites

NODES = range(3)


class Upgrade:
    def __init__(self, pair, binary):
        self.pair, self.binary = pair, binary
        self.acknowledged, self.writer = [], None
        self.numbers, self.state = itertools.count(), None

    @contextlib.contextmanager
    def writing(self):
        """Sends events to each node of both sites in turn."""
        stop = threading.Event()

        def write():
            for node, site in itertools.cycle(itertools.product(NODES, (self.pair.home, self.pair.away))):
                if stop.wait(0.05):
                    return
                body = f"event-{next(self.numbers)}"
                with contextlib.suppress(OSError, http.client.HTTPException):
                    status, text = site.request("POST", "/devices/sender/messages/events", body, node)
                    assert status in (204, 503), f"{status} {text}"
                    if status == 204:
                        self.acknowledged.append(body)

        with ThreadPoolExecutor(1) as pool:
            self.writer = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
            self.writer.result()

    def wait_for_writes(self):
        goal = len(self.acknowledged) + len(NODES)
        until("more writes", lambda: len(self.acknowledged) >= goal or self.writer.done())

    def restart(self, site, *nodes):
        site.binary = self.binary
        for node in nodes:
            print(f"{site.folder.name}: upgrading node {node + 1}", flush=True)
            restart(site, node)
            self.wait_for_writes()

    def finish(self, site, warns=False):
        print(f"{site.folder.name}: finishing the upgrade", flush=True)
        # The nodes may not have reconnected to the one that was restarted last.
        until("the upgrade", lambda: self.try_finish(site, warns))

    def try_finish(self, site, warns):
        done = site.command("cluster", "upgrade", stdin="")
        if done.returncode == 0:
            assert (f"the standby of {HUB} has level" in done.stderr) == warns, done.stderr
            assert warns or not done.stderr, done.stderr
        return done.returncode == 0

    def change(self):
        """Changes each kind of data at the primary, and returns the result."""
        if self.state:
            # A hub has at most 16 policies.
            self.pair.primary.as_owner("policy", "delete", self.state, "--yes")
        self.state = f"state-{next(self.numbers)}"
        data.change(self.pair.primary, self.state)
        return data.contents(self.pair.primary)

    def check_events(self):
        equal(set(self.acknowledged) - data.bodies(self.pair.primary), set())

    def fail_over_and_back(self):
        for _ in range(2):
            self.pair.catch_up()
            before = self.change()
            self.pair.fail_over()
            self.wait_for_writes()
            equal(data.contents(self.pair.primary), before)
            self.check_events()
        print("  failed over and back", flush=True)

    def expect_refusal(self, cause):
        primary, standby = self.pair.primary, self.pair.standby
        for site, verb in ((standby, "promote"), (standby, "status"), (primary, "status")):
            expect_failure(site, verb, cause)
        self.wait_for_writes()
        self.change()
        print(f"  refused: {cause}", flush=True)

    def wait_for_replay(self):
        """Unlike `Pair.catch_up`, this tolerates obstacles."""
        goal = time.time() + MAX_CLOCK_ERROR
        self.pair.standby.wait_for_status(
            "the replay", lambda status: datetime.fromisoformat(status["replicatedTime"]).timestamp() > goal
        )

    def force(self):
        """Loses nothing, because no write is under way."""
        self.wait_for_replay()
        self.pair.fail_over("--force", "--yes")
        self.pair.standby.wait_for_status("the demotion", lambda status: status["role"] == "demoted")
        self.check_events()
        self.pair.primary.run("cluster", "verify", "--hub", HUB)
        print("  failed over by force", flush=True)


def expect_failure(site, verb, cause):
    """The command must never succeed. It is repeated after a failure with another cause, such as a timeout."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        done = site.command("standby", verb, HUB)
        assert done.returncode == 1, done
        if cause in done.stdout + done.stderr:
            return
        assert time.monotonic() < deadline, done


def standby_first(upgrade, home, away):
    """The order of the manual, in which the standby follows throughout."""
    with upgrade.writing():
        for site, node in itertools.product((away, home), NODES):
            upgrade.restart(site, node)
            upgrade.fail_over_and_back()
        assert "roost standby confirm" in away.run("cluster", "upgrade", "--dry-run")
        upgrade.finish(away)
        upgrade.expect_refusal("lower level")
        upgrade.wait_for_replay()
        upgrade.finish(home)


def primary_first(upgrade, home, away):
    """The standby stops at the primary's first entry of the new level, and later continues without a new copy."""
    with upgrade.writing():
        for node in NODES:
            upgrade.restart(home, node)
            upgrade.fail_over_and_back()
        upgrade.finish(home, warns=True)
        upgrade.expect_refusal("higher level")
        home.as_owner("hub", "set", "disks.when_full=delete")
        for node in NODES:
            upgrade.restart(away, node)
            upgrade.expect_refusal("higher level")
        upgrade.finish(away)
        upgrade.wait_for_replay()
        equal(away.rest("GET", "/admin/hub")["disks"]["when_full"], "delete")


def forced_failovers(upgrade, home, away):
    """To a site with nodes of both releases, and then to one with a higher level."""
    with upgrade.writing():
        upgrade.restart(away, 0)
    upgrade.force()
    home.create_standby(away, "--discard", "--yes")
    with upgrade.writing():
        upgrade.restart(home, *NODES)
        upgrade.finish(home)
        upgrade.expect_refusal("lower level")
    upgrade.force()
    refusal = away.create_standby(home, "--discard", "--yes", fails=True)
    assert "higher level" in refusal, refusal
    equal(away.status()["role"], "demoted")
    with upgrade.writing():
        upgrade.restart(away, 1, 2)
        upgrade.finish(away)
    away.create_standby(home, "--discard", "--yes")


def main():
    binary, released, folder, first_address, chosen = sys.argv[1:]
    stories = {story.__name__: story for story in (standby_first, primary_first, forced_failovers)}
    with two_sites(released, folder, first_address) as pair:
        for device in ("sender", "stored"):
            pair.home.rest("PUT", f"/devices/{device}", {"deviceId": device})
        pair.home.as_owner("consumer-group", "create", "readers")
        pair.away.create_standby(pair.home)
        upgrade = Upgrade(pair, binary)
        stories[chosen](upgrade, pair.home, pair.away)
        with upgrade.writing():
            upgrade.fail_over_and_back()
        upgrade.check_events()
        for site in (pair.home, pair.away):
            site.run("cluster", "verify", "--hub", HUB)
        print(f"{chosen}: all {len(upgrade.acknowledged)} acknowledged events are stored")


if __name__ == "__main__":
    main()
