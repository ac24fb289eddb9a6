#!/usr/bin/env python3
"""Runs a light mixed load with reconnects on one node, and prints its memory and disk use each minute."""

import argparse
import json
import os
import socket
import ssl
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from dev_hub import KEY, KEYS, DevHub, print_head, print_row, token
from side_by_side.processes import cpu_seconds
from side_by_side.systems import DATA, Roost
from uploads import send

DEVICES = 20
ROUNDS_PER_CONNECTION = 5
TIMEOUT_SECONDS = 120
CONNECT, CONNACK, PUBLISH_QOS_1, PUBACK = 0x10, 0x20, 0x32, 0x40
# The helpers report a refused request as SystemExit.
FAILURES = (OSError, HTTPException, SystemExit)


class SingleNode(Roost):
    nodes = 1

    def __init__(self, binary: Path, address: str, folder: Path) -> None:
        super().__init__(binary)
        self.first_address = address
        self.folder = folder / "data"
        self.log = folder / "dev.log"
        self.file = self.folder / "dev.json"


class Session:
    """A device's MQTT connection, and an HTTPS connection of the back end."""

    def __init__(self, hub: DevHub, device: str) -> None:
        self.hub = hub
        self.device = device
        self.https = hub.connect()
        self.token = token(f"{hub.host}/devices/{device}", KEY)
        tls = ssl.create_default_context(cafile=hub.manifest["ca"])
        plain = socket.create_connection((hub.host, 8883), TIMEOUT_SECONDS)
        self.mqtt = tls.wrap_socket(plain, server_hostname=hub.host)
        login = string(device) + string(f"{hub.host}/{device}/?api-version=2021-04-12") + string(self.token)
        # MQTT 3.1.1 with a user name, a password, a clean session and a keep-alive of 240 s.
        self.exchange(CONNECT, string("MQTT") + b"\x04\xc2\x00\xf0" + login, bytes([CONNACK, 2, 0, 0]))

    def close(self) -> None:
        self.mqtt.close()
        self.https.close()

    def exchange(self, kind: int, body: bytes, expected: bytes) -> None:
        """Sends a packet of less than 16 KiB and checks the response."""
        high, low = divmod(len(body), 128)
        self.mqtt.sendall(bytes([kind, low | 128, high] if high else [kind, low]) + body)
        if (response := self.mqtt.recv(len(expected))) != expected:
            raise ConnectionError(f"unexpected MQTT response {response!r}")

    def call(self, method: str, path: str, body: object = None) -> bytes:
        headers = {"Authorization": self.hub.owner_token, "Content-Type": "application/json"}
        if method == "DELETE":
            headers["If-Match"] = "*"
        return send(self.https, method, path, b"" if body is None else json.dumps(body).encode(), headers)

    def run_round(self, number: int) -> None:
        """Makes about 13 writes. Only the ids of deleted devices are new, so the live data does not grow."""
        for _ in range(6):
            body = string(f"devices/{self.device}/messages/events/") + b"\x00\x01" + os.urandom(256)
            self.exchange(PUBLISH_QOS_1, body, bytes([PUBACK, 2, 0, 1]))
        self.call("PATCH", f"/twins/{self.device}", {"properties": {"desired": {"round": number}}})
        self.deliver_message()
        self.call("PUT", f"/devices/brief-{number}", {"deviceId": f"brief-{number}"})
        self.call("DELETE", f"/devices/brief-{number}")
        if number % ROUNDS_PER_CONNECTION == 0:
            self.upload()

    def deliver_message(self) -> None:
        queue = f"/devices/{self.device}/messages/devicebound"
        self.call("POST", queue, {"body": "soak"})
        self.https.request("GET", queue, headers={"Authorization": self.token})
        response = self.https.getresponse()
        response.read()
        lock = response.getheader("ETag", "").strip('"')
        send(self.https, "DELETE", f"{queue}/{lock}", b"", {"Authorization": self.token})

    def upload(self) -> None:
        files = f"/devices/{self.device}/files"
        info = json.loads(self.call("POST", files, {"blobName": "soak.bin"}))
        send(self.https, "PUT", "/{containerName}/{blobName}{sasToken}".format(**info), os.urandom(20_000), {})
        self.call("POST", f"{files}/notifications/{info['correlationId']}", {"isSuccess": True})


