#!/usr/bin/env python3
"""Measures Kafka clients at a hub: a replay against Apache Kafka and against AMQP, stalled readers, and failures.

It needs kcat, a JDK with Maven, and the Python that scripts/python-env.sh prints.
"""

import argparse
import os
import socket
import ssl
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

import month
from dev_hub import DevHub, load
from kafka_pauses import PORT, Settings, client_settings, pauses, topic
from month_hub import TIMEOUT, Bench
from month_peers import PEERS, kafka_java, running
from side_by_side.processes import cpu_seconds, resident_bytes, wait_until_idle
from side_by_side.systems import DATA, PEER_DATA, Roost, kafka
from sustained import MIB

# The partition count of a development hub.
PARTITIONS = 4
WARM_UP_READINGS = 1_000_000
STALLED_READERS = 20
STALLED_FETCHES = 8
FETCH, SASL_HANDSHAKE, SASL_AUTHENTICATE = 1, 17, 36


def kcat(hub: DevHub, settings: Settings, count: int, pids: list[int]) -> tuple[float, float]:
    """Reads the first events. Returns the events per second, and the CPU seconds of `pids` per million."""
    command = ["kcat", "-C", "-q", "-e", "-t", topic(hub), "-o", "beginning", "-c", str(count), "-f", "."]
    command += [f"-X{name}={value}" for name, value in settings.items()]
    began, cpu_before = time.monotonic(), cpu_seconds(pids)
    read = len(subprocess.check_output(command, timeout=TIMEOUT))
    if read != count:
        raise SystemExit(f"kcat has read {read} of {count} events")
    return count / (time.monotonic() - began), (cpu_seconds(pids) - cpu_before) / count * 1e6


def record_speed(bench: Bench, name: str, runs: list[tuple[float, float]]) -> float:
    """Records the medians of results like those of `kcat`, and returns that of the speed."""
    speed, cpu = map(median, zip(*runs, strict=True))
    bench.record(f"{name}: events a second", speed, 0)
    bench.record(f"{name}: the servers' CPU s per million", cpu, 2)
    return float(speed)


@contextmanager
def broker_with_copy(bench: Bench, hub: DevHub) -> Iterator[tuple[Settings, list[int]]]:
    """Yields a client's settings for a broker with the hub's records and certificate, and the broker's process."""
    folder = hub.system.folder
    with running("kafka.sh", hub.host, str(folder / "server.pem"), str(folder / "server-key.pem")):
        command = [*kafka_java(), str(PEERS / "KafkaCopy.java"), f"{hub.host}:19091", topic(hub), str(bench.readings)]
        with bench.timed("copying the hub to Kafka"):
            subprocess.run(command, input=hub.roost("kafka", "config", "--format", "java"), text=True, check=True)
        size = sum(segment.stat().st_size for segment in PEER_DATA.glob(f"kafka/n1/{topic(hub)}-*/*.log"))
        bench.record("bytes of a record in Kafka", size / bench.readings, 0)
        os.sync()
        tls = {"security.protocol": "SSL", "ssl.ca.location": hub.manifest["ca"]}
        yield tls | {"bootstrap.servers": f"{hub.host}:19094"}, kafka().pids()


def replay(bench: Bench) -> None:
    with bench.full_hub() as hub, broker_with_copy(bench, hub) as broker:
        speeds = {}
        for system, (settings, pids) in {"Roost": (client_settings(hub), hub.system.pids()), "Kafka": broker}.items():
            kcat(hub, settings, min(bench.readings, WARM_UP_READINGS), pids)
            with bench.beside_load(hub, f"replay from {system}"):
                run = kcat(hub, settings, bench.readings, pids)
            speeds[system] = record_speed(bench, f"replay from {system}", [run])
        bench.record("replay from Roost: × Kafka", speeds["Roost"] / speeds["Kafka"], 2)


def amqp(bench: Bench) -> None:
    amqp_runs, kcat_runs = [], []
    with bench.full_hub() as hub:
        pids, settings = hub.system.pids(), client_settings(hub)
        words = ["amqp-read", "--json", *hub.target, f"--partitions={PARTITIONS}", f"--seconds={bench.options.seconds}"]
        # Fills the caches.
        load(bench.binaries, *words)
        for _ in range(bench.options.rounds):
            cpu_before = cpu_seconds(pids)
            report = load(bench.binaries, *words)
            amqp_runs.append((report["events_per_second"], (cpu_seconds(pids) - cpu_before) / report["events"] * 1e6))
            kcat_runs.append(kcat(hub, settings, report["events"], pids))
    amqp_speed = record_speed(bench, "the AMQP reader", amqp_runs)
    bench.record("kcat: × the AMQP reader", record_speed(bench, "kcat", kcat_runs) / amqp_speed, 2)


