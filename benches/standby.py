#!/usr/bin/env python3
"""Measures a standby site: its lag, its cost to the primary, and the pause of writes in a failover. Prints tables."""

import http.client
import itertools
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http import HTTPStatus
from statistics import median, quantiles

from alarms import create_devices
from archive import RATE, publish
from dev_hub import DevHub, new_hub, parse_arguments, print_head, print_row, token
from results import MISSED_GOAL, ROOT
from side_by_side.processes import cpu_seconds, wait_until_idle

HUB = "roost.local"
ROUND_TRIP_SECONDS = 0.05
# The other site reaches a node through a forwarder at this port of the node's address.
LINK_PORT = 4430
TIMEOUT = 180
# Enough devices to have one in each partition.
WRITERS = 16
WRITE_INTERVAL = 0.05

MAX_P99_LAG = 1.0
MAX_CPU_RATIO = 1.1
MAX_PLANNED_PAUSE, MAX_FORCED_PAUSE = 10, 30


def addresses(site: DevHub) -> list[str]:
    return [node["address"] for node in site.manifest["nodes"]]


def wait_until(what: str, condition: Callable[[], bool], timeout: float = TIMEOUT, interval: float = 0.1) -> None:
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"gave up waiting for {what}")
        time.sleep(interval)


class Operator:
    """Reads the hub's status at one site, with that cluster's key."""

    def __init__(self, site: DevHub) -> None:
        self.site = site
        key = dict(part.split("=", 1) for part in site.roost("cluster", "key").strip().split(";"))
        self.token = f"{token(key['HostName'], key['SharedAccessKey'])}&skn={key['SharedAccessKeyName']}"

    def lag(self) -> float:
        """Returns the lag in seconds, which is infinite while a failover would be refused."""
        status = self.site.call("GET", f"/admin/hubs/{HUB}/standby", headers={"Authorization": self.token})
        milliseconds = status["lagMilliseconds"]
        return float("inf") if milliseconds is None or status["obstacles"] else float(milliseconds) / 1000

    def catch_up(self) -> None:
        began = time.monotonic()
        wait_until("the standby to catch up", lambda: self.lag() < time.monotonic() - began)


