"""The part of kafka.py that kills a node while groups of both protocols read and commit."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from itertools import pairwise
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from dev_hub import DevHub
from month_hub import TIMEOUT, Bench, at_nodes
from results import ROOT
from standby import wait_until

sys.path.append(str(ROOT / "tests/tests/python"))
from dev_cluster import has_exited  # type: ignore[import-not-found]  # noqa: E402
from forwarder import Forwarder  # type: ignore[import-not-found]  # noqa: E402

PORT = 9093
PROTOCOLS = ("classic", "consumer")
CLIENTS_NODE, COORDINATOR, LEADER = 1, 2, 3
VICTIMS = {CLIENTS_NODE: "the client's node", COORDINATOR: "the coordinator", LEADER: "another leader"}
RATE = 400
COMMIT_INTERVAL = 0.05

Settings = dict[str, Any]


def client_settings(hub: DevHub) -> Settings:
    lines = hub.roost("kafka", "config", "--format", "librdkafka").splitlines()
    return dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))


def topic(hub: DevHub) -> str:
    return str(hub.manifest["event_hub"]).rpartition("EntityPath=")[2]


class Member:
    """The only member of a group. It records when events and acknowledgements of commits arrive."""

    def __init__(self, hub: DevHub, group: str, protocol: str) -> None:
        settings = {"group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        commits = {"enable.auto.commit": False, "on_commit": self.on_commit}
        self.consumer = Consumer(client_settings(hub) | settings | commits)
        self.consumer.subscribe([topic(hub)])
        self.read_at: dict[int | None, list[float]] = defaultdict(list)
        self.committed_at: list[float] = []
        # `None` while a commit is in flight.
        self.commit_due: float | None = 0

    def on_commit(self, error: KafkaError | None, partitions: list[TopicPartition]) -> None:
        if not error and not any(partition.error for partition in partitions):
            self.committed_at.append(time.monotonic())
        self.commit_due = time.monotonic() + COMMIT_INTERVAL

    def run(self, stop: threading.Event) -> None:
        offsets: dict[int | None, int] = {}
        with closing(self.consumer):
            while not stop.is_set():
                if (message := self.consumer.poll(COMMIT_INTERVAL)) is None:
                    continue
                partition, offset = message.partition(), message.offset() or 0
                if message.error() or offset != offsets.get(partition, offset):
                    raise SystemExit(message.error() or f"partition {partition} has jumped to offset {offset}")
                offsets[partition] = offset + 1
                self.read_at[partition].append(time.monotonic())
                if self.commit_due is not None and time.monotonic() >= self.commit_due:
                    self.commit_due = None
                    self.consumer.commit()

    def has_progressed_since(self, moment: float) -> bool:
        return all(times and times[-1] > moment for times in [self.committed_at, *self.read_at.values()])


def longest_pause(times: list[float], since: float) -> float:
    return max(later - earlier for earlier, later in pairwise(times) if later > since)


@contextmanager
def publishing(hub: DevHub) -> Iterator[None]:
    command = [str(hub.binaries / "roost-load"), "publish", *hub.target, "-c", "50", "-w", "64", f"--rate={RATE}"]
    command += [f"--seconds={TIMEOUT}", "--until-stdin-closes"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL):
        yield


def group_names(hub: DevHub, partition: int) -> set[str]:
    """Returns a name for each protocol that the partition coordinates: groups are placed as devices are."""
    names: set[str] = set()
    with closing(Consumer(client_settings(hub) | {"group.id": "unused", "enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition(topic(hub), partition, OFFSET_BEGINNING)])
        while len(names) < len(PROTOCOLS):
            if (message := consumer.poll(60)) is None or not (key := message.key()):
                raise SystemExit(f"partition {partition} has no events")
            names.add(key.decode())
    return names


def kill(hub: DevHub, victim: int, seconds: int) -> dict[str, float]:
    """Returns the longest pauses, each of either group."""
    status = json.loads(hub.roost("cluster", "status", "--wait", "--json"))
    leaders = [partition["leader"] for partition in status["partitions"]]
    if set(leaders) != set(VICTIMS):
        raise SystemExit(f"every node must lead a partition, but the leaders are {leaders}")
    survivor = at_nodes(hub, COORDINATOR if victim == LEADER else LEADER)
    with publishing(survivor), ExitStack() as forwarders, ThreadPoolExecutor(len(PROTOCOLS)) as threads:
        names, stop = group_names(hub, leaders.index(COORDINATOR)), threading.Event()
        members = [Member(hub, name, protocol) for name, protocol in zip(names, PROTOCOLS, strict=True)]
        runs = [threads.submit(member.run, stop) for member in members]

        def await_progress(moment: float) -> None:
            wait_until("events and commits", lambda: all(one.has_progressed_since(moment) for one in members), 90)

        try:
            await_progress(0)
            # The members catch up meanwhile.
            await_progress(time.monotonic() + 2)
            killed_at, pid = time.monotonic(), hub.system.pids()[victim - 1]
            os.kill(pid, signal.SIGKILL)
            if victim == CLIENTS_NODE:
                wait_until("the node's exit", lambda: has_exited(pid), interval=0.005)
                target = survivor.manifest["nodes"][0]["address"]
                forwarders.callback(Forwarder((hub.host, PORT), (target, PORT)).close)
            await_progress(killed_at + seconds)
        finally:
            stop.set()
            for run in runs:
                run.result()
    found = defaultdict(list)
    for member in members:
        for partition, leader in enumerate(leaders):
            name = "reading its partitions" if leader == victim else "reading other partitions"
            found[name].append(longest_pause(member.read_at[partition], killed_at))
        found["commits"].append(longest_pause(member.committed_at, killed_at))
    return {name: max(found[name]) for name in sorted(found)}


def pauses(bench: Bench) -> None:
    for victim, role in VICTIMS.items():
        rounds = []
        for _ in range(bench.options.rounds):
            with bench.empty_hub() as hub:
                rounds.append(kill(hub, victim, bench.options.seconds))
        for name in rounds[0]:
            bench.record(f"{role} is killed: pause of {name}, s", max(found[name] for found in rounds), 2)