def string(text: str) -> bytes:
    return len(text).to_bytes(2, "big") + text.encode()


def metrics(hub: DevHub) -> Counter[str]:
    """Returns the node's metrics, summed over their labels."""
    with closing(HTTPConnection(hub.host, hub.manifest["nodes"][0]["metrics"], TIMEOUT_SECONDS)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    totals: Counter[str] = Counter()
    for line in lines:
        with suppress(ValueError, OverflowError):
            series, value = line.rsplit(" ", 1)
            totals[series.split("{")[0]] += int(float(value))
    return totals


def file_bytes(folder: Path, pattern: str) -> int:
    total = 0
    for path in folder.rglob(pattern):
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def report(hub: DevHub, minute: int, errors: int) -> None:
    """The log's WAL holds what its memtable holds. The block cache holds only what was read from table files."""
    pids = hub.system.pids()
    anonymous = int(Path(f"/proc/{pids[0]}/status").read_text().split("RssAnon:")[1].split()[0]) << 10
    folder = hub.system.folder / "node-1"
    totals = metrics(hub)
    sizes = [anonymous, *(file_bytes(folder, pattern) for pattern in ("*", "*.log", "*.sst"))]
    sizes += [totals["roost_log_bytes_total"], totals["roost_state_bytes_total"]]
    names = ("roost_log_entries_total", "roost_state_flushes_total", "roost_device_actors", "process_open_fds")
    counts = [*(totals[name] for name in names), round(cpu_seconds(pids)), errors]
    print_row(str(minute), *(f"{size / 2**20:.1f}" for size in sizes), *map(str, counts))


def soak(hub: DevHub, minutes: int, interval: float) -> None:
    hub.roost("hub", "set", "retention.age=1m")
    devices = [f"soak-{number}" for number in range(DEVICES)]
    for device in devices:
        identity = {"deviceId": device, "authentication": {"type": "sas", "symmetricKey": KEYS}}
        hub.call("PUT", f"/devices/{device}", identity)
    sizes = ("anonymous MiB", "disk", "WAL", "table files", "written to log", "to tables")
    print_head("minute", *sizes, "entries", "flushes", "actors", "open files", "CPU s", "errors")
    start = time.monotonic()
    reported = -1
    rounds = errors = 0
    while reported < minutes:
        try:
            if (minute := int(time.monotonic() - start) // 60) > reported:
                reported = minute
                report(hub, minute, errors)
            with closing(Session(hub, devices[rounds // ROUNDS_PER_CONNECTION % DEVICES])) as session:
                for _ in range(ROUNDS_PER_CONNECTION):
                    rounds += 1
                    session.run_round(rounds)
                    time.sleep(interval - time.monotonic() % interval)
        except FAILURES as error:
            errors += 1
            print(f"round {rounds}: {error}", file=sys.stderr, flush=True)
            time.sleep(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost")
    parser.add_argument("--minutes", type=int, default=120, help="the duration; tokens last for a day")
    parser.add_argument("--speed", type=float, default=1, help="multiplies the load, to fill the buffers sooner")
    parser.add_argument("--address", default=Roost.first_address, help="the node's loopback address")
    arguments = parser.parse_args()
    DATA.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="soak-", dir=DATA) as folder:
        node = SingleNode(arguments.binaries / "roost", arguments.address, Path(folder))
        try:
            node.start()
            soak(DevHub(arguments.binaries, node), arguments.minutes, 1 / arguments.speed)
        finally:
            node.stop()


if __name__ == "__main__":
    main()