@contextmanager
def standby_of(primary: DevHub) -> Iterator[Operator]:
    """Starts a second cluster behind a slow link, and yields once it follows."""
    with new_hub(primary.binaries, is_second=True) as standby:
        nodes = addresses(primary) + addresses(standby)
        forwarder = [sys.executable, "-B", str(ROOT / "tests/tests/python/forwarder.py"), str(ROUND_TRIP_SECONDS)]
        forwarder += [f"{node}:{LINK_PORT}={node}:443" for node in nodes]
        with subprocess.Popen(forwarder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as link:
            if not link.stdout or not link.stdout.readline():
                raise SystemExit("the forwarder has failed")
            operator = Operator(standby)
            # Every development cluster has this name as an alias.
            standby.roost("hub", "alias", "remove", HUB)
            there, here = (",".join(f"{node}:{LINK_PORT}" for node in addresses(site)) for site in (primary, standby))
            owner = primary.manifest["connection_strings"]["iothubowner"]
            source = ["--from", owner, "--from-via", there, "--from-ca", primary.manifest["ca"]]
            standby.roost("standby", "create", *source, "--own-via", here)
            primary.roost("standby", "set", HUB)
            operator.catch_up()
            wait_until_idle(primary.system.pids() + standby.system.pids())
            yield operator


def following(hub: DevHub, quick: bool) -> bool:
    def cost() -> float:
        before = cpu_seconds(hub.system.pids())
        messages = publish(hub, 2 if quick else 7, *RATE)
        return float(cpu_seconds(hub.system.pids()) - before) / messages * 1e6

    publish(hub, 1, *RATE)
    alone, followed, lags = [], [], []
    for _ in range(1 if quick else 3):
        wait_until_idle(hub.system.pids())
        alone.append(cost())
        with standby_of(hub) as operator, ThreadPoolExecutor(1) as pool:
            followed.append(cost())
            # A request for the status costs the primary CPU time, so the lag has a load of its own.
            publishing = pool.submit(publish, hub, 3 if quick else 14, *RATE)
            while not publishing.done():
                lags.append(operator.lag())
            publishing.result()
            hub.roost("standby", "remove", HUB, "--yes")

    p99 = quantiles(lags, n=100, method="inclusive")[-1]
    print_head("messages a second", "samples", "p50 of the lag, s", "p99, s")
    print_row(f"{int(RATE[1]):,}", str(len(lags)), f"{median(lags):.2f}", f"{p99:.2f}")
    ratio = median(with_standby / without for with_standby, without in zip(followed, alone, strict=True))
    print_head("standby", "primary's CPU time for a message, µs", "ratio")
    print_row("none", f"{median(alone):.1f}", "1.00")
    print_row("following", f"{median(followed):.1f}", f"{ratio:.2f}")
    return p99 < MAX_P99_LAG and ratio <= MAX_CPU_RATIO


def write(device: str, sites: list[DevHub], acknowledged: list[float], stop: threading.Event) -> None:
    """Patches a twin until `stop` is set. After a failure it turns to the other site, so no name has to move."""
    owner = dict(part.split("=", 1) for part in sites[0].manifest["connection_strings"]["iothubowner"].split(";"))
    authorization = token(HUB, owner["SharedAccessKey"]) + "&skn=iothubowner"
    headers = {"Authorization": authorization, "Content-Type": "application/json"}
    with ExitStack() as stack:
        opened = [stack.enter_context(closing(site.connect())) for site in sites]
        connections = itertools.cycle(opened)
        connection = next(connections)
        while not stop.wait(WRITE_INTERVAL):
            try:
                connection.request("PATCH", f"/twins/{device}", json.dumps({"tags": {"at": time.time()}}), headers)
                response = connection.getresponse()
                text = response.read().decode()
                if response.status == HTTPStatus.OK:
                    acknowledged.append(time.monotonic())
                    continue
                if response.status != HTTPStatus.SERVICE_UNAVAILABLE:
                    raise SystemExit(f"a write is refused: {response.status} {text}")
            except (OSError, http.client.HTTPException):
                connection.close()
            connection = next(connections)


def longest_pause(sites: list[DevHub], fail_over: Callable[[], object]) -> float:
    """Returns the longest time between two acknowledgements of any writer."""
    stop = threading.Event()
    times: list[list[float]] = [[] for _ in range(WRITERS)]
    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, f"d{number}", sites, times[number], stop) for number in range(WRITERS)]

        def wait_for_writes() -> None:
            goals = [(own, len(own) + 2) for own in times]
            wait_until("writes", lambda: all(len(own) >= goal for own, goal in goals) or any(map(Future.done, writers)))

        try:
            wait_for_writes()
            fail_over()
            wait_for_writes()
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    return max(later - earlier for own in times for earlier, later in itertools.pairwise(own))


def failover(hub: DevHub, quick: bool) -> bool:
    count = 2_000 if quick else 100_000
    create_devices(hub, count)
    with standby_of(hub) as operator:
        standby = operator.site
        sites = [hub, standby]

        def lose_the_primary() -> None:
            for pid in hub.system.pids():
                os.kill(pid, signal.SIGKILL)
            standby.roost("standby", "promote", HUB, "--force", "--yes")

        there = longest_pause(sites, lambda: standby.roost("standby", "promote", HUB))
        Operator(hub).catch_up()
        back = longest_pause(sites, lambda: hub.roost("standby", "promote", HUB))
        operator.catch_up()
        forced = longest_pause(sites, lose_the_primary)
    print_head(f"failover with {count:,} identities", "pause of writes, s")
    print_row("planned", f"{there:.1f}")
    print_row("planned, back", f"{back:.1f}")
    print_row("forced", f"{forced:.1f}")
    return max(there, back) < MAX_PLANNED_PAUSE and forced < MAX_FORCED_PAUSE


def main() -> None:
    parts = {"following": following, "failover": failover}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    goals_met = []
    for name in chosen:
        with new_hub(binaries) as hub:
            goals_met.append(parts[name](hub, quick))
    if not quick and not all(goals_met):
        raise SystemExit(MISSED_GOAL)


if __name__ == "__main__":
    main()
