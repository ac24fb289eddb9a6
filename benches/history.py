#!/usr/bin/env python3
"""Measures queries over one device's history in a full hub, and what ten readers cost other devices."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPSConnection
from statistics import median
from threading import Event
from typing import Any

from dev_hub import KEY, KEYS, DevHub, load, new_hub, parse_arguments, print_head, print_row, token

DEVICE = "meter"
READERS = 10
LAST_100 = f"/devices/{DEVICE}/telemetry"
SERIES = f"{LAST_100}/series?field=temperature&step=1s&aggregate=avg,count"


def call(connection: HTTPSConnection, path: str, authorization: str, body: str | bytes | None = None) -> bytes:
    connection.request("GET" if body is None else "POST", path, body, {"Authorization": authorization})
    response = connection.getresponse()
    content = response.read()
    if response.status >= 300:
        raise SystemExit(f"{path}: {response.status} {content.decode()}")
    return content


def publish(hub: DevHub, seconds: int, *shape: str) -> dict[str, Any]:
    return load(hub.binaries, "publish", "--json", *hub.target, "--seconds", str(seconds), *shape)


def send_readings(hub: DevHub, count: int) -> None:
    connection = hub.connect()
    authorization = token(f"{hub.host}/devices/{DEVICE}", KEY)
    for number in range(count):
        call(connection, f"/devices/{DEVICE}/messages/events", authorization, json.dumps({"temperature": number}))
    connection.close()


def fill(hub: DevHub, readings: int, events: int) -> int:
    """Stores the device's readings and then the events of others, so that a query has to pass all of those."""
    authentication = {"type": "sas", "symmetricKey": KEYS}
    hub.call("PUT", f"/devices/{DEVICE}", {"deviceId": DEVICE, "authentication": authentication})
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(send_readings, [hub] * 4, [readings // 4] * 4))
    stored = readings
    while stored < events:
        stored += publish(hub, 5, "-c", "500", "-w", "16")["acked_in_all"]
    points = json.loads(call(hub.connect(), SERIES, hub.owner_token))["points"]
    if sum(point["count"] for point in points) != readings:
        raise SystemExit("the series does not count every reading once")
    return stored


def print_latency(hub: DevHub, name: str, path: str, rounds: int) -> None:
    connection = hub.connect()
    call(connection, path, hub.owner_token)
    milliseconds = []
    for _ in range(rounds):
        began = time.monotonic()
        call(connection, path, hub.owner_token)
        milliseconds.append((time.monotonic() - began) * 1000)
    connection.close()
    print_row(name, f"{median(milliseconds):.1f}", f"{sorted(milliseconds)[rounds * 99 // 100]:.1f}")


def read_until(hub: DevHub, path: str, stop: Event) -> int:
    connection = hub.connect()
    queries = 0
    while not stop.is_set():
        call(connection, path, hub.owner_token)
        queries += 1
    connection.close()
    return queries


def print_interference(hub: DevHub, name: str, path: str, seconds: int) -> None:
    alone = publish(hub, seconds, "--rate", "1000")["p99_us"] / 1000
    stop = Event()
    began = time.monotonic()
    with ThreadPoolExecutor(READERS) as pool:
        readers = [pool.submit(read_until, hub, path, stop) for _ in range(READERS)]
        try:
            beside = publish(hub, seconds, "--rate", "1000")["p99_us"] / 1000
        finally:
            stop.set()
    rate = sum(reader.result() for reader in readers) / (time.monotonic() - began)
    print_row(name, f"{alone:.1f}", f"{beside:.1f}", f"{beside / alone:.2f}", f"{rate:,.0f}")


def main() -> None:
    binaries, parts, quick = parse_arguments(__doc__, ["queries", "readers"])
    readings = 2_000 if quick else 10_000
    queries = {"last 100": LAST_100, f"a series over {readings:,} messages": SERIES}
    with new_hub(binaries) as hub:
        stored = fill(hub, readings, 100_000 if quick else 10_000_000)
        if "queries" in parts:
            print_head(f"among {stored:,} events", "p50 ms", "p99 ms")
            others = {"latest": f"{LAST_100}/latest", "last 100 of a busy device": "/devices/load-1/telemetry"}
            for name, path in (queries | others).items():
                print_latency(hub, name, path, 50 if quick else 500)
        if "readers" in parts:
            print_head(f"{READERS} readers", "PUBACK p99 ms alone", "beside them", "ratio", "queries/s")
            for name, path in queries.items():
                print_interference(hub, name, path, 2 if quick else 8)


if __name__ == "__main__":
    main()