def prefixed(text: str, length_bytes: int = 2) -> bytes:
    return len(text.encode()).to_bytes(length_bytes) + text.encode()


def frame(api: int, version: int, body: bytes) -> bytes:
    request = struct.pack(">hhi", api, version, 0) + prefixed("stalled") + body
    return len(request).to_bytes(4) + request


@contextmanager
def stalled_reader(hub: DevHub) -> Iterator[int]:
    """Sends several fetches of everything, and yields the first response's length without reading any further."""
    tls = ssl.create_default_context(cafile=hub.manifest["ca"])
    connection = tls.wrap_socket(socket.create_connection((hub.host, PORT), timeout=60), server_hostname=hub.host)
    with connection, connection.makefile("rb") as responses:
        login = prefixed(f"\0$ConnectionString\0{hub.manifest['event_hub']}", 4)
        for request in (frame(SASL_HANDSHAKE, 1, prefixed("PLAIN")), frame(SASL_AUTHENTICATE, 0, login)):
            connection.sendall(request)
            response = responses.read(int.from_bytes(responses.read(4)))
            if response[4:6] != bytes(2):
                raise SystemExit(f"the hub has refused a reader: {response!r}")
        # Replica, longest wait, least and most bytes, isolation level, number of topics.
        fetch = struct.pack(">iiiibi", -1, 5000, 1 << 30, 1 << 30, 0, 1) + prefixed(topic(hub)) + PARTITIONS.to_bytes(4)
        fetch += b"".join(struct.pack(">iqi", partition, 1, 1 << 30) for partition in range(PARTITIONS))
        connection.sendall(frame(FETCH, 4, fetch) * STALLED_FETCHES)
        size = int.from_bytes(responses.read(4))
        if not size:
            raise SystemExit("the hub has closed a reader's connection")
        yield size


def stalled(bench: Bench) -> None:
    with bench.full_hub() as hub, ExitStack() as readers:
        node = hub.system.pids()[:1]
        # The first one also fills the caches.
        readers.enter_context(stalled_reader(hub))
        wait_until_idle(node)
        before = resident_bytes(node)
        sizes = [readers.enter_context(stalled_reader(hub)) for _ in range(STALLED_READERS)]
        wait_until_idle(node)
        bench.record("a stalled reader: its response, MiB", median(sizes) / MIB)
        growth = resident_bytes(node) - before
        bench.record("a stalled reader: the node's memory, MiB", growth / STALLED_READERS / MIB)


PARTS = {"replay": replay, "amqp": amqp, "stalled": stalled, "pauses": pauses}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binaries", type=Path, help="folder with roost and roost-load")
    add("--readings", type=int, default=20_000_000, metavar="N", help="size of the hub")
    add("--part", choices=PARTS, nargs="+", default=list(PARTS), metavar="PART", help="what to measure")
    add("--folder", type=Path, default=DATA / "kafka", help="for each size's hub, figures and logs")
    add("--keep", action="store_true", help="keep a hub that this run builds; later runs use it as it is")
    add("--row-readings", type=int, default=1, help="readings in each row of a new hub")
    add("--rate", type=int, default=100, help="messages a second beside each replay")
    add("--rounds", type=int, default=3, help="of the parts amqp and pauses")
    add("--seconds", type=int, default=10, help="of reading in each of those rounds")
    add("--first-address", default=Roost.first_address, help="must stay the same for a kept hub")
    parser.set_defaults(days=7)
    options = parser.parse_args()
    options.folder, options.binaries = options.folder.resolve(), options.binaries.resolve()
    return options


def main() -> None:
    options = parse_arguments()
    Roost.first_address = options.first_address
    bench = Bench(options, options.readings)
    succeeded = month.measure_parts(bench, {part: PARTS[part] for part in options.part})
    print(month.table([bench], PARTS))
    raise SystemExit(not succeeded)


if __name__ == "__main__":
    main()
