#!/usr/bin/env python3
"""Measures a continuous backup: its cost to the nodes, its lag, and the rate and memory of a replay. Prints tables."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from statistics import median

from dev_hub import DevHub, clean_environment, load, new_hub, parse_arguments, print_head, print_row
from side_by_side.processes import cpu_seconds

RATE = ("--rate", "5000")


def publish(hub: DevHub, seconds: int, *options: str) -> int:
    """Returns the number of acknowledged messages."""
    shape = ["-c", "64", "-w", "64", "--seconds", str(seconds)]
    return int(load(hub.binaries, "publish", *hub.target, "--json", *shape, *options)["acked_in_all"])


def newest_time(hub: DevHub, archive: Path) -> float:
    listed = subprocess.run([hub.system.binary, "backup", "list", archive, "--json"], capture_output=True)
    ends = [found["to"] for timeline in json.loads(listed.stdout or b"[]") for found in timeline["ranges"]]
    return max((datetime.fromisoformat(end).timestamp() for end in ends), default=0)


def catch_up(hub: DevHub, archive: Path, follower: subprocess.Popen[bytes]) -> None:
    now = time.time()
    while newest_time(hub, archive) < now:
        if follower.poll() is not None:
            raise SystemExit("the follower has failed")
        time.sleep(0.2)


@contextmanager
def following(hub: DevHub, archive: Path, *options: str) -> Iterator[subprocess.Popen[bytes]]:
    archive.mkdir()
    command = hub.command("backup", str(archive), "--follow", *options)
    with archive.with_suffix(".log").open("w") as log:
        follower = subprocess.Popen(command, env=clean_environment(), stdout=log, stderr=log)
    try:
        catch_up(hub, archive, follower)
        yield follower
    finally:
        follower.kill()
        follower.wait()
    hub.roost("backup", "slot", "delete", "archive")


def cpu(hub: DevHub, quick: bool) -> None:
    def cost() -> float:
        before = cpu_seconds(hub.system.pids())
        messages = publish(hub, 2 if quick else 7, *RATE)
        return float(cpu_seconds(hub.system.pids()) - before) / messages * 1e6

    publish(hub, 1, *RATE)
    costs: dict[str, list[float]] = {"none": [], "running": [], "hanging": []}
    for number in range(1 if quick else 3):
        costs["none"].append(cost())
        with following(hub, hub.system.folder / f"archive-{number}") as follower:
            costs["running"].append(cost())
            follower.send_signal(signal.SIGSTOP)
            costs["hanging"].append(cost())
    print_head("follower", "nodes' CPU time for a message, µs", "ratio")
    for name, values in costs.items():
        print_row(name, f"{median(values):.1f}", f"{median(values) / median(costs['none']):.2f}")


def lag(hub: DevHub, quick: bool) -> None:
    archive = hub.system.folder / "archive"
    lags = []
    with following(hub, archive), ThreadPoolExecutor(1) as pool:
        publishing = pool.submit(publish, hub, 8 if quick else 30, *RATE)
        while not publishing.done():
            lags.append(time.time() - newest_time(hub, archive))
            time.sleep(0.2)
        publishing.result()
    print_head("messages a second", "median lag, s", "greatest lag, s")
    print_row(RATE[1], f"{median(lags):.1f}", f"{max(lags):.1f}")


def replay(hub: DevHub, quick: bool) -> None:
    archive = hub.system.folder / "archive"
    command = [str(hub.system.binary), "restore", str(archive), "--at", "latest", "--out", os.devnull]
    events = 0
    print_head("events in the log", "events replayed a second", "peak memory, MiB")
    with following(hub, archive, "--interval", "200ms") as follower:
        for seconds in (1, 2) if quick else (5, 5, 10):
            events += publish(hub, seconds)
            catch_up(hub, archive, follower)
            began = time.monotonic()
            restore = subprocess.Popen([*command, "--temp-dir", hub.system.folder], stderr=subprocess.DEVNULL)
            _, status, usage = os.wait4(restore.pid, 0)
            if status:
                raise SystemExit("the replay has failed")
            print_row(f"{events:,}", f"{events / (time.monotonic() - began):,.0f}", str(usage.ru_maxrss >> 10))


def main() -> None:
    parts = {"cpu": cpu, "lag": lag, "replay": replay}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    for name in chosen:
        with new_hub(binaries) as hub:
            parts[name](hub, quick)


if __name__ == "__main__":
    main()
