"""Two development clusters that hold the same hub, and the link between them."""

import contextlib
import json
import time
from datetime import datetime
from pathlib import Path

from dev_cluster import DevCluster
from forwarder import Forwarder
from plain.harness import TIMEOUT, Hub, equal
from point_in_time import MAX_CLOCK_ERROR, options_of

HUB = "roost.local"
# The other site reaches a node through a forwarder at this port of the node's address, which its certificate covers.
LINK_PORT = 4430


class Site(Hub):
    """`rest` and `as_owner` go to the hub that both sites hold, and `run` to the cluster."""

    def __init__(self, binary, folder, first_address, first_hub):
        options = ["--first-address", first_address, "--hub", first_hub, "--hostname", first_hub, "--partitions", "2"]
        DevCluster.__init__(self, binary, folder, *options)
        self.passwords = {}
        self.links = [Forwarder((node, LINK_PORT), (node, 443)) for node in self.nodes]
        self.via = ",".join(f"{node}:{LINK_PORT}" for node in self.nodes)

    def close(self):
        for link in self.links:
            link.close()
        super().close()

    def as_owner(self, *arguments, **more):
        return self.run(*arguments, *options_of(self), **more)

    def status(self):
        """Returns the status, also if it is unhealthy."""
        done = self.command("standby", "status", HUB, "--json")
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    def wait_for_status(self, what, condition):
        """Tolerates failing commands, because nodes may be starting."""
        deadline = time.monotonic() + TIMEOUT
        while True:
            done = self.command("standby", "status", HUB, "--json")
            if done.stdout and condition(json.loads(done.stdout)):
                return
            assert time.monotonic() < deadline, f"gave up waiting for {what}: {done.stdout}{done.stderr}"
            time.sleep(0.1)

    def create_standby(self, source, *options, ca=None, fails=False):
        origin = ["--from", source.owner, "--from-via", source.via, "--from-ca", ca or source.ca]
        printed = self.run("standby", "create", *origin, "--own-via", self.via, *options, stdin="", fails=fails)
        if not fails:
            source.run("standby", "set", HUB)
        return printed


class Pair:
    """The hub is the first hub at `home`, and an additional hub at `away`. Each site has its own CA."""

    def __init__(self, home, away):
        self.home, self.away = home, away
        self.primary, self.standby = home, away
        away.run("cluster", "key")
        # Every development cluster has this name as an alias, and in its certificate.
        away.run("hub", "alias", "remove", HUB)
        away.owner, away.passwords = home.owner, home.passwords

    def catch_up(self):
        """Waits until the standby has every write that was acknowledged before this call."""
        goal = time.time() + MAX_CLOCK_ERROR

        def has_reached(status):
            replicated = status["replicatedTime"]
            return replicated and datetime.fromisoformat(replicated).timestamp() > goal and not status["obstacles"]

        self.standby.wait_for_status("the standby to catch up", has_reached)

    def fail_over(self, *options):
        """Returns what the command has printed."""
        done = self.standby.command("standby", "promote", HUB, *options)
        assert done.returncode == 0, done.stdout + done.stderr
        self.primary, self.standby = self.standby, self.primary
        equal(self.primary.status()["role"], "primary")
        return done.stdout + done.stderr

    @contextlib.contextmanager
    def link_cut(self, *targets):
        """Cuts the links to the given sites, or to both."""
        links = [(link, link.target) for site in targets or (self.home, self.away) for link in site.links]
        for link, _ in links:
            link.point_to(None)
        try:
            yield
        finally:
            for link, target in links:
                link.point_to(target)


@contextlib.contextmanager
def two_sites(binary, folder, first_address):
    """Yields the sites without a standby. The second one begins ten addresses after the first."""
    network, host = first_address.rsplit(".", 1)
    Path(folder).mkdir(parents=True, exist_ok=True)
    with (
        contextlib.closing(Site(binary, Path(folder, "home"), first_address, HUB)) as home,
        contextlib.closing(Site(binary, Path(folder, "away"), f"{network}.{int(host) + 10}", "spare.local")) as away,
    ):
        yield Pair(home, away)
