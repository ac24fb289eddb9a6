"""Repeats a roost command until it succeeds, or until the cluster has made no progress for some time.

Runs on the control machine. Prints the output of the last attempt, and exits with its status.
"""

import argparse
import json
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

RETRY_SECONDS = 1
# Progress is read this many times within the timeout.
SAMPLES = 10
# A smaller lag comes and goes with ordinary traffic, so its decrease is no progress.
MIN_LAG_ENTRIES = 1000

Status = dict[str, Any]
Key = tuple[object, ...]


class Progress:
    """Tells from successive statuses whether replicas are catching up."""

    def __init__(self) -> None:
        self.copied: dict[Key, int] = {}
        self.lags: dict[Key, int] = {}
        self.memberships: set[Key] = set()

    def update(self, status: Status) -> bool:
        """Returns whether a copy has grown, a lag has shrunk, or a partition has new voters."""
        has_advanced = False
        key: Key
        for copy in status.get("copies", []):
            key = (status["answeredBy"], copy["hub"], copy["partition"], copy["node"])
            has_advanced |= copy["bytes"] > self.copied.get(key, 0)
            self.copied[key] = copy["bytes"]
        for partition in status["partitions"]:
            replica = (status["answeredBy"], status.get("hub"), partition["id"])
            membership = (*replica, frozenset(partition["voters"]))
            has_advanced |= membership not in self.memberships
            self.memberships.add(membership)
            indexes = {"applied": partition.get("appliedIndex"), **(partition.get("replicated") or {})}
            for name, index in indexes.items():
                key = (*replica, name)
                lag = (partition.get("lastLogIndex") or 0) - (index or 0)
                has_advanced |= self.lags.get(key, 0) > max(lag, MIN_LAG_ENTRIES)
                self.lags[key] = lag
        return has_advanced


def run(command: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def read_statuses(command: list[str], node: str) -> Iterator[Status]:
    """Yields a node's status for each hub, or nothing if it does not answer. Uses the credentials of `command`."""
    credentials = command[command.index("--connection-string") : command.index("--via")]
    ask = [command[0], "cluster", "status", "--json", *credentials, "--via", node]
    if not (output := run(ask).stdout):
        return
    status = json.loads(output)
    yield status
    for hub in status.get("hubs", []):
        if hub["name"] != status["hub"] and (output := run([*ask, "--hub", hub["name"]]).stdout):
            yield json.loads(output)


def unfinished_move(command: list[str], nodes: list[str], members: set[int]) -> str:
    """Describes a partition that has yet to move, if any. A node knows the voters only of its own partitions."""
    for node in nodes:
        if not (status := next(read_statuses(command, node), None)):
            return f"{node} does not answer"
        for partition in status["partitions"]:
            voters = set(partition["voters"])
            if voters and (voters != set(partition["replicas"]) or voters - members):
                return f"partition {partition['id']} is still on nodes {sorted(voters)}"
    return ""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--timeout", type=int, required=True, help="seconds without progress")
    parser.add_argument("--nodes", type=str.split, required=True, help="the nodes' addresses, separated by spaces")
    parser.add_argument("--members", type=str.split, help="also wait until all replicas have moved to these node ids")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="ends with --connection-string, --ca and --via")
    options = parser.parse_args()

    progress = Progress()
    advanced_at = sampled_at = time.monotonic()
    while True:
        result = run(options.command)
        if result.returncode == 0 and options.members:
            result.stderr = unfinished_move(options.command, options.nodes, set(map(int, options.members)))
            result.returncode = 1 if result.stderr else 0
        if result.returncode == 0:
            break
        if time.monotonic() - sampled_at >= options.timeout / SAMPLES:
            for node in options.nodes:
                for status in read_statuses(options.command, node):
                    if progress.update(status):
                        advanced_at = time.monotonic()
            sampled_at = time.monotonic()
        if time.monotonic() - advanced_at >= options.timeout:
            print(f"the cluster has made no progress for {options.timeout} s (roost_timeout)", file=sys.stderr)
            break
        time.sleep(RETRY_SECONDS)
    sys.stdout.write(result.stdout)
    sys.stderr.write(result.stderr)
    sys.exit(result.returncode)


if __name__ == "__main__":
    main()
