"""The loads of `compare.py`, and the background work that some of them run beside."""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from itertools import count
from threading import Event

import plain
from dev_hub import DevHub
from node_counters import metrics
from side_by_side.processes import POLL_SECONDS

JOB_DEVICES = 20_000
TWIN_DEVICES = 20_000
UPLOAD_BLOCKS = 64
BLOCK = os.urandom(1_000_000)

# Works until the event is set, and returns the number of twins or megabytes that it has processed.
Work = Callable[[Event], float]


@dataclass(frozen=True)
class Load:
    # The arguments of `roost-load`.
    arguments: list[str]
    # The metric that counts its messages, and how many nodes count each.
    counter: str = "roost_partition_events_stored_total"
    counting_nodes: int = 3
    prepare: Callable[[DevHub], None] | None = None
    beside: Callable[[DevHub], AbstractContextManager[Work]] | None = None

    @property
    def connects_devices(self) -> bool:
        return self.arguments[0] != "service-twins"


def create_plain_devices(hub: DevHub) -> None:
    plain.create_devices(hub, 500)
    plain.create(hub, ["load-subscriber"], "backend", plain.GENERATED_ROUNDS)


def import_fleet(hub: DevHub) -> None:
    hub.roost("hub", "set", f"limits.max_identities={2 * (TWIN_DEVICES + JOB_DEVICES)}")
    hub.roost("import", "-", text="\n".join(json.dumps({"id": f"d{number}"}) for number in range(TWIN_DEVICES)))


def create_route(hub: DevHub) -> None:
    hub.roost("endpoint", "create", "http", "unused", "--url", "http://127.0.0.1:9/")
    hub.roost("route", "create", "north", "--endpoint-name", "unused", "--condition", "$twin.tags.site = 'north'")


@contextmanager
def job(hub: DevHub) -> Iterator[Work]:
    lines = (json.dumps({"id": f"job-{number}", "tags": {"fleet": "bench"}}) for number in range(JOB_DEVICES))
    hub.roost("hub", "set", f"limits.max_identities={2 * (TWIN_DEVICES + JOB_DEVICES)}")
    hub.roost("import", "-", text="\n".join(lines))

    def work(stop: Event) -> float:
        for number in count():
            name = f"bench-{number}"
            hub.roost("job", "create", name, "--where", "tags.fleet = 'bench'", "--desired", json.dumps({"job": name}))
            while not stop.wait(2 * POLL_SECONDS) and hub.call("GET", f"/jobs/v2/{name}")["status"] != "completed":
                pass
            if stop.is_set():
                break
        return metrics(hub)["roost_job_targets_total"]

    yield work


@contextmanager
def upload(hub: DevHub) -> Iterator[Work]:
    hub.roost("device", "create", "uploader")

    def work(stop: Event) -> float:
        megabytes = 0

        def blocks() -> Iterator[bytes]:
            nonlocal megabytes
            for _ in range(UPLOAD_BLOCKS):
                megabytes += not stop.is_set()
                yield BLOCK

        target = hub.call("POST", "/devices/uploader/files", {"blobName": "large.bin"})
        url = "/{containerName}/{blobName}{sasToken}".format(**target)
        with closing(hub.connect()) as connection:
            while not stop.is_set():
                connection.request("PUT", url, blocks(), {"Content-Length": str(UPLOAD_BLOCKS * len(BLOCK))})
                response = connection.getresponse()
                text = response.read().decode()
                if response.status >= 300:
                    raise SystemExit(f"upload: {response.status} {text}")
        return megabytes

    yield work


@contextmanager
def running(hub: DevHub, words: list[str], ready: str, environment: dict[str, str]) -> Iterator[str]:
    """Runs a command of Roost, and yields the first line of its output that contains `ready`."""
    log = hub.system.folder / f"{words[0]}.log"
    with log.open("w") as output:
        process = subprocess.Popen([hub.system.binary, *words], env=environment, stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + 30
        while not (lines := [line for line in log.read_text().split("\n")[:-1] if ready in line]):
            if process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"roost {words[0]} did not start: {log.read_text()}")
            time.sleep(POLL_SECONDS)
        yield lines[0]
    finally:
        process.kill()
        process.wait()


@contextmanager
def tunnel(hub: DevHub) -> Iterator[Work]:
    nodes = [node["address"] for node in hub.manifest["nodes"]]
    hub.roost("device", "create", "tunneled")
    device = {"ROOST_CONNECTION_STRING": hub.roost("device", "connection-string", "tunneled").strip()}
    with ExitStack() as stack:
        sink = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        sink.settimeout(30)
        agent = ["agent", "--allow", f"sink={sink.getsockname()[1]}", "--via", nodes[0], "--ca", hub.manifest["ca"]]
        stack.enter_context(running(hub, agent, " connected ", device))
        forward = ["tunnel", "tunneled", "--port", "0:sink", "--via", nodes[1]]
        line = stack.enter_context(running(hub, forward, "forwarding", {"ROOST_DATA": str(hub.system.folder)}))
        sender = stack.enter_context(socket.create_connection(("127.0.0.1", int(line.split()[1].split(":")[1]))))
        receiver = stack.enter_context(sink.accept()[0])
        receiver.settimeout(30)

        def work(stop: Event) -> float:
            buffer = bytearray(1 << 18)
            total = 0
            with subprocess.Popen(["cat", "/dev/zero"], stdout=sender.fileno()) as source:
                try:
                    while not stop.is_set():
                        if not (received := receiver.recv_into(buffer)):
                            raise SystemExit("the tunnel closed during the measurement")
                        total += received
                finally:
                    source.kill()
            return total / 1e6

        yield work


STEADY = ["publish", "-c", "50", "-w", "100", "--rate", "1000"]
SERVICE_TWINS = ["service-twins", "--devices", str(TWIN_DEVICES)]
DELIVERED = ["publish", "-c", "500", "-w", "16", *plain.PLAIN, "--subscriber", "+/data"]

# In the order in which they run. Those that leave flushes or other work behind come last.
LOADS = {
    "steady": Load(STEADY),
    "50x1": Load(["publish", "-c", "50"]),
    "500x1": Load(["publish", "-c", "500"]),
    "twins": Load(["twins", "-c", "50"], counter="roost_twin_updates_total", counting_nodes=1),
    "connects": Load(["publish", "-c", "50", "--visits"]),
    "twin-reads": Load(SERVICE_TWINS, "roost_http_requests_total", counting_nodes=1, prepare=import_fleet),
    "twin-patches": Load(
        [*SERVICE_TWINS, "--patch"], "roost_twin_updates_total", counting_nodes=1, prepare=import_fleet
    ),
    "tunnel": Load(STEADY, beside=tunnel),
    "50x16": Load(["publish", "-c", "50", "-w", "16"]),
    "500x16": Load(["publish", "-c", "500", "-w", "16"]),
    "delivered": Load(DELIVERED, prepare=create_plain_devices),
    "upload": Load(STEADY, beside=upload),
    "job": Load(STEADY, beside=job),
    # The last, because its route stays.
    "routed": Load(["publish", "-c", "50", "-w", "16"], prepare=create_route),
}
